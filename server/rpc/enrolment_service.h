// The gRPC services of a coordinator's online authority (enrolment.proto).
#ifndef PARLEY_SERVER_RPC_ENROLMENT_SERVICE_H_
#define PARLEY_SERVER_RPC_ENROLMENT_SERVICE_H_

#include <string>
#include <utility>

#include "common/base/mutex.h"
#include "common/http/guess_limit.h"
#include "parley/v1/enrolment.grpc.pb.h"
#include "server/access/access.h"

namespace parley {

// Both take the authority's folder, and borrow `access`.

class EnrolmentService final : public v1::Enrolment::Service {
 public:
  EnrolmentService(std::string authority, Access* access)
      : authority_(std::move(authority)), access_(access) {}

  grpc::Status Enrol(grpc::ServerContext* context,
                     const v1::EnrolRequest* request,
                     v1::MemberCredentials* reply) override;

 private:
  const std::string authority_;
  Access* const access_;
  Mutex mu_;  // Held during a guess, so that parallel guesses count too.
  GuessLimit limit_ GUARDED_BY(mu_);
};

class MembersService final : public v1::Members::Service {
 public:
  MembersService(std::string authority, Access* access)
      : authority_(std::move(authority)), access_(access) {}

  grpc::Status Refresh(grpc::ServerContext* context, const v1::RefreshRequest*,
                       v1::MemberCredentials* reply) override;
  grpc::Status ListSiteKeys(grpc::ServerContext* context,
                            const v1::ListSiteKeysRequest*,
                            v1::SiteKeys* reply) override;

 private:
  const std::string authority_;
  Access* const access_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RPC_ENROLMENT_SERVICE_H_
