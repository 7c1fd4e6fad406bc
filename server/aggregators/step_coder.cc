#include "server/aggregators/step_coder.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/scratch_file.h"

namespace parley {
namespace {

constexpr char kResidualSection[] = "compress.residual";

}  // namespace

StepCoder::StepCoder(Codec codec, size_t fragment,
                     const std::string& scratch_folder)
    : codec_(std::move(codec)),
      section_(fragment == 0 ? kResidualSection
                             : absl::StrCat(kResidualSection, ".", fragment)),
      residual_(ScratchVector(scratch_folder, codec_.spec().dtype(),
                              codec_.spec().elements())) {}

void StepCoder::BeforeStep(const ParameterVector& model) {
  previous_ = model.Clone();
}

template <typename T>
void StepCoder::SubtractPrevious(ParameterVector& model) const {
  const ParameterSpec& spec = codec_.spec();
  T* const after = model.As<T>().data();
  const T* const before = previous_.As<T>().data();
  for (size_t t = 0; t < spec.tensors().size(); ++t) {
    if (spec.tensors()[t].merge == MergeRule::kCopy) continue;
    const int64_t end = spec.offset(t) + spec.tensors()[t].elements();
    for (int64_t i = spec.offset(t); i < end; ++i) after[i] -= before[i];
  }
}

absl::StatusOr<std::string> StepCoder::AfterStep(ParameterVector& model) {
  if (model.dtype() == DType::kFloat32) {
    SubtractPrevious<float>(model);
  } else {
    SubtractPrevious<double>(model);
  }
  absl::StatusOr<std::string> coded =
      codec_.EncodeWithFeedback(model, &residual_);
  std::copy_n(previous_.data(), previous_.bytes(), model.data());
  previous_ = {};
  if (!coded.ok()) return coded;
  PARLEY_RETURN_IF_ERROR(codec_.Apply(*coded, &model));
  return coded;
}

void StepCoder::Save(std::vector<CheckpointSection>& sections) const {
  sections.push_back({section_, &residual_});
}

absl::Status StepCoder::Restore(const CheckpointReader& checkpoint) {
  return checkpoint.Read(section_, residual_);
}

}  // namespace parley
