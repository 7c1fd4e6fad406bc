// Encodings, compression and overlap.
#include "common/features/client_state.h"
#include "common/features/descriptors/tables.h"

namespace parley::features {
namespace {

// At higher ratios most numbers of an update are rounded to 0, and so is their
// median in most coordinates.
bool RoundsMostNumbersToZero(Run r) {
  return CompressesUploads(r) && r.wire().compress().ratio() > 10;
}

bool IsNarrower(v1::Encoding encoding, Run r) {
  return encoding == v1::ENCODING_BFLOAT16 ||
         (encoding == v1::ENCODING_FLOAT32 && r.precision() == v1::FLOAT64);
}

}  // namespace

static_assert(ReviewedForProperties(31));

std::vector<Feature> WireFeatures() {
  static constexpr char kOnlyDown[] = "set wire.compress.direction: DOWN";
  return {
      Constraint({"wire", [](Run r) { return r.has_wire(); }},
                 {{kCoordinator,
                   "it applies to transfers to and from a coordinator"}}),
      Constraint(
          {"wire.up", [](Run r) { return IsNarrower(r.wire().up(), r); }},
          {{kUploadEncoding, "it chooses how updates are encoded",
            "remove wire.up"}},
          {{kExactNumbers, "this encoding rounds the updates",
            "remove wire.up"}}),
      Constraint(
          {"wire.down", [](Run r) { return IsNarrower(r.wire().down(), r); }},
          {{kDownloadEncoding, "it rounds the model that clients download",
            "remove wire.down"}}),

      {.setting = {"wire.compress",
                   [](Run r) { return r.wire().has_compress(); }},
       .needs = Claims{{kModelUpdates, "it compresses changes to the model"}},
       .removes = Claims{{kExactNumbers, "compression rounds what it sends"}},
       .capability = Capability{.by = By::kProgram, .advice = kNativeClient},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone},

      {.setting = {"wire.compress", CompressesUploads, "for uploads"},
       .needs = Claims{{kUploadEncoding, "it encodes each update", kOnlyDown}},
       .removes =
           Claims{{kUploadEncoding,
                   "compressed updates have their own encoding", kOnlyDown},
                  {kDenseUpdates, "most numbers of a compressed update are 0",
                   "set wire.compress.ratio to at most 10 or "
                   "wire.compress.direction: DOWN",
                   RoundsMostNumbersToZero}},
       .capability = kNone,
       .sends = kNone,
       .keeps_state = +[](Run r) { return !r.has_loop(); },
       // Without --state, four versions of the residual may be in memory.
       .cost = Cost{.coordinator_vectors = 1, .client_vectors = 4}},

      {.setting = {"wire.compress", CompressesDownloads, "for downloads"},
       .needs = kNone,
       .removes = Claims{{kDownloadEncoding,
                          "clients need the exact model to apply its "
                          "compressed changes",
                          "set wire.compress.direction: UP"}},
       .capability = kNone,
       .sends = kNone,
       .keeps_state = kNone,
       // The previous model, the residual, and two copies of the latest steps.
       .cost = Cost{.coordinator_vectors = 3, .client_vectors = 1}},

      {.setting = {"wire.overlap", [](Run r) { return r.wire().overlap(); }},
       .needs =
           Claims{{kModelUpdates, "it trains while an update travels"},
                  {kSynchronousRounds, "it trains exactly one round ahead"},
                  {kAllSelected, "its clients train ahead for every round"},
                  {kCarriedState,
                   "a client trains on from the state of its last update "
                   "before noise"}},
       .removes = Claims{{kCurrentModel,
                          "overlapping clients start a round before the "
                          "previous one has ended"}},
       .capability = Capability{.by = By::kProgram, .advice = kNativeClient},
       .sends = kNone,
       .keeps_state = Always,
       // Two stored starting points, the one in use, and the update trained
       // ahead.
       .cost = Cost{.client_models = 4},
       .excludes = {{"privacy.secure_sum",
                     "the steps that open the sum would wait for the next "
                     "training"}}}};
}

}  // namespace parley::features
