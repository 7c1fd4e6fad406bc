#include "common/certs/online_authority.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>
#include <memory>
#include <string>

#include "absl/time/clock.h"
#include "common/certs/request.h"
#include "common/rpc/member_client.h"
#include "common/rpc/tls/public_key.h"

namespace parley {
namespace {

class OnlineAuthorityTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_NE(mkdtemp(path_.data()), nullptr);
    ASSERT_TRUE(
        AuthorityFolder::Create(path_, "test", kAuthorityLifetime, Day(0))
            .ok());
  }
  void TearDown() override { std::filesystem::remove_all(path_); }

  absl::Time Day(int day) const { return start_ + day * absl::Hours(24); }
  std::unique_ptr<AuthorityFolder> FolderOn(int day) const {
    return AuthorityFolder::Open(path_, AuthorityFolder::kWrite, Day(day))
        .value();
  }
  // The invitation is for north, and lasts three days.
  v1::EnrolRequest InvitedOn(int day, EVP_PKEY* key) const {
    v1::EnrolRequest request;
    request.set_name("north");
    request.set_secret(Invite(*FolderOn(day), "north",
                              {"client", "hub.example:7070", Day(day + 3)})
                           .value()
                           .secret);
    request.set_request(MakeCertificateRequest("someone-else", key).value());
    return request;
  }
  std::string CertificateFor(EVP_PKEY* key, int day = 0) const {
    return EnrolMember(path_, InvitedOn(day, key), Day(day))
        .value()
        .credentials.certificate();
  }

  std::string path_ = testing::TempDir() + "authority-XXXXXX";
  const absl::Time start_ = absl::Now();
  const KeyPtr key_ = MakeKey().value(), other_key_ = MakeKey().value();
};

TEST_F(OnlineAuthorityTest, AnInvitationExpires) {
  const v1::EnrolRequest request = InvitedOn(0, key_.get());
  EXPECT_THAT(EnrolMember(path_, request, Day(3)).status().message(),
              testing::HasSubstr("expired"));
  EXPECT_EQ(EnrolMember(path_, request, Day(2))->issued->subject.name, "north");
}

TEST_F(OnlineAuthorityTest, ABadRequestDoesNotUseTheInvitation) {
  const v1::EnrolRequest request = InvitedOn(0, key_.get());
  v1::EnrolRequest damaged = request, outside = request;
  damaged.mutable_request()->resize(100);
  outside.set_name("./north");
  EXPECT_FALSE(EnrolMember(path_, damaged, Day(0)).ok());
  EXPECT_FALSE(EnrolMember(path_, outside, Day(0)).ok());
  EXPECT_TRUE(EnrolMember(path_, request, Day(0)).ok());
}

TEST_F(OnlineAuthorityTest, AnInvitationDoesNotReplaceALaterCertificate) {
  const v1::EnrolRequest request = InvitedOn(0, key_.get());
  ASSERT_TRUE(
      FolderOn(0)->Add({"north", "operator", {}}, kCertificateLifetime).ok());
  EXPECT_TRUE(
      absl::IsPermissionDenied(EnrolMember(path_, request, Day(1)).status()));
}

TEST_F(OnlineAuthorityTest, RenewsOnceAfterHalfOfTheLifetime) {
  const std::string first = CertificateFor(key_.get());
  EXPECT_FALSE(RefreshMember(path_, first, Day(182))->issued);
  const auto renewed = RefreshMember(path_, first, Day(183));
  EXPECT_EQ(renewed->issued->fingerprint, KeyFingerprint(key_.get()));
  EXPECT_GT(renewed->issued->period.end, Day(547));
  const auto again = RefreshMember(path_, first, Day(184));
  EXPECT_FALSE(again->issued);
  EXPECT_EQ(again->credentials.certificate(),
            renewed->credentials.certificate());
}

TEST_F(OnlineAuthorityTest, AnExpiredNameMayReturnWithEitherKey) {
  const std::string first = CertificateFor(key_.get());
  CertificateFor(key_.get(), 400);
  CertificateFor(other_key_.get(), 800);
  EXPECT_TRUE(
      absl::IsPermissionDenied(RefreshMember(path_, first, Day(800)).status()));
}

TEST_F(OnlineAuthorityTest, RenewsItselfAndAnExpiredCoordinator) {
  ASSERT_TRUE(
      FolderOn(0)->Add({"hub", "coordinator", {}}, kCertificateLifetime).ok());
  ASSERT_TRUE(RenewCoordinator(path_, "hub", Day(3000)).ok());
  EXPECT_EQ(FolderOn(3000)->Authorities().size(), 2U);
  EXPECT_TRUE(FolderOn(3300)->HasServer("hub"));
}

TEST_F(OnlineAuthorityTest, AMemberStoresOnlyCredentialsThatWork) {
  const v1::MemberCredentials good =
      EnrolMember(path_, InvitedOn(0, key_.get()), Day(0))->credentials;
  const std::string kit = path_ + "/a.kit", key = path_ + "/a.key";
  ASSERT_TRUE(ReplaceFile(key, ToPem(other_key_.get())).ok());
  EXPECT_FALSE(StoreCredentials(good, {}, kit, key).ok());
  ASSERT_TRUE(ReplaceFile(key, ToPem(key_.get())).ok());
  for (const char* field : {"certificate", "authorities", "revocations"}) {
    v1::MemberCredentials bad = good;
    bad.GetReflection()->ClearField(
        &bad, bad.GetDescriptor()->FindFieldByName(field));
    EXPECT_FALSE(StoreCredentials(bad, {}, kit, key).ok()) << field;
  }
  EXPECT_FALSE(std::filesystem::exists(kit));
  EXPECT_TRUE(StoreCredentials(good, {}, kit, key).ok());
}

TEST(InvitationTest, ReadsWhatItPrintsAndNoPartOfIt) {
  const std::string line =
      PrintInvitation({"alice", "[::1]:7070", "researcher",
                       "sha256:" + Sha256Hex(""), MakeSecret()});
  EXPECT_EQ(PrintInvitation(ParseInvitation(line + "\r\n").value()), line);
  for (size_t size = 0; size < line.size(); ++size) {
    EXPECT_FALSE(ParseInvitation(line.substr(0, size)).ok()) << size;
  }
}

}  // namespace
}  // namespace parley
