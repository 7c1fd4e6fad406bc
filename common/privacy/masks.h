// The masks of a secure sum: key streams that are added to a client's integers,
// and that cancel or are removed in the sum.
#ifndef PARLEY_COMMON_PRIVACY_MASKS_H_
#define PARLEY_COMMON_PRIVACY_MASKS_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/model/parameters.h"
#include "common/privacy/shamir.h"
#include "common/privacy/tally.h"
#include "parley/v1/journal.pb.h"

namespace parley {

// Adds integers of the width of `dtype`, modulo 2^32 or 2^64.
void AddIntegers(DType dtype, int64_t elements, const char* term, char* sum);

// Derives the key of two members. It depends on their indices, so a member that
// copies another's public key does not get that member's masks.
std::string DerivePairKey(absl::string_view secret, absl::string_view info,
                          uint32_t a, uint32_t b);

// Each payload and each entry of a tally has streams of its own, which depend
// on its name and size. So an entry that only some clients send stays masked.
class Masks {
 public:
  // `binding` is the digest of everything that the clients must agree on.
  explicit Masks(std::string binding) : binding_(std::move(binding)) {}

  // Returns the masks that cancel those in a sum. `shares` has the shares of
  // each member by its index. Returns DataLoss if they do not fit together.
  static absl::StatusOr<Masks> Removing(const v1::SealedSum& sum,
                                        const std::vector<KeyShares>& shares);

  const std::string& binding() const { return binding_; }

  void AddOwn(absl::string_view seed, bool subtract);
  // Adds the mask that member `own` has for `other`, which cancels the one that
  // `other` has for it. `secret` is what their mask keys agree on.
  void AddPair(absl::string_view secret, uint32_t own, uint32_t other);

  void Apply(Tally& tally) const { Apply(tally, nullptr); }
  // Does the work of Apply and Tally::ToProto in one pass over the numbers.
  v1::Tally ToMaskedProto(Tally tally) const;
  // Treats the numbers of `payload` as integers.
  void Apply(absl::string_view name, ParameterVector& payload,
             int64_t elements) const;

 private:
  struct Mask {
    std::string key;
    bool subtract;
  };

  // Unless `packed` is null, moves the narrow entries' numbers there.
  using PackedEntries = std::map<std::string, v1::Tally::Entry>;
  void Apply(Tally& tally, PackedEntries* packed) const;

  std::string binding_;
  std::vector<Mask> masks_;
};

// Returns the survivors and those lost dealers that have a surviving neighbour:
// the members whose shares Masks::Removing needs.
std::vector<uint32_t> MaskOwners(const v1::SealedSum& sum);

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_MASKS_H_
