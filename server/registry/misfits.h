// Clients that a run does not go with: what people are told, and when the run
// is given up, while nobody is there that it goes with.
#ifndef PARLEY_SERVER_REGISTRY_MISFITS_H_
#define PARLEY_SERVER_REGISTRY_MISFITS_H_

#include <cstddef>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace parley {

// Not thread-safe.
class Misfits {
 public:
  // The run fails when for so long nobody was there that it goes with.
  // `wanted`: whom it asks for, as WantedText says it.
  explicit Misfits(absl::Duration patience, std::string wanted = "")
      : patience_(patience), wanted_(std::move(wanted)) {}

  // That client cannot take part, and goes. One that is not `asked` for is no
  // reason to give up: others may come at any time.
  void Add(const std::string& client, absl::string_view reason,
           bool asked = true);
  // A client goes that has not said so: the time begins anew.
  void Restart() { since_ = absl::InfiniteFuture(); }
  // A client has worked: the run goes with somebody.
  void Clear();
  void OnAdmitted(const std::string& client) { refusals_.erase(client); }
  // To be called after all that, with the number of clients that are there.
  void Look(size_t registered, absl::Time now);

  absl::Duration patience() const { return patience_; }
  // Nobody is there, and of those who were some could not take part.
  bool nobody_fits() const { return nobody_fits_; }
  // Infinite where it is none.
  absl::Time gives_up_at() const;
  // "no client that came fits this run: a: its data has 4 features"
  std::string Text() const;
  // The reasons of the clients that the run asks for, but that refused it or
  // were refused and have not been admitted since.
  const std::map<std::string, std::string>& refusals() const {
    return refusals_;
  }
  // Lists the first few as "a: reason; b: reason".
  static std::string List(const std::map<std::string, std::string>& reasons);

 private:
  const absl::Duration patience_;
  const std::string wanted_;
  std::map<std::string, std::string> reasons_;  // the latest, by client
  std::map<std::string, std::string> refusals_;
  bool asked_ = false;  // any of them
  absl::Time since_ = absl::InfiniteFuture();
  bool nobody_fits_ = false;
};

}  // namespace parley

#endif  // PARLEY_SERVER_REGISTRY_MISFITS_H_
