// The Admin service of the protocol, on a RunAdmin.
#ifndef PARLEY_SERVER_RPC_ADMIN_SERVICE_H_
#define PARLEY_SERVER_RPC_ADMIN_SERVICE_H_

#include <string>

#include "absl/time/time.h"
#include "common/rpc/live_calls.h"
#include "parley/v1/admin.grpc.pb.h"
#include "server/access/access.h"
#include "server/host/run_admin.h"
#include "server/host/site_directory.h"
#include "server/rpc/file_reactor.h"

namespace parley {

// Translates and delegates. Must outlive the server that it is registered with;
// the destructor waits for what is left of its calls.
class AdminService final : public v1::Admin::CallbackService {
 public:
  // Whose calls come in: those of anybody, or of the folder's owner alone.
  enum class For { kAnybody, kOwner };

  // Who reads a file and takes nothing of it for `patience` is given up.
  explicit AdminService(RunAdmin* admin,
                        absl::Duration patience = absl::Minutes(1),
                        Access* access = Access::Unrestricted(),
                        For callers = For::kAnybody,
                        SiteDirectory* sites = nullptr)
      : admin_(admin),
        access_(access),
        callers_(callers),
        sites_(sites),
        files_{.patience = patience} {}

  grpc::ServerUnaryReactor* Greet(grpc::CallbackServerContext* context,
                                  const v1::GreetRequest* request,
                                  v1::GreetReply* response) override;
  grpc::ServerUnaryReactor* GetStatus(grpc::CallbackServerContext* context,
                                      const v1::StatusRequest* request,
                                      v1::RunStatus* response) override;
  grpc::ServerWriteReactor<v1::RunStatus>* Watch(
      grpc::CallbackServerContext* context,
      const v1::StatusRequest* request) override;
  grpc::ServerUnaryReactor* Stop(grpc::CallbackServerContext* context,
                                 const v1::StopRequest* request,
                                 v1::StopReply* response) override;
  grpc::ServerUnaryReactor* Submit(grpc::CallbackServerContext* context,
                                   const v1::SubmitRequest* request,
                                   v1::SubmitReply* response) override;
  grpc::ServerUnaryReactor* Remove(grpc::CallbackServerContext* context,
                                   const v1::RemoveRequest* request,
                                   v1::RemoveReply* response) override;
  grpc::ServerUnaryReactor* ListRuns(grpc::CallbackServerContext* context,
                                     const v1::ListRunsRequest* request,
                                     v1::ListRunsReply* response) override;
  grpc::ServerUnaryReactor* ListSites(grpc::CallbackServerContext* context,
                                      const v1::ListSitesRequest* request,
                                      v1::ListSitesReply* response) override;
  grpc::ServerUnaryReactor* ForgetSite(grpc::CallbackServerContext* context,
                                       const v1::ForgetSiteRequest* request,
                                       v1::ForgetSiteReply* response) override;
  grpc::ServerWriteReactor<v1::FileBytes>* ReadFile(
      grpc::CallbackServerContext* context,
      const v1::ReadFileRequest* request) override;

 private:
  Caller WhoCalls(const grpc::ServerContextBase& context) const;
  // The run that StatusRequest.run means to `viewer`. Without a name where
  // there is none.
  v1::RunStatus Meant(const RunViewer& viewer, const std::string& run) const;
  // Returns the name under which to ask `admin_` for that run, or NotFound.
  absl::StatusOr<std::string> Resolve(const RunViewer& viewer,
                                      const std::string& run) const;
  // Decides on a file of `run`, and records the reading of a model. Call it on
  // the disk's thread, because the run may be too old to be listed.
  absl::Status AdmitReader(const Caller& caller, const std::string& run,
                           const v1::ReadFileRequest& request,
                           const std::string& folder);

  RunAdmin* const admin_;
  Access* const access_;
  const For callers_;
  SiteDirectory* const sites_;  // May be null.
  FileSending files_;           // goes after the calls
  LiveCalls calls_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RPC_ADMIN_SERVICE_H_
