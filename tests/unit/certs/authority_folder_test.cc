#include "common/certs/authority_folder.h"

#include <gtest/gtest.h>
#include <openssl/pem.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/certs/revocation_receipt.h"
#include "common/rpc/tls/trust_store.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using absl::StatusCode;

constexpr absl::Duration kDay = absl::Hours(24);

std::vector<CertificatePtr> CertificatesIn(const std::string& pem) {
  std::vector<CertificatePtr> found;
  const BioPtr bio = ReadingBio(pem);
  while (CertificatePtr next{
      PEM_read_bio_X509(bio.get(), nullptr, nullptr, nullptr)}) {
    found.push_back(std::move(next));
  }
  return found;
}

class AuthorityFolderTest : public testing::Test {
 protected:
  AuthorityFolderTest() {
    std::string pattern = testing::TempDir() + "/parley-authority-XXXXXX";
    top_ = mkdtemp(pattern.data());
    path_ = top_ + "/certs";
    made_ = AuthorityFolder::Create(path_, "ours", 1000 * kDay, now_);
  }
  ~AuthorityFolderTest() override { std::filesystem::remove_all(top_); }

  std::unique_ptr<AuthorityFolder> Open(absl::Duration later = {}) {
    auto folder =
        AuthorityFolder::Open(path_, AuthorityFolder::kWrite, now_ + later);
    EXPECT_OK(folder);
    return *std::move(folder);
  }
  std::string Read(const std::string& file) const {
    std::ifstream stream(absl::StrCat(path_, "/", file));
    return std::string(std::istreambuf_iterator<char>(stream), {});
  }
  mode_t ModeOf(const std::string& file) const {
    struct stat info = {};
    EXPECT_EQ(stat(absl::StrCat(path_, "/", file).c_str(), &info), 0) << file;
    return info.st_mode & 0777;
  }

  // As `openssl verify -x509_strict -crl_check -purpose ...`; "ok", or why not.
  std::string Verify(const std::string& chain, const std::string& authorities,
                     const char* purpose, absl::Duration later = {}) const {
    const std::vector<CertificatePtr> shown = CertificatesIn(chain);
    if (shown.empty()) return "no certificate";
    const OpensslPtr<X509_STORE, X509_STORE_free> store(X509_STORE_new());
    for (const CertificatePtr& one : CertificatesIn(authorities)) {
      X509_STORE_add_cert(store.get(), one.get());
    }
    const std::string crl = Read("crl.pem");
    const BioPtr bio = ReadingBio(crl);
    while (const CrlPtr list{
        PEM_read_bio_X509_CRL(bio.get(), nullptr, nullptr, nullptr)}) {
      X509_STORE_add_crl(store.get(), list.get());
    }
    STACK_OF(X509)* const between = sk_X509_new_null();
    for (size_t i = 1; i < shown.size(); ++i) {
      sk_X509_push(between, shown[i].get());
    }
    const OpensslPtr<X509_STORE_CTX, X509_STORE_CTX_free> context(
        X509_STORE_CTX_new());
    X509_STORE_CTX_init(context.get(), store.get(), shown[0].get(), between);
    X509_STORE_CTX_set_default(context.get(), purpose);
    X509_STORE_CTX_set_flags(context.get(),
                             X509_V_FLAG_X509_STRICT | X509_V_FLAG_CRL_CHECK);
    X509_STORE_CTX_set_time(context.get(), 0, absl::ToTimeT(now_ + later));
    X509_verify_cert(context.get());
    const int error = X509_STORE_CTX_get_error(context.get());
    sk_X509_free(between);
    return X509_verify_cert_error_string(error);
  }

  const absl::Time now_ = absl::Now();
  std::string top_, path_;
  absl::StatusOr<CertificateEntry> made_ = absl::UnknownError("");
};

