// Serves the page for a site's administrator, on loopback and behind a token.
#ifndef PARLEY_MODULES_GOVERNANCE_PROGRAM_SITE_PAGE_H_
#define PARLEY_MODULES_GOVERNANCE_PROGRAM_SITE_PAGE_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "client/session/session_driver.h"

namespace parley {

// The file in the state folder that has the page's link.
inline constexpr char kPageLinkFile[] = "page-link";

// Answers on its own threads until it is destroyed.
class SitePage {
 public:
  // Listens at `address`, which must be a loopback HOST:PORT, and writes a new
  // token and the link to the state folder. `client` is as for ViewSite.
  static absl::StatusOr<std::unique_ptr<SitePage>> Start(
      const std::string& address, SessionDriverOptions client);
  virtual ~SitePage() = default;

  // It contains the token.
  virtual const std::string& link() const = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_PROGRAM_SITE_PAGE_H_
