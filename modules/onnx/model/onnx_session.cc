#include "modules/onnx/model/onnx_session.h"

#include <dlfcn.h>
#include <glob.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/machine.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "modules/onnx/model/onnxruntime_api.h"

namespace parley {
namespace {

// Constants from onnxruntime_c_api.h.
constexpr int kErrors = 3;             // ORT_LOGGING_LEVEL_ERROR
constexpr int kAllOptimizations = 99;  // ORT_ENABLE_ALL
constexpr int kArena = 1;              // OrtArenaAllocator
constexpr int kAsRequested = 1;        // kSameAsRequested: takes no more

// Unless this variable is 1 when ONNX Runtime starts, it stores a device id and
// sends usage data to its vendor (see Privacy.md in its package). The first
// call is made before main, because setenv is not safe once other threads run.
[[gnu::constructor]] void DisableTelemetry() {
  constexpr char kVariable[] = "ORT_DISABLE_TELEMETRY";
  if (absl::NullSafeStringView(std::getenv(kVariable)) != "1") {
    setenv(kVariable, "1", /*overwrite=*/1);
  }
}

std::vector<std::string> Matching(const std::string& pattern) {
  glob_t found = {};
  std::vector<std::string> paths;
  if (glob(pattern.c_str(), 0, nullptr, &found) == 0) {
    paths.assign(found.gl_pathv, found.gl_pathv + found.gl_pathc);
  }
  globfree(&found);
  return paths;
}

// Returns the paths at which to look for the library, in order.
std::vector<std::string> OnnxLibraryPaths(const std::string& said) {
  constexpr char kLibrary[] = "/libonnxruntime.so*";
  std::error_code error;
  if (!said.empty()) {
    if (std::filesystem::is_directory(said, error)) {
      return Matching(said + kLibrary);
    }
    return {said};
  }
  std::vector<std::string> places = {"libonnxruntime.so.1",
                                     "libonnxruntime.so"};
  const std::string here =
      std::filesystem::read_symlink("/proc/self/exe", error).parent_path();
  // Try the layout of a release, then that of parley/bin in site-packages.
  for (const char* folder : {"/../lib", "/../../onnxruntime/capi"}) {
    for (std::string& path : Matching(absl::StrCat(here, folder, kLibrary))) {
      places.push_back(std::move(path));
    }
  }
  return places;
}

class Runtime {
 public:
  // Returns the process-wide instance. Fails like OnnxSession::Create.
  static absl::StatusOr<const Runtime*> Get();
  // Like LoadOnnxRuntime. Does not start the runtime.
  static absl::StatusOr<std::string> Find();

  absl::Status StatusOf(OrtStatus* status, absl::StatusCode code) const {
    if (status == nullptr) return absl::OkStatus();
    const std::string text = api_->GetErrorMessage(status);
    api_->ReleaseStatus(status);
    if (absl::StrContains(text, "Available memory of")) {
      return absl::ResourceExhaustedError(absl::StrCat(
          "ONNX Runtime ran out of memory while running the model: ", text));
    }
    return absl::Status(code, absl::StrCat("ONNX Runtime error: ", text));
  }

  const OrtApi& api() const { return *api_; }
  const OrtEnv* env() const { return env_; }
  const OrtMemoryInfo* memory() const { return memory_; }
  int threads() const { return threads_; }

 private:
  absl::Status Open(const OnnxRuntimeOptions& options);
  absl::Status Begin();