TEST_F(AuthorityFolderTest, OpensslTakesEachRoleForWhatItIs) {
  ASSERT_OK(made_);
  const struct {
    const char* role;
    bool client, server;
  } kRolesWanted[] = {{"client", true, true},
                      {"viewer", true, false},
                      {"researcher", true, false},
                      {"operator", true, false},
                      {"coordinator", false, true}};
  const std::string authority = Read("ca.pem");
  const auto folder = Open();
  for (const auto& [role, client, server] : kRolesWanted) {
    const std::string name = absl::StrCat(role, ".example");
    const Subject subject = {name, role, {"localhost", "10.0.0.7", "fd00::7"}};
    ASSERT_OK_AND_ASSIGN(const CertificateEntry entry,
                         folder->Add(subject, absl::Minutes(2)));
    EXPECT_EQ(entry.subject.name, name);
    EXPECT_EQ(entry.subject.role, role);
    EXPECT_EQ(entry.subject.hosts, subject.hosts);
    const std::string chain = Read(name + ".pem");
    const std::string no =
        X509_verify_cert_error_string(X509_V_ERR_INVALID_PURPOSE);
    EXPECT_EQ(Verify(chain, authority, "ssl_client"), client ? "ok" : no);
    EXPECT_EQ(Verify(chain, authority, "ssl_server"), server ? "ok" : no);
    // A clock may be behind. Two minutes are over in the end.
    EXPECT_EQ(Verify(chain, authority, "default", -absl::Minutes(4)), "ok");
    EXPECT_EQ(Verify(chain, authority, "default", absl::Minutes(3)),
              "certificate has expired");
  }
  // A client's name may be longer than a common name.
  const std::string longest(128, 'x');
  ASSERT_OK(folder->Add({longest, "client", {}}, kDay));
  EXPECT_EQ(Verify(Read(longest + ".pem"), authority, "ssl_client"), "ok");
  EXPECT_EQ(folder->Certificates().back().subject.name, longest);
}

TEST_F(AuthorityFolderTest, KeysAreTheirOwnersAlone) {
  ASSERT_OK(Open()->Add({"a", "client", {}}, kDay));
  EXPECT_EQ(ModeOf(""), 0700u);
  EXPECT_EQ(ModeOf("ca.key"), 0600u);
  EXPECT_EQ(ModeOf("a.key"), 0600u);
  EXPECT_EQ(ModeOf("a.pem"), 0644u);
}

TEST_F(AuthorityFolderTest, NothingIsOverwritten) {
  const std::string authority = Read("ca.pem"), keys = Read("ca.key");
  EXPECT_THAT(AuthorityFolder::Create(path_, "other", kDay, now_),
              StatusIs(StatusCode::kAlreadyExists, "--dir"));
  EXPECT_EQ(Read("ca.pem") + Read("ca.key"), authority + keys);

  const auto folder = Open();
  ASSERT_OK(folder->Add({"a", "client", {}}, kDay));
  const std::string key = Read("a.key");
  EXPECT_THAT(folder->Add({"a", "client", {}}, kDay),
              StatusIs(StatusCode::kAlreadyExists, "renew"));
  EXPECT_EQ(Read("a.key"), key);
  std::ofstream(path_ + "/b.key") << "mine";
  EXPECT_THAT(folder->Add({"b", "client", {}}, kDay),
              StatusIs(StatusCode::kAlreadyExists, "b.key"));
  for (const char* name : {"ca", "crl"}) {
    EXPECT_THAT(folder->Add({name, "client", {}}, kDay),
                StatusIs(StatusCode::kInvalidArgument, "authority"));
  }
}

TEST_F(AuthorityFolderTest, RenewsForTheSameSubjectAndTime) {
  const Subject subject = {"a", "researcher", {"a.example"}};
  ASSERT_OK(Open()->Add(subject, 9 * kDay));
  const std::string key = Read("a.key");
  EXPECT_FALSE(Open(5 * kDay)->Certificates()[0].EndsSoon(now_ + 5 * kDay));
  const auto folder = Open(7 * kDay);
  EXPECT_TRUE(folder->Certificates()[0].EndsSoon(now_ + 7 * kDay));

  ASSERT_OK_AND_ASSIGN(const CertificateEntry same,
                       folder->Renew("a", {.reuse_key = true}));
  EXPECT_EQ(Read("a.key"), key);
  EXPECT_EQ(same.subject.role, "researcher");
  EXPECT_EQ(same.subject.hosts, subject.hosts);
  EXPECT_EQ(absl::ToTimeT(same.period.end), absl::ToTimeT(now_ + 16 * kDay));
  ASSERT_OK_AND_ASSIGN(
      const CertificateEntry other,
      folder->Renew("a", {.role = "client", .hosts = {"b.example"}}));
  EXPECT_NE(Read("a.key"), key);
  EXPECT_EQ(other.subject.role, "client");
  EXPECT_EQ(other.subject.hosts, std::vector<std::string>{"b.example"});
  EXPECT_THAT(folder->Renew("b", {}), StatusIs(StatusCode::kNotFound, "b"));
}

