// Who takes part in the run: clients by name, each under a lease that every
// message of it renews.
#ifndef PARLEY_SERVER_REGISTRY_REGISTRY_H_
#define PARLEY_SERVER_REGISTRY_REGISTRY_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <queue>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/features/client_features.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/run.pb.h"
#include "server/registry/misfits.h"

namespace parley {

struct Client {
  bool Can(v1::TaskKind kind) const { return kinds.contains(kind); }

  std::string name;
  uint64_t incarnation = 0;
  uint64_t session = 0;  // 0: not connected at present
  absl::Time lease_end;
  absl::Time certificate_end = absl::InfiniteFuture();
  std::set<v1::TaskKind> kinds;  // The tasks that it may be given.
  bool reads_inline = false;     // has kInlineFeature
  bool quiet = false;            // has kQuietFeature
  std::optional<int32_t> part;
  // Asked for any part, and has kPartChangeFeature.
  bool part_may_change = false;
  bool wants_final_model = false;  // It has kFinalModelFeature.
  bool follows_up_sums = false;    // It has kFollowUpSumsFeature.
  bool has_final_loss = false;     // It has the feature kFinalLoss.
  bool is_device = false;          // It has checked in, and leaves again.
  // Of a device: the latest PrivacyUse.updates since it registered.
  int64_t reported_updates = 0;
  // The model version of the latest task that this process has completed.
  std::optional<int64_t> answered_version;
  // With `loop`: how many of its rounds in a row it has missed, and the first
  // round for which it may be selected again.
  int missed_rounds = 0;
  int64_t excluded_until_round = 0;
  std::string token;

  // Refusals and failures in a row, and the back-off that they bring.
  int failures = 0;
  int divergences = 0;  // The failures in a row that had this cause.
  absl::Time not_before = absl::InfinitePast();

  uint64_t serial = 0;  // of its stay in the registry

  // The last TaskOver, for whoever answers late; told: it was sent.
  std::optional<v1::TaskOver> last_over;
  bool last_over_told = false;
};

// What any run asks of a registration: a protocol version that is spoken here,
// a name, the certificate's where there is one, an incarnation, and no more of
// everything than a client needs. Codes as Registry::Admit.
absl::Status CheckIdentity(const v1::Register& request,
                           absl::string_view certificate_name);

// Returns FailedPrecondition if a run with this cohort and data.dataset does
// not ask for the client.
absl::Status CheckAsked(const v1::Cohort& cohort, const std::string& dataset,
                        const v1::Register& client);

// A client that is gone has the first claim on its part for so long.
inline constexpr absl::Duration kPartClaim = absl::Minutes(1);

// A client with kQuietFeature counts as gone when it has said nothing for so
// much longer than its lease, though it is connected.
inline constexpr absl::Duration kMaxQuiet = absl::Hours(1);

struct RegistryOptions {
  std::string run;
  uint64_t term = 1;
  std::string token_key;
  absl::Duration lease;
  int32_t max_clients = 10000;
  int32_t parts = 0;           // of the named data set; 0: there is none
  bool shares_corpus = false;  // The parts are those of loop.parts instead.
  std::vector<v1::Encoding> encodings;  // that every client must know
  std::vector<ClientFeature> required_features;
  // Returns why the run has no use for such a client. If it is null, every
  // client must be able to train.
  std::function<absl::Status(const v1::Register&)> admits;
  v1::Cohort cohort;    // whom the run asks for
  std::string dataset;  // The run's data.dataset.
  // Of a custom model; 0 for any other. See Registry::CompareFingerprints.
  uint64_t model_elements = 0;
  // Parts that belong to a name from the start.
  std::map<std::string, int32_t> reserved_parts;
  absl::Duration unfit_patience = absl::InfiniteDuration();  // of Misfits
};

// A new secret key for a registry's tokens. An error: there are no random
// numbers.
absl::StatusOr<std::string> NewTokenKey();

// How a registration went.
struct Admission {
  enum class Kind {
    kNew,        // or back after its lease had expired
    kResumed,    // the same process in a new session
    kRestarted,  // another process under the same name
  };
  Kind kind = Kind::kNew;
  Client* client = nullptr;
  uint64_t displaced = 0;    // its earlier session, to be ended; 0: none
  bool part_is_new = false;  // it did not have client->part before
};

// Why a process is not let in while another one of its name is connected. Were
// it, two that are both restarted would throw each other out without end.
absl::Status NameTaken(absl::string_view name);

// Not thread-safe. Owns the clients; a pointer to one is good until Remove.
class Registry {
 public:
  explicit Registry(RegistryOptions options);

