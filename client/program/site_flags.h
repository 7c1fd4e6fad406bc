// The flags for a site's limits and certificates.
#ifndef PARLEY_CLIENT_PROGRAM_SITE_FLAGS_H_
#define PARLEY_CLIENT_PROGRAM_SITE_FLAGS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/flags.h"
#include "common/rpc/tls/credentials.h"
#include "parley/v1/site.pb.h"

namespace parley {

struct SiteFlags {
  std::string data_root;
  std::string site;
  std::string kit;

  void AddLimitsTo(Flags* flags);              // --data-root and --site
  void AddTlsTo(Flags* flags, TlsFiles* tls);  // --kit and --tls-*

  // Loads the named files and sets the data root. The kit fills in `servers`
  // and `name` if they are empty; `servers` is null for a run without a
  // coordinator. Errors are usage errors or invalid files.
  absl::Status Apply(std::vector<std::string>* servers, std::string* name,
                     TlsFiles* tls, v1::Site* limits) const;
  // If the site approves runs, fills in and creates the folder for that.
  // `state` and `name` are the client's, and may be empty. Errors are as above.
  // With `check_only`, it does not create or test the folder.
  absl::Status PrepareApprovals(const std::string& state,
                                const std::string& name, v1::Site* limits,
                                bool check_only) const;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_SITE_FLAGS_H_
