// The subset of ONNX Runtime's C API that Parley uses.
//
// OrtApiBase::GetApi returns a function table for any API version up to the
// library's own. Later versions only append to the table. Parley requests
// version 14 (ONNX Runtime 1.14), the first that supports opset 18, and
// declares only the start of its table. The functions are documented in
// onnxruntime_c_api.h, https://onnxruntime.ai/docs/api/c.
#ifndef PARLEY_MODULES_ONNX_MODEL_ONNXRUNTIME_API_H_
#define PARLEY_MODULES_ONNX_MODEL_ONNXRUNTIME_API_H_

#include <cstddef>
#include <cstdint>

namespace parley {

struct OrtStatus;
struct OrtEnv;
struct OrtSession;
struct OrtSessionOptions;
struct OrtRunOptions;
struct OrtMemoryInfo;
struct OrtValue;
struct OrtArenaCfg;

inline constexpr uint32_t kOrtApiVersion = 14;

// clang-format off
struct OrtApi {
  using Unused = void*;

  Unused CreateStatus, GetErrorCode;
  const char* (*GetErrorMessage)(const OrtStatus*);
  OrtStatus* (*CreateEnv)(int severity, const char* log_id, OrtEnv** out);
  Unused CreateEnvWithCustomLogger, EnableTelemetryEvents;
  OrtStatus* (*DisableTelemetryEvents)(const OrtEnv*);
  Unused CreateSession;
  OrtStatus* (*CreateSessionFromArray)(const OrtEnv*, const void* model, size_t bytes, const OrtSessionOptions*, OrtSession** out);
  OrtStatus* (*Run)(OrtSession*, const OrtRunOptions*, const char* const* input_names, const OrtValue* const* inputs, size_t input_count, const char* const* output_names, size_t output_count, OrtValue** outputs);
  OrtStatus* (*CreateSessionOptions)(OrtSessionOptions** out);
  Unused SetOptimizedModelFilePath, CloneSessionOptions, SetSessionExecutionMode, EnableProfiling, DisableProfiling, EnableMemPattern, DisableMemPattern, EnableCpuMemArena, DisableCpuMemArena, SetSessionLogId, SetSessionLogVerbosityLevel;
  OrtStatus* (*SetSessionLogSeverityLevel)(OrtSessionOptions*, int severity);
  OrtStatus* (*SetSessionGraphOptimizationLevel)(OrtSessionOptions*, int level);
  OrtStatus* (*SetIntraOpNumThreads)(OrtSessionOptions*, int threads);
  Unused SetInterOpNumThreads, CreateCustomOpDomain, CustomOpDomain_Add, AddCustomOpDomain, RegisterCustomOpsLibrary, SessionGetInputCount, SessionGetOutputCount, SessionGetOverridableInitializerCount, SessionGetInputTypeInfo, SessionGetOutputTypeInfo, SessionGetOverridableInitializerTypeInfo, SessionGetInputName, SessionGetOutputName, SessionGetOverridableInitializerName, CreateRunOptions, RunOptionsSetRunLogVerbosityLevel, RunOptionsSetRunLogSeverityLevel, RunOptionsSetRunTag, RunOptionsGetRunLogVerbosityLevel, RunOptionsGetRunLogSeverityLevel, RunOptionsGetRunTag, RunOptionsSetTerminate, RunOptionsUnsetTerminate, CreateTensorAsOrtValue;
  OrtStatus* (*CreateTensorWithDataAsOrtValue)(const OrtMemoryInfo*, void* data, size_t bytes, const int64_t* shape, size_t dimensions, int element_type, OrtValue** out);
  Unused IsTensor, GetTensorMutableData, FillStringTensor, GetStringTensorDataLength, GetStringTensorContent, CastTypeInfoToTensorInfo, GetOnnxTypeFromTypeInfo, CreateTensorTypeAndShapeInfo, SetTensorElementType, SetDimensions, GetTensorElementType, GetDimensionsCount, GetDimensions, GetSymbolicDimensions, GetTensorShapeElementCount, GetTensorTypeAndShape, GetTypeInfo, GetValueType, CreateMemoryInfo;
  OrtStatus* (*CreateCpuMemoryInfo)(int allocator_type, int memory_type, OrtMemoryInfo** out);
  Unused CompareMemoryInfo, MemoryInfoGetName, MemoryInfoGetId, MemoryInfoGetMemType, MemoryInfoGetType, AllocatorAlloc, AllocatorFree, AllocatorGetInfo, GetAllocatorWithDefaultOptions, AddFreeDimensionOverride, GetValue, GetValueCount, CreateValue, CreateOpaqueValue, GetOpaqueValue, KernelInfoGetAttribute_float, KernelInfoGetAttribute_int64, KernelInfoGetAttribute_string, KernelContext_GetInputCount, KernelContext_GetOutputCount, KernelContext_GetInput, KernelContext_GetOutput, ReleaseEnv;
  void (*ReleaseStatus)(OrtStatus*);
  void (*ReleaseMemoryInfo)(OrtMemoryInfo*);
  void (*ReleaseSession)(OrtSession*);
  void (*ReleaseValue)(OrtValue*);
  Unused ReleaseRunOptions, ReleaseTypeInfo, ReleaseTensorTypeAndShapeInfo;
  void (*ReleaseSessionOptions)(OrtSessionOptions*);
  Unused ReleaseCustomOpDomain, GetDenotationFromTypeInfo, CastTypeInfoToMapTypeInfo, CastTypeInfoToSequenceTypeInfo, GetMapKeyType, GetMapValueType, GetSequenceElementType, ReleaseMapTypeInfo, ReleaseSequenceTypeInfo, SessionEndProfiling, SessionGetModelMetadata, ModelMetadataGetProducerName, ModelMetadataGetGraphName, ModelMetadataGetDomain, ModelMetadataGetDescription, ModelMetadataLookupCustomMetadataMap, ModelMetadataGetVersion, ReleaseModelMetadata, CreateEnvWithGlobalThreadPools, DisablePerSessionThreads, CreateThreadingOptions, ReleaseThreadingOptions, ModelMetadataGetCustomMetadataMapKeys, AddFreeDimensionOverrideByName, GetAvailableProviders, ReleaseAvailableProviders, GetStringTensorElementLength, GetStringTensorElement, FillStringTensorElement;
  OrtStatus* (*AddSessionConfigEntry)(OrtSessionOptions*, const char* key, const char* value);
  Unused CreateAllocator, ReleaseAllocator, RunWithBinding, CreateIoBinding, ReleaseIoBinding, BindInput, BindOutput, BindOutputToDevice, GetBoundOutputNames, GetBoundOutputValues, ClearBoundInputs, ClearBoundOutputs, TensorAt;
  OrtStatus* (*CreateAndRegisterAllocator)(OrtEnv*, const OrtMemoryInfo*, const OrtArenaCfg*);
  Unused SetLanguageProjection, SessionGetProfilingStartTimeNs, SetGlobalIntraOpNumThreads, SetGlobalInterOpNumThreads, SetGlobalSpinControl, AddInitializer, CreateEnvWithCustomLoggerAndGlobalThreadPools, SessionOptionsAppendExecutionProvider_CUDA, SessionOptionsAppendExecutionProvider_ROCM, SessionOptionsAppendExecutionProvider_OpenVINO, SetGlobalDenormalAsZero;
  OrtStatus* (*CreateArenaCfg)(size_t most_memory, int extend_strategy, int initial_bytes, int most_dead_bytes, OrtArenaCfg** out);
  void (*ReleaseArenaCfg)(OrtArenaCfg*);
};
// clang-format on

// The result of OrtGetApiBase().
struct OrtApiBase {
  const OrtApi* (*GetApi)(uint32_t version);  // Null if the library is too old.
  const char* (*GetVersionString)();
};

// Checks that no entry is missing, using the ends of the version 1 and 6 tables
// that onnxruntime_c_api.cc asserts.
static_assert(offsetof(OrtApi, ReleaseCustomOpDomain) / sizeof(void*) == 101);
static_assert(offsetof(OrtApi, ReleaseArenaCfg) / sizeof(void*) == 157);

}  // namespace parley

#endif  // PARLEY_MODULES_ONNX_MODEL_ONNXRUNTIME_API_H_