  // Checks a registration and lets the client in. InvalidArgument,
  // FailedPrecondition, PermissionDenied: come as you are, never;
  // ResourceExhausted: full, come back later; Unavailable: what it asks for is
  // another's, which may be gone soon. The text says what to do.
  absl::StatusOr<Admission> Admit(uint64_t session, const v1::Register& request,
                                  absl::string_view certificate_name,
                                  absl::Time now);

  // The checks of Admit that do not depend on the other clients.
  absl::Status Check(const v1::Register& request,
                     absl::string_view certificate_name) const;

  // Whether the run asks for such a client, be it admitted or not.
  bool Asks(const v1::Register& request) const;

  Client* Find(absl::string_view name);
  // The client whose session this token proves, or null. Takes the same time
  // whatever the token is.
  Client* FindByToken(absl::string_view name, absl::string_view token);

  void Renew(Client& client, absl::Time now);
  // Its session is over.
  void Disconnect(Client& client, absl::Time now);
  // Its part stays with the name, unless a device has named the part itself.
  void Remove(const std::string& name);
  // Its part, if it has one, may go to another client from then on, until it is
  // back.
  void Yield(const std::string& name, absl::Time from = absl::InfinitePast());

  // Reassigns the parts of the clients with `part_may_change` among them, so
  // that parts rise in the order of names, whatever the order of arrival was.
  // Returns the clients whose part has changed, in that order.
  std::vector<Client*> SortParts();

  // A client whose lease is over, to be removed, or null. Call until it returns
  // null.
  const Client* NextExpired(absl::Time now);
  // Not later than the next lease ends.
  absl::Time NextExpiry() const;

  size_t size() const { return clients_.size(); }

  // Counts a client as lost until it is admitted again. At most max_clients are
  // counted.
  void MarkLost(const std::string& name);
  void ClearLost(const std::string& name) { lost_.erase(name); }
  int32_t lost() const { return static_cast<int32_t>(lost_.size()); }
  int32_t max_clients() const { return options_.max_clients; }

  // Tells of the clients in *status that are connected when their certificates
  // end.
  void TellCertificates(v1::RunStatus* status);

  // Of those who were not admitted, or have left for that.
  Misfits& misfits() { return misfits_; }

 private:
  // Compares what all clients of a model must have in common, such as frozen
  // weights. A client states each as a feature "same:ELEMENTS:WHAT=HASH", which
  // applies only to a model with so many elements. Until a client has sent a
  // result, nobody can tell who is right, so a difference also fails the run.
  absl::Status CompareFingerprints(const v1::Register& request, absl::Time now);
  absl::StatusOr<std::optional<int32_t>> LeasePart(const v1::Register& request,
                                                   absl::Time now);
  void GivePart(int32_t part, const std::string& name);
  // Why that part, or where there is none any part, is refused: clients have
  // them. Unavailable: for now, as such a client is away.
  absl::Status PartsTaken(std::optional<int32_t> part, absl::Time now);
  std::string TokenOf(const Client& client) const;

  const RegistryOptions options_;
  Misfits misfits_;
  absl::flat_hash_map<std::string, std::unique_ptr<Client>> clients_;
  std::set<std::string> lost_;

  struct Fingerprint {
    std::string hash;
    std::string client;  // The first that has stated it.
  };
  std::map<std::string, Fingerprint> fingerprints_;  // By what they are of.

  // One entry a client, renewed only when it comes up: a message costs nothing
  // here.
  struct Expiry {
    absl::Time when;
    std::string name;
    uint64_t serial;
    bool operator<(const Expiry& other) const { return when > other.when; }
  };
  std::priority_queue<Expiry> expiries_;
  uint64_t last_serial_ = 0;

  std::map<std::string, int32_t> part_of_;
  std::map<int32_t, std::string> owner_of_;
  std::map<int32_t, absl::Time> yielded_;  // of part_of_; from when on
  int32_t lowest_free_part_ = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_REGISTRY_REGISTRY_H_
