#include "common/certs/online_authority.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/clock.h"
#include "common/certs/request.h"
#include "common/files/file_io.h"
#include "common/rpc/member_client.h"
#include "common/rpc/tls/public_key.h"
#include "common/rpc/tls/trust_store.h"
#include "tests/support/faulty_disk.h"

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
                              {"client", {"hub.example:7070"}, Day(day + 3)})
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

  v1::EnrolRequest FleetOf(int devices, int day = 0) const {
    v1::EnrolRequest request;
    request.set_name("meter");
    request.set_secret(
        Invite(*FolderOn(day), "meter",
               {"client", {"hub:1"}, Day(900), kCertificateLifetime, devices})
            .value()
            .secret);
    return request;
  }
  absl::StatusOr<Granted> Enrol(v1::EnrolRequest request, const KeyPtr& key,
                                int day = 0) const {
    request.set_request(MakeCertificateRequest("any", key.get()).value());
    return EnrolMember(path_, request, Day(day));
  }
  bool Admits(const std::string& certificate, int day) const {
    return TrustStore(*ReadWhole(path_ + "/ca.pem"),
                      *RevocationLists::Parse(*ReadWhole(path_ + "/crl.pem")))
        .Verify(certificate, TlsRole::kClient, Day(day))
        .ok();
  }
  void BackUp() const {
    std::filesystem::copy(path_, path_ + ".old",
                          std::filesystem::copy_options::recursive);
  }
  // Returns the revocation lists that are lost.
  std::string Restore() const {
    std::string lists = *ReadWhole(path_ + "/crl.pem");
    std::filesystem::remove_all(path_);
    std::filesystem::rename(path_ + ".old", path_);
    return lists;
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

TEST_F(OnlineAuthorityTest, FleetInvitationCountsEachKeyOnce) {
  const v1::EnrolRequest fleet = FleetOf(2);
  const std::string name = Enrol(fleet, key_)->issued->subject.name;
  EXPECT_EQ(FleetOfDevice(name), "meter");
  EXPECT_FALSE(Enrol(fleet, key_)->issued);
  EXPECT_FALSE(Invite(*FolderOn(0), "meter", {"client", {}, Day(1)}).ok());
  EXPECT_NE(Enrol(fleet, other_key_)->issued->subject.name, name);
  EXPECT_THAT(Enrol(fleet, *MakeKey()).status().message(),
              testing::HasSubstr("its 2 devices"));
  EXPECT_EQ(Enrol(fleet, key_, 400)->issued->subject.name, name);
  ASSERT_TRUE(FolderOn(400)->Revoke({name}).ok());
  EXPECT_TRUE(absl::IsPermissionDenied(Enrol(fleet, key_, 800).status()));
  EXPECT_FALSE(Enrol(fleet, other_key_, 900).ok());
  EXPECT_TRUE(FolderOn(801)->Revoke({"meter"}).ok());
  EXPECT_TRUE(
      absl::IsPermissionDenied(Enrol(FleetOf(2, 801), key_, 801).status()));
}

TEST_F(OnlineAuthorityTest, EnrolmentAndRenewalReadNoOtherCertificate) {
  const v1::EnrolRequest fleet = FleetOf(2);
  const std::string other =
      path_ + "/issued/" + Enrol(fleet, other_key_)->issued->serial + ".pem";
  std::filesystem::remove(other);
  std::filesystem::create_directory(other);  // Reading this is an error.
  const std::string own = Enrol(fleet, key_)->credentials.certificate();
  EXPECT_TRUE(RefreshMember(path_, own, Day(200))->issued);
  EXPECT_FALSE(SiteKeysIn(path_, Day(0)).ok());
}

TEST_F(OnlineAuthorityTest, RestoredFolderAdoptsCertificateOfALaterAuthority) {
  BackUp();
  ASSERT_TRUE(FolderOn(1)->RenewAuthority({}).ok());
  const std::string later = CertificateFor(key_.get(), 1);
  Restore();
  EXPECT_TRUE(RefreshMember(path_, later, Day(2))->adopted);
  EXPECT_FALSE(RefreshMember(path_, later, Day(2))->adopted);
  EXPECT_EQ(SiteKeysIn(path_, Day(2))->fingerprints().at("north"),
            KeyFingerprint(key_.get()));
}

TEST_F(OnlineAuthorityTest, RecoveredRevocationCoversARenewalAfterTheRestore) {
  const std::string stolen = CertificateFor(key_.get());
  BackUp();
  ASSERT_TRUE(FolderOn(1)->Revoke({"north"}).ok());
  const std::string genuine = CertificateFor(other_key_.get(), 2);
  const std::string lists = Restore();
  const std::string renewed =
      RefreshMember(path_, stolen, Day(200))->credentials.certificate();
  ASSERT_TRUE(Admits(renewed, 200));
  EXPECT_THAT(*RecoverRevocations(*FolderOn(200), lists),
              testing::HasSubstr("north"));
  EXPECT_FALSE(Admits(renewed, 200));
  EXPECT_TRUE(Admits(
      RefreshMember(path_, genuine, Day(201))->credentials.certificate(), 201));
  EXPECT_EQ(*RecoverRevocations(*FolderOn(201), lists), "");
}

TEST_F(OnlineAuthorityTest, RecoveryCanBeRepeatedAfterAFailureAtAnyWrite) {
  const std::string stolen = CertificateFor(key_.get());
  BackUp();
  ASSERT_TRUE(FolderOn(1)->Revoke({"north"}).ok());
  const std::string lists = Restore();
  const std::string renewed =
      RefreshMember(path_, stolen, Day(200))->credentials.certificate();
  int failing_call = 0;
  for (bool completed = false; !completed; ++failing_call) {
    BackUp();
    {
      const auto folder = FolderOn(200);
      FaultyDisk disk(path_);
      disk.SetWatcher([&, calls = 0](const std::string&) mutable {
        if (calls++ == failing_call) disk.Fail(path_, EIO);
      });
      completed = RecoverRevocations(*folder, lists).ok();
    }
    ASSERT_TRUE(RecoverRevocations(*FolderOn(200), lists).ok());
    EXPECT_FALSE(Admits(renewed, 200)) << failing_call;
    Restore();
  }
  EXPECT_GT(failing_call, 1);
}

TEST_F(OnlineAuthorityTest, RecoveredRevocationRemovesThePassword) {
  const std::string hub = path_;
  path_ += "/certs";
  ASSERT_TRUE(
      AuthorityFolder::Create(path_, "test", kAuthorityLifetime, Day(0)).ok());
  ASSERT_TRUE(ReplaceFile(hub + "/serve.textproto", "").ok());
  ASSERT_TRUE(  // The last line has no line break.
      ReplaceFile(hub + "/linked",
                  "\xEF\xBB\xBF user=north d\nuser = north e\n"
                  "shared\nuser=North a\nuser=\"north\" b\nUser=north c\n"
                  "user=south two\nuser=NORTH own\nuser=north one")
          .ok());
  std::filesystem::create_symlink("linked", hub + "/tokens");
  CertificateFor(key_.get());
  ASSERT_TRUE(FolderOn(0)->Sign("NORTH", *MakeKey(), {}).ok());
  BackUp();
  ASSERT_TRUE(FolderOn(1)->Revoke({"north"}).ok());
  const std::string lists = Restore();
  EXPECT_TRUE(RecoverRevocations(*FolderOn(2), lists).ok());
  EXPECT_EQ(*ReadWhole(hub + "/linked"),
            "shared\nuser=south two\nuser=NORTH own\n");
  EXPECT_TRUE(std::filesystem::is_symlink(hub + "/tokens"));
  path_ = hub;
}

TEST_F(OnlineAuthorityTest, InterruptedEnrolmentCanBeRepeated) {
  const v1::EnrolRequest request = InvitedOn(0, key_.get());
  {
    FaultyDisk disk(path_);
    disk.Fail(path_ + "/north.pem", ENOSPC);
    EXPECT_FALSE(EnrolMember(path_, request, Day(0)).ok());
  }
  const auto granted = EnrolMember(path_, request, Day(0));
  ASSERT_TRUE(granted.ok()) << granted.status();
  EXPECT_TRUE(Admits(granted->credentials.certificate(), 0));
}

TEST_F(OnlineAuthorityTest, FailedEnrolmentLeavesAnInvitationOpen) {
  for (const int day : {0, 400}) {  // The first certificate expires meanwhile.
    const v1::EnrolRequest request = InvitedOn(day, key_.get());
    {
      FaultyDisk disk(path_);
      disk.Fail("/issued/", ENOSPC);
      EXPECT_FALSE(Enrol(request, other_key_, day).ok());
    }
    EXPECT_TRUE(Enrol(request, key_, day).ok());
    EXPECT_FALSE(Enrol(request, other_key_, day).ok());
  }
}

TEST_F(OnlineAuthorityTest, UsedInvitationNeverOpensAgain) {
  const auto state = [&] {
    const auto folder =
        AuthorityFolder::Open(path_, AuthorityFolder::kRead, Day(402));
    return StateOfInvitation(**folder, "north",
                             *ReadInvitation(path_, "north"));
  };
  CertificateFor(key_.get());  // It expires before the next invitation.
  CertificateFor(other_key_.get(), 400);
  const std::string record =
      path_ + "/issued/" + FolderOn(400)->Find("north")->serial + ".pem";
  std::filesystem::rename(record, path_ + "/aside");
  std::filesystem::create_directory(record);  // Even root cannot read it.
  std::filesystem::remove(path_ + "/north.pem");
  EXPECT_EQ(state(), InvitationState::kUsed);
  std::filesystem::remove(record);
  std::filesystem::rename(path_ + "/aside", record);
  ASSERT_TRUE(FolderOn(401)->Sign("north", *MakeKey(), {.new_key = true}).ok());
  EXPECT_EQ(state(), InvitationState::kUsed);
  ASSERT_TRUE(FolderOn(402)->Revoke({"north"}).ok());
  EXPECT_EQ(state(), InvitationState::kWithdrawn);
}

TEST_F(OnlineAuthorityTest, FailedEnrolmentUsesNoPlace) {
  const v1::EnrolRequest request = FleetOf(1);
  {
    FaultyDisk disk(path_);
    for (const KeyPtr* key : {&other_key_, &key_, &other_key_}) {
      disk.Fail("/issued/", ENOSPC);
      EXPECT_FALSE(Enrol(request, *key).ok());
      EXPECT_EQ(ReadInvitation(path_, "meter")->devices(), 1);
    }
  }
  EXPECT_EQ(ReadInvitations(*FolderOn(0))->at("meter").devices(), 0);
  EXPECT_TRUE(Enrol(request, key_).ok());
  EXPECT_EQ(ReadInvitations(*FolderOn(0))->at("meter").devices(), 1);
  EXPECT_FALSE(Enrol(request, other_key_).ok());
}

TEST_F(OnlineAuthorityTest,
       RecoveredRevocationCoversAnEnrolmentAfterTheRestore) {
  const v1::EnrolRequest single = InvitedOn(0, key_.get()), fleet = FleetOf(9);
  BackUp();
  ASSERT_TRUE(FolderOn(1)->Revoke({"north", "meter-*"}).ok());
  const std::string lists = Restore();
  const std::string site = Enrol(single, key_, 2)->credentials.certificate();
  const std::string device =
      Enrol(fleet, other_key_, 2)->credentials.certificate();
  ASSERT_TRUE(RecoverRevocations(*FolderOn(2), lists).ok());
  EXPECT_FALSE(Admits(site, 2));
  EXPECT_FALSE(Admits(device, 2));
  EXPECT_FALSE(Enrol(fleet, *MakeKey(), 2).ok());
}

TEST_F(OnlineAuthorityTest, RecoveredWithdrawalSparesThoseWhoWereInvited) {
  const v1::EnrolRequest leaked = FleetOf(9);
  const auto device = [&](const v1::EnrolRequest& line,
                          int day) -> std::string {
    return Enrol(line, *MakeKey(), day)->credentials.certificate();
  };
  std::vector<std::string> honest = {device(leaked, 0)};
  BackUp();
  ASSERT_TRUE(FolderOn(1)->Revoke({"meter", "north"}).ok());
  honest.push_back(device(FleetOf(9, 2), 2));
  const std::string lists = Restore();
  for (std::string& one : honest) {
    one = RefreshMember(path_, one, Day(200))->credentials.certificate();
  }
  honest.push_back(CertificateFor(key_.get(), 200));
  const std::string invented = device(leaked, 200);
  ASSERT_TRUE(RecoverRevocations(*FolderOn(201), lists).ok());
  EXPECT_FALSE(Admits(invented, 201));
  for (const std::string& one : honest) EXPECT_TRUE(Admits(one, 201));
}

TEST_F(OnlineAuthorityTest, RevocationCoversEnrolmentsDuringItsWaitForTheLock) {
  const std::string device = Enrol(FleetOf(1), key_)->credentials.certificate();
  ASSERT_TRUE(FolderOn(-1)->Revoke({"meter-*"}).ok());
  EXPECT_FALSE(Admits(device, 0));
}

TEST_F(OnlineAuthorityTest, MemberCannotRevokeAnotherWithItsOwnList) {
  const std::string north = CertificateFor(key_.get());
  const Signer forger = {
      std::move(ParseCertificates(*ReadWhole(path_ + "/ca.pem"))[0]),
      *MakeKey()};
  const CrlPtr forged = *MakeRevocationList(
      forger, nullptr, {{SerialOfName("north"), Day(1)}}, Day(1));
  EXPECT_FALSE(RecoverRevocations(*FolderOn(1), ToPem(forged.get())).ok());
  EXPECT_TRUE(Admits(north, 1));
}

TEST_F(OnlineAuthorityTest, MemberKeepsRevocationsThatItsCoordinatorHasLost) {
  const v1::MemberCredentials old = Enrol(FleetOf(1), key_)->credentials;
  ASSERT_TRUE(FolderOn(0)->Revoke({"gone"}).ok());
  const std::string kit = path_ + "/a.kit", key = path_ + "/a.key";
  const std::string newer = *ReadWhole(path_ + "/crl.pem");
  ASSERT_TRUE(ReplaceFile(key, ToPem(key_.get())).ok());
  ASSERT_TRUE(ReplaceFile(ListsBesideKit(kit), newer).ok());
  for (int i = 0; i < 2; ++i) {
    ASSERT_TRUE(StoreCredentials(old, {}, kit, key).ok());
  }
  EXPECT_EQ(*ReadWhole(ListsBesideKit(kit)), newer + old.revocations());
}

TEST(UpdatedAddressesTest, KeepsOwnAddressesAndIgnoresLocalOnes) {
  v1::CoordinatorAddresses announced;
  for (const char* address :
       {"new:1", "localhost:1", "unix:1", "a\nname b:1", "[fd00::1]:2"}) {
    announced.add_current(address);
  }
  announced.add_former("old:1");
  announced.add_former("works:1");
  EXPECT_THAT(
      UpdatedAddresses({"old:1", "tunnel:1"}, "works:1", announced),
      testing::ElementsAre("works:1", "new:1", "[fd00::1]:2", "tunnel:1"));
}

TEST(InvitationTest, ReadsWhatItPrintsAndNoPartOfIt) {
  const std::string line = PrintInvitation({"alice",
                                            {"[::1]:7070", "standby:7070"},
                                            "researcher",
                                            "sha256:" + Sha256Hex(""),
                                            MakeSecret()});
  EXPECT_EQ(PrintInvitation(ParseInvitation(line + "\r\n").value()), line);
  for (size_t size = 0; size < line.size(); ++size) {
    EXPECT_FALSE(ParseInvitation(line.substr(0, size)).ok()) << size;
  }
}

}  // namespace
}  // namespace parley