  const OrtApi* api_ = nullptr;
  OrtEnv* env_ = nullptr;            // never released
  OrtMemoryInfo* memory_ = nullptr;  // never released
  int threads_ = 1;
  std::string origin_;  // The library's version and path.
};

struct Global {
  Mutex mu;
  OnnxRuntimeOptions options GUARDED_BY(mu);
  std::unique_ptr<Runtime> runtime GUARDED_BY(mu);
};
Global& TheGlobal() {
  static auto* const global = new Global();
  return *global;
}

absl::StatusOr<const Runtime*> Runtime::Get() {
  Global& global = TheGlobal();
  MutexLock lock(global.mu);
  if (!global.runtime) {
    auto runtime = std::make_unique<Runtime>();
    if (absl::Status opened = runtime->Open(global.options); !opened.ok()) {
      return absl::FailedPreconditionError(absl::StrCat(
          "the run's model needs ONNX Runtime, which cannot be loaded (",
          opened.message(), "); ", kHowToGetOnnxRuntime));
    }
    LogInfo("using ONNX Runtime ", runtime->origin_);
    PARLEY_RETURN_IF_ERROR(runtime->Begin());
    global.runtime = std::move(runtime);
  }
  return global.runtime.get();
}

absl::StatusOr<std::string> Runtime::Find() {
  Global& global = TheGlobal();
  MutexLock lock(global.mu);
  Runtime runtime;
  PARLEY_RETURN_IF_ERROR(runtime.Open(global.options));
  return runtime.origin_;
}

absl::Status Runtime::Open(const OnnxRuntimeOptions& options) {
  threads_ = static_cast<int>(options.threads);
  DisableTelemetry();  // In case the program has changed its environment.
  std::string said = options.library;
  const char* const variable = std::getenv("PARLEY_ONNXRUNTIME");
  if (said.empty() && variable != nullptr) said = variable;
  std::string why = "libonnxruntime.so not found";
  for (const std::string& place : OnnxLibraryPaths(said)) {
    void* const library = dlopen(place.c_str(), RTLD_NOW | RTLD_LOCAL);
    if (library == nullptr) {
      why = dlerror();
      continue;
    }
    void* const symbol = dlsym(library, "OrtGetApiBase");
    if (symbol == nullptr) {
      why = absl::StrCat(place, " is not an ONNX Runtime library");
      continue;
    }
    const OrtApiBase* const base =
        reinterpret_cast<const OrtApiBase* (*)()>(symbol)();
    api_ = base->GetApi(kOrtApiVersion);
    if (api_ != nullptr) {
      origin_ = absl::StrCat(base->GetVersionString(), " from ", place);
      return absl::OkStatus();
    }
    why = absl::StrCat(place, " is ONNX Runtime ", base->GetVersionString(),
                       ", but 1.14 or later is required");
  }
  return absl::FailedPreconditionError(why);
}

absl::Status Runtime::Begin() {
  const auto check = [this](OrtStatus* status) {
    return StatusOf(status, absl::StatusCode::kInternal);
  };
  PARLEY_RETURN_IF_ERROR(check(api_->CreateEnv(kErrors, "parley", &env_)));
  PARLEY_RETURN_IF_ERROR(check(api_->DisableTelemetryEvents(env_)));
  PARLEY_RETURN_IF_ERROR(check(api_->CreateCpuMemoryInfo(kArena, 0, &memory_)));
  OrtArenaCfg* arena = nullptr;
  const size_t most = std::max<int64_t>(UsableMemory() / 2, 1 << 20);
  PARLEY_RETURN_IF_ERROR(
      check(api_->CreateArenaCfg(most, kAsRequested, -1, -1, &arena)));
  const absl::Status status =
      check(api_->CreateAndRegisterAllocator(env_, memory_, arena));
  api_->ReleaseArenaCfg(arena);
  return status;
}

class Session final : public OnnxSession {
 public:
  explicit Session(const Runtime& runtime) : runtime_(runtime) {}
  ~Session() override {
    if (session_ != nullptr) runtime_.api().ReleaseSession(session_);
  }

  absl::Status Load(absl::string_view model) {
    const OrtApi& api = runtime_.api();
    OrtSessionOptions* options = nullptr;
    OrtStatus* status = api.CreateSessionOptions(&options);
    const auto then = [&status](auto&& call) {
      if (status == nullptr) status = call();
    };
    then([&] { return api.SetSessionLogSeverityLevel(options, kErrors); });
    then([&] {
      return api.SetSessionGraphOptimizationLevel(options, kAllOptimizations);
    });
    then([&] { return api.SetIntraOpNumThreads(options, runtime_.threads()); });
    then([&] {  // Use the shared allocator, whose memory is bounded.
      return api.AddSessionConfigEntry(options, "session.use_env_allocators",
                                       "1");
    });
    then([&] {
      return api.CreateSessionFromArray(runtime_.env(), model.data(),
                                        model.size(), options, &session_);
    });
    api.ReleaseSessionOptions(options);
    return runtime_.StatusOf(status, absl::StatusCode::kInvalidArgument);
  }

  absl::Status Run(absl::Span<const OnnxArray> inputs,
                   absl::Span<const OnnxArray> outputs) const override {
    Values in(runtime_), out(runtime_);
    PARLEY_RETURN_IF_ERROR(in.Add(inputs));
    PARLEY_RETURN_IF_ERROR(out.Add(outputs));
    return runtime_.StatusOf(
        runtime_.api().Run(session_, nullptr, in.names.data(), in.values.data(),
                           in.values.size(), out.names.data(),
                           out.values.size(), out.values.data()),
        absl::StatusCode::kInternal);
  }

 private:
  // ONNX Runtime's handles of our arrays.
  struct Values {
    explicit Values(const Runtime& r) : runtime(r) {}
    ~Values() {
      for (OrtValue* value : values) runtime.api().ReleaseValue(value);
    }
    absl::Status Add(absl::Span<const OnnxArray> arrays) {
      for (const OnnxArray& a : arrays) {
        size_t bytes = SizeOf(a.type);
        for (const int64_t extent : a.shape) bytes *= extent;
        OrtValue* value = nullptr;
        PARLEY_RETURN_IF_ERROR(runtime.StatusOf(
            runtime.api().CreateTensorWithDataAsOrtValue(
                runtime.memory(), a.data, bytes, a.shape.data(), a.shape.size(),
                static_cast<int>(a.type), &value),
            absl::StatusCode::kInternal));
        names.push_back(a.name);
        values.push_back(value);
      }
      return absl::OkStatus();
    }

    const Runtime& runtime;
    std::vector<const char*> names;
    std::vector<OrtValue*> values;
  };

  const Runtime& runtime_;
  OrtSession* session_ = nullptr;
};

}  // namespace

absl::StatusOr<std::string> LoadOnnxRuntime() { return Runtime::Find(); }

void SetOnnxRuntimeOptions(OnnxRuntimeOptions options) {
  Global& global = TheGlobal();
  MutexLock lock(global.mu);
  global.options = std::move(options);
}

absl::StatusOr<std::unique_ptr<OnnxSession>> OnnxSession::Create(
    absl::string_view model) {
  PARLEY_ASSIGN_OR_RETURN(const Runtime* const runtime, Runtime::Get());
  auto session = std::make_unique<Session>(*runtime);
  PARLEY_RETURN_IF_ERROR(session->Load(model));
  return session;
}

}  // namespace parley
