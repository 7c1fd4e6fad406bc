#include "common/privacy/discrete_gaussian.h"

#include <openssl/bn.h>

#include <algorithm>
#include <bit>
#include <map>
#include <memory>

#include "common/base/log.h"

namespace parley {
namespace {

using Uint128 = unsigned __int128;

// The tail starts at this many deviations.
constexpr uint64_t kTailStart = 4;

// A natural number of any size.
class Natural {
 public:
  explicit Natural(uint64_t value) : number_(BN_new(), BN_clear_free) {
    static_assert(sizeof(BN_ULONG) == sizeof value);
    PARLEY_CHECK(number_ != nullptr && BN_set_word(get(), value) == 1);
  }

  void Add(uint64_t n) { PARLEY_CHECK(BN_add_word(get(), n) == 1); }
  void Add(const Natural& n) { PARLEY_CHECK(BN_add(get(), get(), n.get())); }
  void Multiply(uint64_t n) { PARLEY_CHECK(BN_mul_word(get(), n) == 1); }
  void DivideRoundingDown(uint64_t n) {
    PARLEY_CHECK(BN_div_word(get(), n) < n);
  }
  void ShiftLeft(int bits) { PARLEY_CHECK(BN_lshift(get(), get(), bits) == 1); }
  bool IsAtMostOne() const { return BN_num_bits(get()) <= 1; }

  // Returns the sign of this * factor - other.
  int CompareProduct(const Natural& factor, const Natural& other) const {
    const std::unique_ptr<BN_CTX, void (*)(BN_CTX*)> scratch(BN_CTX_new(),
                                                             BN_CTX_free);
    const Natural product(0);
    PARLEY_CHECK(scratch != nullptr &&
                 BN_mul(product.get(), get(), factor.get(), scratch.get()));
    return BN_cmp(product.get(), other.get());
  }

 private:
  BIGNUM* get() const { return number_.get(); }

