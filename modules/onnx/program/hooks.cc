// Applies a client's flags for ONNX Runtime, and checks that it loads.
#include "client/program/hooks.h"

#include <algorithm>
#include <cstdlib>
#include <string>

#include "absl/strings/str_cat.h"
#include "modules/onnx/model/onnx_session.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

void CheckOnnxRuntime(const ClientSettings& settings, CheckReport& report) {
  constexpr char kCheck[] = "ONNX Runtime";
  const absl::StatusOr<std::string> loaded = LoadOnnxRuntime();
  if (loaded.ok()) return report.Pass(kCheck, *loaded);
  const auto& models = settings.session.site.models();
  const bool is_wanted =
      !settings.onnx_library.empty() ||
      !absl::NullSafeStringView(std::getenv("PARLEY_ONNXRUNTIME")).empty() ||
      std::find(models.begin(), models.end(), "exported") != models.end();
  if (is_wanted) {
    report.Fail(kCheck, loaded.status().message(), kHowToGetOnnxRuntime);
  } else {
    report.Pass(kCheck, "not installed; only exported PyTorch models need it");
  }
}

}  // namespace

void OnnxModule::AddTo(ProgramHooks& hooks) {
  hooks.configure.push_back([](const ClientSettings& settings) {
    SetOnnxRuntimeOptions({settings.onnx_library, settings.onnx_threads});
    return absl::OkStatus();
  });
  hooks.check_runtime = CheckOnnxRuntime;
}

}  // namespace parley
