#include "common/features/fragments.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

constexpr int kMaxFragments = 1024;

// Returns the first dimension that is longer than 1, or the shape's end.
template <typename Shape>
auto RowDimension(Shape& shape) {
  return std::ranges::find_if(shape, [](int64_t extent) { return extent > 1; });
}

int64_t RowLength(const TensorSpec& tensor) {
  const auto rows = RowDimension(tensor.shape);
  return rows == tensor.shape.end() ? 1 : tensor.elements() / *rows;
}

}  // namespace

std::vector<ElementRange> Fragment::Restrict(
    absl::Span<const ElementRange> ranges) const {
  std::vector<ElementRange> parts;
  for (const ElementRange& range : ranges) {
    const int64_t from = std::max(range.begin, begin);
    const int64_t to = std::min(range.end, end);
    if (from < to) parts.push_back({from - begin, to - begin});
  }
  return parts;
}

SumLayout Fragment::Restrict(const SumLayout& layout) const {
  SumLayout part = {layout.dtype, end - begin, layout.groups, {}};
  for (const SumLayout::Range& range : layout.ranges) {
    const ElementRange whole[] = {{range.begin, range.end}};
    for (const ElementRange& within : Restrict(whole)) {
      part.ranges.push_back({within.begin, within.end, range.group});
    }
  }
  return part;
}

std::vector<Fragment> FragmentsOf(const v1::RunConfig& config,
                                  const ParameterSpec& spec) {
  const ParameterSpec whole = TravellingSpec(spec);
  // A client does not validate the run that its coordinator sends.
  const int count = config.has_gossip() ? 1
                                        : std::clamp(config.loop().fragments(),
                                                     1, kMaxFragments);
  std::vector<Fragment> fragments;
  size_t next = 0;  // The first tensor that is not used up.
  int64_t at = 0;
  for (int index = 0; index < count; ++index) {
    const int64_t begin = at;
    const int64_t limit = whole.elements() * (index + 1) / count;
    std::vector<TensorSpec> tensors;
    for (; next < whole.tensors().size(); ++next) {
      TensorSpec tensor = whole.tensors()[next];
      const int64_t end = whole.offset(next) + tensor.elements();
      if (at > whole.offset(next) || end > limit) {
        const int64_t rows = (std::min(end, limit) - at) / RowLength(tensor);
        if (rows == 0) break;
        *RowDimension(tensor.shape) = rows;
      }
      at += tensor.elements();
      tensors.push_back(std::move(tensor));
      if (at < end) break;
    }
    fragments.push_back(
        {begin, at, *ParameterSpec::Create(whole.dtype(), std::move(tensors)),
         absl::StrCat("fragment.", index)});
  }
  return fragments;
}

int64_t LargestFragment(absl::Span<const Fragment> fragments) {
  int64_t largest = 0;
  for (const Fragment& fragment : fragments) {
    largest = std::max(largest, fragment.spec.elements());
  }
  return largest;
}

}  // namespace parley