TEST_F(AuthorityFolderTest, RenewalKeepsAKeyThatTheFolderDoesNotHold) {
  ASSERT_OK(Open()->Add({"a", "researcher", {}}, kDay));
  const std::string old_key = Read("a.key");
  EXPECT_TRUE(Open()->HoldsKey("a").value());
  EXPECT_THAT(Open()->Sign("a", MakeKey().value(), {}),
              StatusIs(StatusCode::kAlreadyExists, "--new-key"));
  ASSERT_OK_AND_ASSIGN(const CertificateEntry own,
                       Open()->Sign("a", MakeKey().value(), {.new_key = true}));
  EXPECT_EQ(own.subject.role, "researcher");
  EXPECT_EQ(Verify(Read("a.pem"), Read("ca.pem"), "ssl_client"), "ok");
  EXPECT_FALSE(std::filesystem::exists(path_ + "/a.key"));
  EXPECT_EQ(Open()->Renew("a", {}).value().fingerprint, own.fingerprint);
  // A backup may bring back the previous key.
  std::ofstream(path_ + "/a.key") << old_key;
  EXPECT_FALSE(Open()->HoldsKey("a").value());
  EXPECT_EQ(Open()->Renew("a", {}).value().fingerprint, own.fingerprint);
  EXPECT_NE(Open()->Renew("a", {.new_key = true}).value().fingerprint,
            own.fingerprint);
  EXPECT_TRUE(Open()->HoldsKey("a").value());
}

TEST_F(AuthorityFolderTest, RenewalRepairsAnInterruptedOne) {
  ASSERT_OK(Open()->Add({"a", "client", {}}, kDay));
  const std::string first = Read("a.pem");
  ASSERT_OK(Open()->Renew("a", {}));
  std::ofstream(path_ + "/a.pem") << first;
  ASSERT_OK(Open()->Renew("a", {}));
  EXPECT_EQ(X509_check_private_key(CertificatesIn(Read("a.pem"))[0].get(),
                                   ParsePrivateKey(Read("a.key")).get()),
            1);
}

TEST_F(AuthorityFolderTest, SignsNeitherARevokedKeyNorAnotherNames) {
  const std::string key = ToPem(MakeKey()->get());
  const auto sign = [&](const std::string& name) {
    return Open()->Sign(name, ParsePrivateKey(key), {});
  };
  EXPECT_THAT(sign("ca"), StatusIs(StatusCode::kInvalidArgument, "reserved"));
  ASSERT_OK(sign("a"));
  ASSERT_OK(sign("a"));
  EXPECT_THAT(sign("b"),
              StatusIs(StatusCode::kFailedPrecondition, "certificate for a"));
  ASSERT_OK(Open()->Revoke({"a"}));
  EXPECT_EQ(Verify(Read("a.pem"), Read("ca.pem"), "ssl_client"),
            "certificate revoked");
  EXPECT_THAT(sign("a"), StatusIs(StatusCode::kFailedPrecondition, "revoked"));
  ASSERT_OK(Open()->Sign("a", MakeKey().value(), {}));
  EXPECT_EQ(Verify(Read("a.pem"), Read("ca.pem"), "ssl_client"), "ok");
}

// Sites and coordinators take up a new authority in any order.
TEST_F(AuthorityFolderTest, OldAndNewAuthorityGetOn) {
  const std::string first = Read("ca.pem");
  ASSERT_OK(Open()->Add({"old", "client", {}}, 900 * kDay));
  ASSERT_OK(Open(800 * kDay)->RenewAuthority({}));
  const std::string second = Read("ca.pem");
  ASSERT_OK(Open(800 * kDay)->Add({"new", "client", {}}, kDay));
  ASSERT_OK(Open(800 * kDay)->RenewAuthority({}));
  const std::string third = Read("ca.pem");
  ASSERT_OK(Open(800 * kDay)->Add({"newest", "client", {}}, kDay));
  EXPECT_EQ(CertificatesIn(third).size(), 3u);
  for (const std::string& bundle : {first, second, third}) {
    for (const char* name : {"old", "new", "newest"}) {
      EXPECT_EQ(Verify(Read(absl::StrCat(name, ".pem")), bundle, "ssl_client",
                       800 * kDay),
                "ok")
          << name;
    }
  }
  // Once the first has ended it is of no use any more.
  ASSERT_OK(Open(1001 * kDay)->RenewAuthority({}));
  EXPECT_EQ(CertificatesIn(Read("ca.pem")).size(), 3u);
}

