// Collects the warnings for a run's result that follow from the sites'
// messages.
#ifndef PARLEY_SERVER_RUN_SITE_WARNINGS_H_
#define PARLEY_SERVER_RUN_SITE_WARNINGS_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/base/warning.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// It has what the sites warn of, and finds sites that send identical updates.
// Its memory is bounded. Not thread-safe.
class SiteWarnings {
 public:
  void Add(const std::string& site, const v1::ClientMessage& message);
  void Warn(const std::string& site, const Warning& warning);

  // Returns the warnings that are new since the last call.
  Warnings Take();

 private:
  void Compare(const std::string& site, int64_t round, uint64_t fingerprint);

  std::map<Warning, std::set<std::string>> all_, new_;  // Their sites.
  std::map<std::pair<int64_t, uint64_t>, std::string> senders_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_SITE_WARNINGS_H_
