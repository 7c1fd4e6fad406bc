#include "modules/papers/study/implicit_bias/last_layer.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/substitute.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/files/parameter_file.h"
#include "common/kernels/kernels.h"
#include "common/setup/build.h"
#include "common/setup/load.h"
#include "tools/sim/simulator.h"

namespace parley::implicit_bias {
namespace {

constexpr int64_t kHiddenUnits = 256;
constexpr int64_t kLastLayerRows = 200;

// Returns a run with one client, which has the images of these digits.
absl::StatusOr<v1::RunConfig> RunOnDigits(const std::string& images,
                                          const std::string& labels,
                                          const char* digits) {
  return LoadRunText(absl::Substitute(R"(
model { mlp { hidden: $0 } }
data {
  train { idx { images: "$1" labels: "$2" only: [$3] } }
  partition { parts: 1 }
}
local { sgd { batch_size: 64 epochs: 2 } step_size { initial: 0.1 } }
stop { rounds: 1 })",
                                      kHiddenUnits, absl::CEscape(images),
                                      absl::CEscape(labels), digits),
                     "network.textproto");
}

struct HiddenRows {
  std::vector<double> x, y;
};

// Returns the hidden activations for the first `most` images of 5 and 8.
absl::StatusOr<HiddenRows> PassThrough(const SimulatorResult& network,
                                       const std::string& images,
                                       const std::string& labels,
                                       int64_t most) {
  PARLEY_ASSIGN_OR_RETURN(const v1::RunConfig run,
                          RunOnDigits(images, labels, "5, 8"));
  PARLEY_ASSIGN_OR_RETURN(const PartData<float> data, LoadPart<float>(run, 0));
  const Batch<float> all = data.train.All();
  // The parameters begin with layer0.weight (a row per unit) and layer0.bias.
  if (network.spec.offset(1) != kHiddenUnits * all.features) {
    return absl::InvalidArgumentError(
        images + ": the image size differs from that of the training set");
  }
  const float* const weights = network.model.As<float>().data();
  const float* const bias = weights + network.spec.offset(1);
  HiddenRows rows;
  for (int64_t n = 0; n < std::min(most, all.rows); ++n) {
    rows.y.push_back(all.target[n]);
    for (int64_t j = 0; j < kHiddenUnits; ++j) {
      rows.x.push_back(std::max<double>(
          0, bias[j] + KernelsFor<float>().dot(all.features,
                                               weights + j * all.features,
                                               all.dense + n * all.features)));
    }
  }
  return rows;
}

absl::Status SaveRows(const HiddenRows& rows, double scale,
                      const std::string& path) {
  const int64_t count = std::ssize(rows.y);
  PARLEY_ASSIGN_OR_RETURN(
      const ParameterSpec spec,
      ParameterSpec::Create(DType::kFloat64,
                            {{"x", {count, kHiddenUnits}}, {"y", {count}}}));
  ParameterVector values(DType::kFloat64, spec.elements());
  double* out = values.As<double>().data();
  for (const double x : rows.x) *out++ = scale * x;
  std::copy(rows.y.begin(), rows.y.end(), out);
  return SaveParameters(path, spec, values);
}

}  // namespace

absl::Status WriteLastLayerRows(const MnistFiles& files,
                                const std::string& folder) {
  const std::string train_path = folder + "/train.npz",
                    test_path = folder + "/test.npz";
  std::error_code error;
  if (std::filesystem::exists(train_path, error) &&
      std::filesystem::exists(test_path, error)) {
    return absl::OkStatus();
  }
  SimulatorOptions options;
  PARLEY_ASSIGN_OR_RETURN(
      options.config,
      RunOnDigits(files.train_images, files.train_labels, "0, 1, 2, 3, 4"));
  options.say = [](LogLevel level, const std::string& text) {
    if (level != LogLevel::kInfo) Log(level, text);
  };
  PARLEY_ASSIGN_OR_RETURN(const SimulatorResult network,
                          Simulate(std::move(options)));
  if (network.status.state() != v1::FINISHED) {
    return absl::InternalError(
        "cannot train the feature network for the last-layer study: " +
        network.status.detail());
  }
  PARLEY_ASSIGN_OR_RETURN(const HiddenRows train,
                          PassThrough(network, files.train_images,
                                      files.train_labels, kLastLayerRows));
  PARLEY_ASSIGN_OR_RETURN(
      const HiddenRows test,
      PassThrough(network, files.test_images, files.test_labels, INT64_MAX));
  const double scale =
      std::sqrt(static_cast<double>(train.y.size())) / Norm(train.x);
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder));
  PARLEY_RETURN_IF_ERROR(SaveRows(train, scale, train_path));
  return SaveRows(test, scale, test_path);
}

}  // namespace parley::implicit_bias
