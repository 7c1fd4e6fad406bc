// Lets a gossip peer notice by itself that training has diverged. Peers go on
// while their coordinator is away, and would otherwise save such a model.
#ifndef PARLEY_CLIENT_PROGRAM_LOSS_EXPLOSION_H_
#define PARLEY_CLIENT_PROGRAM_LOSS_EXPLOSION_H_

#include <algorithm>
#include <cstdint>
#include <utility>

namespace parley {

// One site's loss may well rise while the model learns the others' rows. So
// this is far less strict than the coordinator's DivergenceWatch.
class LossExplosion {
 public:
  // Takes the training loss of the next round. Returns true once the loss is
  // huge, and has kept rising for many rounds by a factor that only exponential
  // growth reaches.
  bool Add(double loss) {
    if (loss <= latest_ || rising_rounds_ == 0) {
      rising_rounds_ = 0;
      before_rise_ = loss;
    }
    if (++rounds_ <= kEarlyRounds) early_ = std::max(early_, loss);
    ++rising_rounds_;
    const double growth = loss / std::exchange(latest_, loss);
    const double factor = loss / std::max({early_, before_rise_, 1.0});
    // A site whose loss starts at 0 sees it grow with the square of the round.
    // That is never both so fast and so far.
    return rising_rounds_ > kLeastRounds &&
           ((growth > 1.15 && factor > 100) || (growth > 1.02 && factor > 1e4));
  }

 private:
  static constexpr int kEarlyRounds = 3;
  static constexpr int kLeastRounds = 10;

  int64_t rounds_ = 0;
  int64_t rising_rounds_ = 0;
  double early_ = 0;  // The highest loss of the first rounds.
  double before_rise_ = 0;
  double latest_ = 0;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_LOSS_EXPLOSION_H_