TEST_F(AuthorityFolderTest, ACertificateEndsWithItsAuthority) {
  ASSERT_OK_AND_ASSIGN(const CertificateEntry cut,
                       Open(900 * kDay)->Add({"a", "client", {}}, 365 * kDay));
  EXPECT_EQ(cut.period.end, made_->period.end);
  EXPECT_THAT(Open(1001 * kDay)->Renew("a", {}),
              StatusIs(StatusCode::kFailedPrecondition, "renew ca"));
  ASSERT_OK(Open(950 * kDay)->RenewAuthority({}));
  ASSERT_OK_AND_ASSIGN(const CertificateEntry next,
                       Open(950 * kDay)->Renew("a", {}));
  EXPECT_EQ(absl::ToTimeT(next.period.end),
            absl::ToTimeT(now_ + 950 * kDay + kCertificateLifetime));
}

TEST_F(AuthorityFolderTest, RevokesAllCertificatesOfAName) {
  std::vector<std::string> chains;
  const auto keep = [&](const absl::StatusOr<CertificateEntry>& made) {
    EXPECT_OK(made);
    chains.push_back(Read("a.pem"));
  };
  keep(Open()->Add({"a", "client", {}}, kDay));
  keep(Open()->Renew("a", {}));
  ASSERT_OK(Open()->RenewAuthority({}));
  keep(Open()->Renew("a", {}));
  {
    const auto folder = Open();
    for (const char* name : {"b", "c"}) {
      ASSERT_OK(folder->Add({name, "client", {}}, kDay));
    }
    ASSERT_OK(folder->Revoke({"a"}));
    ASSERT_OK(folder->Revoke({"c"}));
  }

  const std::string authorities = Read("ca.pem");
  const TrustStore trust(authorities,
                         RevocationLists::Parse(Read("crl.pem")).value());
  for (const std::string& chain : chains) {
    EXPECT_EQ(Verify(chain, authorities, "ssl_client"), "certificate revoked");
    EXPECT_THAT(trust.Verify(chain, TlsRole::kClient, now_),
                StatusIs(StatusCode::kPermissionDenied, "revoked"));
  }
  EXPECT_EQ(trust.lists().CountEntries(), 4);
  EXPECT_EQ(Verify(Read("b.pem"), authorities, "ssl_client"), "ok");
  EXPECT_OK(trust.Verify(Read("b.pem"), TlsRole::kClient, now_));

  EXPECT_TRUE(Open()->Certificates()[0].revoked.has_value());
  EXPECT_OK(Open()->Revoke({"a"}));
  EXPECT_THAT(Open()->Renew("a", {}),
              StatusIs(StatusCode::kFailedPrecondition, "add"));
  ASSERT_OK(Open()->Add({"a", "client", {}}, kDay));
  EXPECT_EQ(Verify(Read("a.pem"), authorities, "ssl_client"), "ok");
  EXPECT_FALSE(Open()->Certificates()[0].revoked.has_value());

  // Whom a damaged list no longer names is not to be let in by the next one.
  const std::string whole = Read("crl.pem");
  std::ofstream(path_ + "/crl.pem") << whole.substr(0, whole.size() - 60);
  EXPECT_THAT(
      AuthorityFolder::Open(path_, AuthorityFolder::kWrite, absl::Now()),
      StatusIs(StatusCode::kDataLoss, "crl.pem is damaged"));
}

TEST_F(AuthorityFolderTest, WhoWasRevokedDoesNotComeBackWithANewAuthority) {
  ASSERT_OK(Open()->Add({"a", "client", {}}, kDay));
  ASSERT_OK(Open()->Add({"b", "client", {}}, kDay));
  ASSERT_OK(Open()->Revoke({"a"}));
  ASSERT_OK(Open(1001 * kDay)->RenewAuthority({}));
  const auto left = Open(1001 * kDay)->Certificates();
  ASSERT_EQ(left.size(), 1u);
  EXPECT_EQ(left[0].subject.name, "b");
}

TEST_F(AuthorityFolderTest, RevokesNamesAndPrefixesWithoutARecord) {
  std::map<std::string, std::string> chains;
  for (const std::string name :
       {"a", "ab", "m", "m-1", "m-x-1", "mm-1", "m-hub"}) {
    ASSERT_OK(Open()->Add(
        {name, name == "m-hub" ? "coordinator" : "client", {}}, kDay));
    chains[name] = Read(name + ".pem");
    std::filesystem::remove(absl::StrCat(path_, "/", name, ".pem"));
  }
  std::filesystem::remove_all(path_ + "/issued");
  std::filesystem::remove(path_ + "/a.key");
  ASSERT_OK(Open()->Revoke({"a", "m-*"}));
  ASSERT_OK(Open()->Add({"a", "client", {}}, kDay));
  chains["a again"] = Read("a.pem");
  const TrustStore trust(Read("ca.pem"),
                         RevocationLists::Parse(Read("crl.pem")).value());
  std::erase_if(chains, [&](const auto& one) {
    return absl::IsPermissionDenied(
        trust.Verify(one.second, TlsRole::kServer, now_));
  });
  using testing::Key;
  EXPECT_THAT(chains, testing::ElementsAre(Key("a again"), Key("ab"), Key("m"),
                                           Key("m-hub"), Key("mm-1")));
}

