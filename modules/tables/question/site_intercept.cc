#include "modules/tables/question/site_intercept.h"

#include <bit>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/files/private_file.h"
#include "common/privacy/crypto.h"

namespace parley {
namespace {

constexpr size_t kInterceptSaltBytes = 16;

class InterceptKey {
 public:
  static InterceptKey& OfProcess() {
    static auto* const key = new InterceptKey;
    return *key;
  }

  void MakeSecret(const std::string& folder) {
    MutexLock lock(mutex_);
    folder_ = folder;
    key_ = RandomKey();
  }

  // Returns a key for the intercepts of one site and model.
  absl::StatusOr<std::string> For(absl::string_view site,
                                  absl::Span<const double> coefficients) {
    Transcript model("parley intercept");
    model.Add(site);
    for (const double x : coefficients)
      model.Add(std::bit_cast<uint64_t>(x + 0.0));
    PARLEY_ASSIGN_OR_RETURN(const std::string key, Load());
    return DeriveKey(key, model.Digest());
  }

 private:
  absl::StatusOr<std::string> Load() {
    MutexLock lock(mutex_);
    if (folder_.empty()) return key_;
    const std::string path = folder_ + "/intercept.key";
    absl::StatusOr<std::string> stored = ReadWhole(path);
    if (stored.ok() && stored->size() != kKeyBytes)
      return absl::DataLossError(path + " is damaged; restore or delete it");
    if (!absl::IsNotFound(stored.status())) return stored;
    PARLEY_RETURN_IF_ERROR(MakeFolders(folder_));
    PARLEY_RETURN_IF_ERROR(ReplacePrivateFile(path, key_));
    return key_;
  }

  Mutex mutex_;
  std::string folder_ ABSL_GUARDED_BY(mutex_);
  std::string key_ ABSL_GUARDED_BY(mutex_) = std::string(kKeyBytes, '\0');
};

}  // namespace

void UseSecretInterceptKey(const std::string& state_folder) {
  InterceptKey::OfProcess().MakeSecret(state_folder);
}

absl::StatusOr<std::string> SealIntercept(absl::string_view site,
                                          absl::Span<const double> coefficients,
                                          double intercept) {
  PARLEY_ASSIGN_OR_RETURN(const std::string key,
                          InterceptKey::OfProcess().For(site, coefficients));
  const std::string value = absl::StrCat(
      absl::Hex(std::bit_cast<uint64_t>(intercept), absl::kZeroPad16));
  // A repeated secure sum must get the same answer, so the salt is not random.
  const std::string salt =
      DeriveKey(key, "salt" + value).substr(0, kInterceptSaltBytes);
  return absl::StrCat(
      site, " ",
      absl::Base64Escape(salt + Seal(DeriveKey(key, salt), 0, "", value)));
}

absl::StatusOr<double> UnsealIntercept(absl::string_view entry,
                                       absl::Span<const double> coefficients) {
  PARLEY_ASSIGN_OR_RETURN(
      const std::string key,
      InterceptKey::OfProcess().For(SiteOfIntercept(entry), coefficients));
  std::string box;
  if (absl::Base64Unescape(entry.substr(entry.rfind(' ') + 1), &box) &&
      box.size() > kInterceptSaltBytes) {
    const std::optional<std::string> value =
        Unseal(DeriveKey(key, box.substr(0, kInterceptSaltBytes)), 0, "",
               box.substr(kInterceptSaltBytes));
    uint64_t bits = 0;
    if (value && absl::SimpleHexAtoi(*value, &bits))
      return std::bit_cast<double>(bits);
  }
  return absl::FailedPreconditionError(
      "the model's intercept for this site cannot be read: only the client "
      "that computed it can read it, and "
      "needs its --state to do so after a restart. Elsewhere, predict without "
      "naming the site; if the site has lost its state, fit the model again");
}

}  // namespace parley
