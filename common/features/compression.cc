#include "common/features/compression.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/features/client_state.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

// At higher ratios most numbers of an update are rounded to 0, and so is their
// median in most coordinates.
constexpr double kMaxRatioForOrderStatistics = 10;

std::optional<Codec> CodecIf(bool compresses, const v1::RunConfig& config,
                             const ParameterSpec& spec) {
  if (!compresses) return std::nullopt;
  // A client does not validate the run that its coordinator sends.
  const double ratio = config.wire().compress().ratio();
  return Codec(TravellingSpec(spec), ratio >= 2 ? ratio : 2);
}

}  // namespace

std::optional<Codec> UploadCodec(const v1::RunConfig& config,
                                 const ParameterSpec& spec) {
  return CodecIf(CompressesUploads(config), config, spec);
}

std::optional<Codec> DownloadCodec(const v1::RunConfig& config,
                                   const ParameterSpec& spec) {
  return CodecIf(CompressesDownloads(config), config, spec);
}

bool ClientsDeriveStart(const v1::RunConfig& config) {
  return CompressesDownloads(config) && config.start().has_random();
}

void CheckCompressionRules(const v1::RunConfig& config,
                           Complaints& complaints) {
  // Gossip refuses all of `wire`.
  if (!config.wire().has_compress() || config.has_gossip()) return;
  const auto exclude = [&complaints](bool present, absl::string_view setting,
                                     absl::string_view why) {
    if (!present) return;
    complaints.Conflict(
        "wire.compress",
        absl::StrCat("cannot be combined with ", setting, ": ", why));
  };
  exclude(config.aggregation().has_scaffold(), "aggregation.scaffold",
          "the control variates would accumulate the rounding errors");
  exclude(config.local().has_newton(), "local.newton",
          "an exact fit needs exact numbers");
  exclude(config.evaluation().only(), "evaluation.only",
          "each client downloads the whole model once and uploads no update");

  const bool up = CompressesUploads(config);
  exclude(up && config.privacy().has_secure_sum(),
          "privacy.secure_sum unless its direction is DOWN",
          "masked updates look random and cannot be compressed; set "
          "wire.compress.direction: DOWN");

  const v1::Aggregation& aggregation = config.aggregation();
  if (up && config.wire().compress().ratio() > kMaxRatioForOrderStatistics) {
    const std::string why = absl::StrCat(
        "most numbers of a compressed update are 0, so this rule would discard "
        "the others as outliers; set wire.compress.ratio to at most ",
        kMaxRatioForOrderStatistics,
        " or wire.compress.direction: DOWN, or use "
        "aggregation.geometric_median");
    exclude(aggregation.has_median(), "aggregation.median at this ratio", why);
    exclude(aggregation.has_trimmed_mean(),
            "aggregation.trimmed_mean at this ratio", why);
    exclude(aggregation.has_bulyan(), "aggregation.bulyan at this ratio", why);
  }

  const v1::Encoding native = config.precision() == v1::FLOAT64
                                  ? v1::ENCODING_FLOAT64
                                  : v1::ENCODING_FLOAT32;
  exclude(up && config.wire().up() != native, "wire.up",
          "compressed updates have their own encoding; remove wire.up, or set "
          "wire.compress.direction: DOWN");
  exclude(CompressesDownloads(config) && config.wire().down() != native,
          "wire.down",
          "clients need the exact model to apply its compressed changes; "
          "remove wire.down, or set wire.compress.direction: UP");
}

}  // namespace parley
