// Lets a gossip peer notice by itself that training has diverged. Peers go on
// while their coordinator is away, and would otherwise save such a model.
#ifndef PARLEY_CLIENT_PROGRAM_LOSS_EXPLOSION_H_
#define PARLEY_CLIENT_PROGRAM_LOSS_EXPLOSION_H_

#include <algorithm>
#include <cstdint>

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
    const bool grows_fast = loss > kLeastGrowth * latest_;
    latest_ = loss;
    return rising_rounds_ > kLeastRounds && grows_fast &&
           loss > kFactor * std::max({early_, before_rise_, 1.0});
  }

 private:
  static constexpr int kEarlyRounds = 3;
  static constexpr int kLeastRounds = 10;
  static constexpr double kLeastGrowth = 1.02;  // In the latest round.
  static constexpr double kFactor = 1e4;

  int64_t rounds_ = 0;
  int64_t rising_rounds_ = 0;
  double early_ = 0;  // The highest loss of the first rounds.
  double before_rise_ = 0;
  double latest_ = 0;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_LOSS_EXPLOSION_H_