TEST_F(AuthorityFolderTest, WriterThatHangsLosesItsLockAndChangesNothing) {
  const auto hung = Open();
  ASSERT_OK(AuthorityWriter::Lock(path_, absl::Milliseconds(20)));
  ASSERT_OK(Open()->Revoke({"a"}));
  const std::string lists = Read("crl.pem");
  EXPECT_THAT(hung->Revoke({"b"}), StatusIs(StatusCode::kAborted, "stalled"));
  EXPECT_FALSE(hung->writer().Remove("crl.pem").ok());
  EXPECT_EQ(Read("crl.pem"), lists);
}

TEST_F(AuthorityFolderTest, RevocationWaitsForEveryRunningCoordinator) {
  const auto await = [&] {
    return RevocationReceipt::AwaitAll(path_, absl::ZeroDuration());
  };
  const auto deposed = *RevocationReceipt::Create(path_, top_ + "/one");
  const auto one = *RevocationReceipt::Create(path_, top_ + "/one");
  auto two = *RevocationReceipt::Create(path_, top_ + "/two");
  ASSERT_OK(two->Confirm(Read("crl.pem")));
  ASSERT_OK(Open()->Revoke({"a"}));
  ASSERT_OK(one->Confirm(Read("crl.pem")));
  EXPECT_THAT(await(), StatusIs(StatusCode::kDeadlineExceeded, "/two"));
  two.reset();
  EXPECT_EQ(await().value(), 1);
}

TEST_F(AuthorityFolderTest, CommandsAtOnceLoseNothing) {
  constexpr int kCommands = 8;
  const auto name = [](int i) { return absl::StrCat("robot-", i); };
  {
    const auto folder = Open();
    for (int i = 0; i < kCommands; ++i) {
      ASSERT_OK(folder->Add({name(i), "client", {}}, kDay));
    }
  }
  std::vector<std::thread> commands;
  for (int i = 0; i < kCommands; ++i) {
    commands.emplace_back([&, i] { EXPECT_OK(Open()->Revoke({name(i)})); });
  }
  for (std::thread& command : commands) command.join();
  for (const CertificateEntry& entry : Open()->Certificates()) {
    EXPECT_TRUE(entry.revoked.has_value()) << entry.subject.name;
  }
}

TEST_F(AuthorityFolderTest, ASiteAndACoordinatorNeverShareAName) {
  const auto taken = StatusIs(StatusCode::kAlreadyExists, "pose as");
  ASSERT_OK(Open()->Add({"hub", "coordinator", {"*.hub", "10.0.0.7"}}, kDay));
  // An expired name is still taken. These lookups use only the index.
  const auto folder =
      *AuthorityFolder::Open(path_, AuthorityFolder::kServe, now_ + 2 * kDay);
  for (const char* name : {"HUB", "hub.", "a.hub", "10.0.0.7.", "10.7"}) {
    EXPECT_THAT(folder->Sign(name, *MakeKey(), {}), taken) << name;
  }
  EXPECT_THAT(folder->CheckHostsAreFree({"a", "client", {"10.0.0.7"}}), taken);
  EXPECT_THAT(folder->Renew("hub", {.role = "client"}), taken);
  ASSERT_OK(folder->Add({"next.example.", "client", {}}, kDay));
  EXPECT_THAT(folder->Renew("next.example.", {.hosts = {"hub"}}), taken);

  EXPECT_THAT(folder->CheckHostsAreFree({"next.example", "coordinator", {}}),
              taken);
  EXPECT_THAT(folder->Renew("hub", {.hosts = {"*.example"}}), taken);
  EXPECT_OK(folder->Renew("hub", {}));
  ASSERT_OK(folder->Revoke({"next.example."}));
  EXPECT_OK(
      folder->CheckHostsAreFree({"next.example", "coordinator", {"hub"}}));
}

}  // namespace
}  // namespace parley