  std::unique_ptr<BIGNUM, void (*)(BIGNUM*)> number_;
};

// Returns a lower or upper bound on 2^bits * exp(x^2 / (2 deviation^2)), from
// the power series with every term rounded in that direction.
Natural BoundOnExp(uint64_t x, uint64_t deviation, int bits, bool upper) {
  Natural term(1);
  term.ShiftLeft(bits);
  Natural sum(0);
  for (uint64_t k = 1; !term.IsAtMostOne(); ++k) {
    sum.Add(term);
    term.Multiply(x);
    term.Multiply(x);
    term.DivideRoundingDown(deviation);
    term.DivideRoundingDown(deviation);
    term.DivideRoundingDown(2 * k);
    if (upper) term.Add(1);
  }
  // Once a term is this small, each is at most half of the one before it.
  if (upper) sum.Add(2);
  return sum;
}

// Returns an x of at most `end` at which `holds` is true unless x is `end`, and
// before which it is false at x - 1 unless x is 0.
template <typename Predicate>
uint64_t FirstColumn(uint64_t end, const Predicate& holds) {
  uint64_t begin = 0;
  while (begin < end) {
    const uint64_t middle = begin + (end - begin) / 2;
    if (holds(middle)) {
      end = middle;
    } else {
      begin = middle + 1;
    }
  }
  return end;
}

}  // namespace

GaussianGraph::Bounds GaussianGraph::At(uint64_t x) const {
  // Numbers have 63 binary places. Beyond 8 deviations, the exponential is
  // below 2^-46. Otherwise it is exp(-u)^4096 with u < 2^-7. Six terms of the
  // series give exp(-u) within 2^-51, and each squaring at most doubles that.
  constexpr uint64_t kOne = uint64_t{1} << 63;
  constexpr uint64_t kError = kOne >> 38;
  const auto times = [](uint64_t a, uint64_t b) {
    return static_cast<uint64_t>(Uint128{a} * b >> 63);
  };
  uint64_t value = 0;
  if (x < 8 * deviation) {
    const auto eighth = static_cast<uint64_t>((Uint128{x} << 60) / deviation);
    const uint64_t u = times(eighth, eighth) >> 7;
    value = kOne - times(u / 4, kOne - u / 5);
    value = kOne - times(u / 2, kOne - times(u / 3, value));
    value = kOne - times(u, value);
    for (int i = 0; i < 12; ++i) value = times(value, value);
  }
  const auto scaled = [&](uint64_t fraction) {
    return static_cast<uint64_t>(std::min<Uint128>(
        Uint128{fraction} * height >> (63 - doublings), kOne));
  };
  return {.lower = scaled(value - std::min(value, kError)),
          .upper = scaled(value + kError) + 1};
}

bool GaussianGraph::IsAbove(uint64_t x, uint64_t y, KeyStream& random) const {
  // The point's height is between `point` and `point` + 1, in units of 2^-bits.
  Natural point(y);
  for (int bits = 64;; bits += 64) {
    uint64_t digits = 0;
    random.Fill(&digits, sizeof digits);
    point.ShiftLeft(64);
    point.Add(digits);
    Natural peak(height);
    peak.ShiftLeft(doublings + 2 * bits);
    if (point.CompareProduct(BoundOnExp(x, deviation, bits, false), peak) >=
        0) {
      return false;
    }
    Natural top(1);
    top.Add(point);
    if (top.CompareProduct(BoundOnExp(x, deviation, bits, true), peak) <= 0) {
      return true;
    }
  }
}

DiscreteGaussian::DiscreteGaussian(int64_t deviation, KeyStream& random,
                                   Method method)
    : table_(TableFor(deviation)), random_(random), method_(method) {
  if (method == Method::kUnlimitedPrecisionOnly) {
    for (Layer& layer : table_.layers) layer.cells_below = 0;
  }
}

std::optional<DiscreteGaussian::Table> DiscreteGaussian::Cover(
    const GaussianGraph& graph) {
  Table table = {.graph = graph, .layers = {}};
  // The tail is a row of blocks, each half as high as the one before it. A
  // block is over half a deviation wide, so the graph falls faster than that.
  uint64_t columns = kTailStart * graph.deviation;
  table.layers[0].rows = kCells / std::bit_floor(graph.deviation);
  PARLEY_CHECK(graph.At(columns).upper <= table.layers[0].rows / 2);

  uint64_t top = 0;
  for (size_t i = 1; i < kLayers; ++i) {
    // From `columns` on, the graph is in the tail or below this layer.
    Layer& layer = table.layers[i];
    layer.bottom = top;
    layer.rows = kCells / std::max<uint64_t>(columns, 1);
    top += layer.rows;
    layer.cells_below = layer.rows * FirstColumn(columns, [&](uint64_t x) {
                          return graph.At(x).lower < top;
                        });
    columns = FirstColumn(columns,
                          [&](uint64_t x) { return graph.At(x).upper <= top; });
  }
  if (top < graph.height) return std::nullopt;
  return table;
}

const DiscreteGaussian::Table& DiscreteGaussian::TableFor(uint64_t deviation) {
  PARLEY_CHECK(deviation >= 1 && deviation <= uint64_t{kMaxDeviation});
  thread_local std::map<uint64_t, Table> tables;
  if (const auto known = tables.find(deviation); known != tables.end()) {
    return known->second;
  }
  if (tables.size() >= 16) tables.clear();
  // The area under the graph is about height * (1.2533 deviation + 0.5), and
  // all layers together have the area 2^63.
  GaussianGraph graph = {.deviation = deviation,
                         .height = static_cast<uint64_t>(
                             (Uint128{100} << 63) / (128 * deviation + 51))};
  std::optional<Table> table;
  while (!(table = Cover(graph))) graph.height -= graph.height / 128;
  return tables[deviation] = *table;
}

int64_t DiscreteGaussian::ColumnIfBelow(size_t layer, uint64_t cell) {
  GaussianGraph graph = table_.graph;
  const uint64_t rows = table_.layers[layer].rows;
  const uint64_t y = table_.layers[layer].bottom + cell % rows;
  uint64_t x = cell / rows;
  if (layer == 0) {
    // Block b has the probability 2^-(b + 1). To halve its height is the same
    // as to double the graph's.
    x += kTailStart * graph.deviation;
    for (graph.doublings = 1; NextWord() % 2 == 1; ++graph.doublings) {
      x += kCells / rows;
    }
  } else if (x >= kTailStart * graph.deviation) {
    return -1;  // The few cells that fill no column must not overlap the tail.
  }
  if (method_ == Method::kFast && graph.doublings < 32) {
    const GaussianGraph::Bounds bounds = graph.At(x);
    if (y < bounds.lower) return static_cast<int64_t>(x);
    if (y >= bounds.upper) return -1;
  }
  return graph.IsAbove(x, y, random_) ? static_cast<int64_t>(x) : -1;
}

}  // namespace parley
