#include "common/wire/codec.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/kernels/kernels.h"
#include "common/kernels/portable_kernels.h"
#include "common/wire/codec/encoder.h"
#include "common/wire/codec/tensors.h"
#include "common/wire/encoding.h"
#include "common/wire/failure.h"

namespace parley {
namespace {

// The tensors that have elements and travel.
struct CodedLayout {
  explicit CodedLayout(const ParameterSpec& spec) {
    for (size_t t = 0; t < spec.tensors().size(); ++t) {
      const TensorSpec& tensor = spec.tensors()[t];
      const int64_t n = tensor.elements();
      if (tensor.merge == MergeRule::kLocal || n == 0) continue;
      if (IsCodedExactly(tensor)) {
        exact.push_back({spec.offset(t), n, tensor.merge == MergeRule::kCopy});
        exact_elements += n;
      } else {
        lossy.push_back(codec::LossyTensor::Of(tensor, spec.offset(t)));
        lossy_elements += n;
      }
    }
    exact_bytes = exact_elements * SizeOf(spec.dtype());
  }

  struct Exact {
    int64_t offset;
    int64_t elements;
    bool replaces;
  };
  std::vector<Exact> exact;
  std::vector<codec::LossyTensor> lossy;
  int64_t exact_elements = 0;
  int64_t lossy_elements = 0;
  uint64_t exact_bytes = 0;
};

// Returns 4 / `ratio` bytes for each number, or more if they are very few.
uint64_t BytesAtRatio(int64_t elements, double ratio) {
  const auto plain = static_cast<uint64_t>(elements) * 4;
  return std::max(static_cast<uint64_t>(static_cast<double>(plain) / ratio),
                  std::min<uint64_t>(plain, 256));
}

template <typename T>
bool AllNumbersFinite(const T* x, int64_t n) {
  return AllFinite(NativeEncoding(DTypeOf<T>()),
                   reinterpret_cast<const char*>(x), n);
}

absl::Status NotCodable() {
  return WithCause(
      absl::InvalidArgumentError(
          "the model's change cannot be compressed, because it contains an "
          "infinite or NaN value or its norm exceeds 1e18; training has "
          "probably "
          "diverged, so try a smaller step size"),
      v1::Cause::DIVERGED);
}

template <typename T>
std::optional<codec::EncodedTensors> EncodeNumbers(const CodedLayout& layout,
                                                   uint64_t max_bytes,
                                                   T* values) {
  std::string exact;
  for (const CodedLayout::Exact& tensor : layout.exact) {
    T* const x = values + tensor.offset;
    if (!AllNumbersFinite(x, tensor.elements)) return std::nullopt;
    exact.append(reinterpret_cast<const char*>(x), tensor.elements * sizeof(T));
    std::fill_n(x, tensor.elements, T{0});
  }
  std::optional<codec::EncodedTensors> coded =
      codec::EncodeTensors<T>(layout.lossy, max_bytes - exact.size(), values);
  if (coded.has_value()) coded->bytes.insert(0, exact);
  return coded;
}

template <typename T>
double LossyDot(const CodedLayout& layout, const T* x, const T* y) {
  double sum = 0;
  for (const codec::LossyTensor& tensor : layout.lossy) {
    sum += PortableKernelsFor<T>().dot(tensor.elements(), x + tensor.offset,
                                       y + tensor.offset);
  }
  return sum;
}

// While an error e waits in the residual, training corrects it again, so the
// next update contains g·e for some g of at most 1. If the code leaves a
// fraction r of the norm and the residual is kept with a factor b, e grows by
// r·(b + g) in a round. With b = 0.5 no number is sent more than twice over, so
// less is never needed.
//
// The limits on that growth are empirical. The measured g is doubled, because
// the other direction's compression hides part of it. A factored matrix has the
// higher limit, because its residual lies mostly in directions of low
// curvature.
double Damping(double r, double g, bool factored) {
  const double limit = factored ? 1.2 : 0.8;
  return std::clamp(limit / r - std::clamp(2 * g, 0.0, 1.0), 0.5, 1.0);
}

template <typename T>
absl::StatusOr<std::string> EncodeAndDamp(const CodedLayout& layout,
                                          uint64_t max_bytes,
                                          absl::Span<const T> update, T* e) {
  const double waiting = LossyDot(layout, e, e);
  const double g =
      waiting > 0 ? LossyDot(layout, update.data(), e) / waiting : 0;
  PortableKernelsFor<T>().axpy(std::ssize(update), 1, update.data(), e);
  const double before = LossyDot(layout, e, e);
  std::optional<codec::EncodedTensors> coded =
      EncodeNumbers(layout, max_bytes, e);
  if (!coded.has_value()) return NotCodable();
  const double after = LossyDot(layout, e, e);
  for (size_t t = 0; t < layout.lossy.size() && after > 0; ++t) {
    const double b = Damping(std::sqrt(after / before), g, coded->ranks[t] > 0);
    if (b == 1) continue;
    KernelsFor<T>().scale(layout.lossy[t].elements(), static_cast<T>(b),
                          e + layout.lossy[t].offset);
  }
  return std::move(coded->bytes);
}

template <typename T>
absl::Status ApplyNumbers(const CodedLayout& layout, absl::string_view coded,
                          T* model) {
  codec::BitReader in(coded, 8 * layout.exact_bytes);
  if (!codec::AddProducts<T>(layout.lossy, &in, model) ||
      !codec::AddRemainders<T>(layout.lossy, 1, &in, model) || !in.AtEnd()) {
    return absl::InvalidArgumentError(
        "the compressed payload is malformed or incomplete");
  }
  bool finite = true;
  const char* next = coded.data();
  for (const CodedLayout::Exact& tensor : layout.exact) {
    T* const x = model + tensor.offset;
    for (int64_t i = 0; i < tensor.elements; ++i, next += sizeof(T)) {
      T number;
      std::memcpy(&number, next, sizeof(T));
      x[i] = tensor.replaces ? number : x[i] + number;
    }
    finite = finite && AllNumbersFinite(x, tensor.elements);
  }
  for (const codec::LossyTensor& tensor : layout.lossy) {
    finite =
        finite && AllNumbersFinite(model + tensor.offset, tensor.elements());
  }
  if (finite) return absl::OkStatus();
  return absl::InvalidArgumentError(
      "the compressed payload yields an infinite or NaN value");
}

}  // namespace

bool IsCodedExactly(const TensorSpec& tensor) {
  return tensor.merge == MergeRule::kCopy ||
         absl::EndsWith(tensor.name, "variance") ||
         absl::EndsWith(tensor.name, "_var") ||
         absl::EndsWith(tensor.name, ".var");
}

Codec::Codec(ParameterSpec spec, double ratio) : spec_(std::move(spec)) {
  PARLEY_CHECK(ratio >= 2);
  const CodedLayout layout(spec_);
  // Exact tensors take at most half of the other tensors' share.
  max_bytes_ = std::max(
      BytesAtRatio(layout.exact_elements + layout.lossy_elements, ratio),
      layout.exact_bytes + codec::SmallestBudget(layout.lossy.size()) +
          BytesAtRatio(layout.lossy_elements, ratio) / 2);
}

absl::StatusOr<std::string> Codec::Encode(ParameterVector* values) const {
  PARLEY_CHECK(values->elements() == spec_.elements());
  const CodedLayout layout(spec_);
  std::optional<codec::EncodedTensors> coded =
      spec_.dtype() == DType::kFloat32
          ? EncodeNumbers(layout, max_bytes_, values->As<float>().data())
          : EncodeNumbers(layout, max_bytes_, values->As<double>().data());
  if (!coded.has_value()) return NotCodable();
  return std::move(coded->bytes);
}

absl::StatusOr<std::string> Codec::EncodeWithFeedback(
    const ParameterVector& update, ParameterVector* residual) const {
  // A client's update has room for its LOCAL tensors at the end.
  PARLEY_CHECK(update.elements() >= spec_.elements() &&
               residual->elements() == spec_.elements());
  const CodedLayout layout(spec_);
  return spec_.dtype() == DType::kFloat32
             ? EncodeAndDamp(layout, max_bytes_,
                             update.As<float>().first(spec_.elements()),
                             residual->As<float>().data())
             : EncodeAndDamp(layout, max_bytes_,
                             update.As<double>().first(spec_.elements()),
                             residual->As<double>().data());
}

absl::Status Codec::Decode(absl::string_view coded,
                           ParameterVector* values) const {
  std::fill_n(values->data(), values->bytes(), '\0');
  return Apply(coded, values);
}

absl::Status Codec::Apply(absl::string_view coded,
                          ParameterVector* model) const {
  PARLEY_CHECK(model->elements() == spec_.elements());
  if (coded.size() > max_bytes_) {
    return absl::InvalidArgumentError(
        absl::StrCat("the compressed payload has ", coded.size(),
                     " bytes, but may have at most ", max_bytes_));
  }
  const CodedLayout layout(spec_);
  return spec_.dtype() == DType::kFloat32
             ? ApplyNumbers(layout, coded, model->As<float>().data())
             : ApplyNumbers(layout, coded, model->As<double>().data());
}

}  // namespace parley
