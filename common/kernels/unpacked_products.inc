// Two kinds of matrix product that networks are full of, and for which Eigen
// does more than it must: part of products.inc, which see. Both add each
// element's terms in the order of Eigen 3.4, so that no model depends on which
// code multiplied. That order is, within a block of the depth:
//
// - columns in panels of three packets, or in a last one of two: term by term;
// - columns in a single packet that is left, of rows in a whole group of four:
//   even and odd terms apart up to a multiple of eight, then term by term.

namespace parley {
namespace {

constexpr int64_t kFloats = kLanes<float>;
constexpr int64_t kMostDepth = 320;  // of a block
using Floats = Packet<float>;

constexpr int64_t Least(int64_t a, int64_t b) { return a < b ? a : b; }

// The first so many of n columns are summed term by term.
constexpr int64_t PanelColumns(int64_t n) {
  const int64_t rest = n % (3 * kFloats);
  return n - rest % (2 * kFloats);
}

// c += alpha·sum, where a `fresh` c counts as 0.
PARLEY_INLINE void AddSum(Floats sum, float alpha, bool fresh, float* c) {
  packet::pstoreu(c, packet::pmadd(sum, packet::pset1<Floats>(alpha),
                                   fresh ? packet::pzero(sum) : Load(c)));
}

// ------------------------------------------------- a left factor with zeros

// Some rows of the left factor, and which of their numbers are not 0. Behind
// ReLU and pooling most of a gradient is.
struct SparseRows {
  static constexpr int64_t kMostRows = 256;

  const float* a;  // number p of row i is a[i·row_step + p·step]
  int64_t row_step, step;
  int64_t rows, depth;
  uint64_t terms[kMostDepth / 64][kMostRows];  // a bit for each number
};

// Of up to 64 numbers side by side.
PARLEY_INLINE uint64_t NonZeros(const float* x, int64_t n) {
  uint64_t bits = 0;
  int64_t p = 0;
  for (; p + 8 <= n; p += 8) {
    const uint64_t eight = _mm256_movemask_ps(_mm256_cmp_ps(
        _mm256_loadu_ps(x + p), _mm256_setzero_ps(), _CMP_NEQ_UQ));
    bits |= eight << p;
  }
  for (; p < n; ++p) bits |= uint64_t{x[p] != 0} << p;
  return bits;
}

void FindTerms(SparseRows* s) {
  const int64_t rows = s->rows;
  for (int64_t at = 0; at < s->depth; at += 64) {
    const int64_t n = Least(64, s->depth - at);
    uint64_t* const terms = s->terms[at / 64];
    const float* x = s->a + at * s->step;
    if (s->step == 1) {
      for (int64_t i = 0; i < rows; ++i)
        terms[i] = NonZeros(x + i * s->row_step, n);
      continue;
    }
    for (int64_t i = 0; i < rows; ++i) terms[i] = 0;
    for (int64_t p = 0; p < n; ++p, x += s->step) {
      const uint64_t bit = uint64_t{1} << p;
      for (int64_t i = 0; i < rows; ++i) terms[i] |= x[i] != 0 ? bit : 0;
    }
  }
}

// Of `columns` columns, by panels of so many packets and then narrower ones.
template <int kPackets>
void AddSparsePanels(const SparseRows& s, int64_t columns, int64_t n,
                     float alpha, const float* b, bool fresh, float* c) {
  constexpr int64_t kWidth = kPackets * kFloats;
  for (; columns >= kWidth; columns -= kWidth, b += kWidth, c += kWidth) {
    for (int64_t i = 0; i < s.rows; ++i) {
      Floats sums[kPackets];
      for (Floats& sum : sums) sum = packet::pset1<Floats>(0);
      for (int64_t at = 0; at < s.depth; at += 64) {
        for (uint64_t left = s.terms[at / 64][i]; left != 0; left &= left - 1) {
          const int64_t p = at + __builtin_ctzll(left);
          const Floats factor =
              packet::pset1<Floats>(s.a[i * s.row_step + p * s.step]);
          const float* const row = b + p * n;
#pragma GCC unroll 12
          for (int j = 0; j < kPackets; ++j) {
            sums[j] = packet::pmadd(factor, Load(row + j * kFloats), sums[j]);
          }
        }
      }
#pragma GCC unroll 12
      for (int j = 0; j < kPackets; ++j) {
        AddSum(sums[j], alpha, fresh, c + i * n + j * kFloats);
      }
    }
  }
  if constexpr (kPackets > 2) {
    constexpr int kNext = kPackets > 3 ? kPackets / 2 : 2;
    AddSparsePanels<kNext>(s, columns, n, alpha, b, fresh, c);
  }
}

// A term costs a load for each multiplication, which the first-level cache
// keeps up with; and finding the terms pays for rows that are long.
bool SuitsSparseProduct(const Product<float>& p) {
  if (p.trans_b || p.n < 12 * kFloats) return false;
  if (p.k <= 16) return true;
  const int64_t sample = Least(p.m * p.k, 1024);
  int32_t terms = 0;
  for (int64_t i = 0; i < sample; ++i) terms += p.a[i] != 0;
  return p.k <= 32 ? terms * 4 < sample * 3 : terms * 3 < sample;
}

// Of the PanelColumns, by blocks of so much depth.
void SparseProduct(const Product<float>& p, int64_t block, bool fresh) {
  SparseRows s;
  s.row_step = p.trans_a ? 1 : p.k;
  s.step = p.trans_a ? p.m : 1;
  for (int64_t at = 0; at < p.k; at += block) {
    for (int64_t i = 0; i < p.m; i += SparseRows::kMostRows) {
      s.a = p.a + i * s.row_step + at * s.step;
      s.rows = Least(SparseRows::kMostRows, p.m - i);
      s.depth = Least(block, p.k - at);
      FindTerms(&s);
      AddSparsePanels<12>(s, PanelColumns(p.n), p.n, p.alpha, p.b + at * p.n,
                          fresh && at == 0, p.c + i * p.n);
    }
  }
}

// ------------------------------------------- many rows times a few weights

// Of kRows rows of `a`, which is read where it lies, and a panel that is
// depth × kPackets.
template <int kRows, int kPackets>
PARLEY_INLINE void AddTile(const Product<float>& p, int64_t depth,
                           const float* a, const Floats* panel, bool fresh,
                           float* c) {
  using Sums = Floats[kRows][kPackets];
  const int64_t k = p.k, n = p.n;
  const float alpha = p.alpha;
  const auto add = [&](int64_t t, Sums & to) __attribute__((always_inline)) {
#pragma GCC unroll 4
    for (int i = 0; i < kRows; ++i) {
      const Floats factor = packet::pset1<Floats>(a[i * k + t]);
#pragma GCC unroll 3
      for (int j = 0; j < kPackets; ++j) {
        to[i][j] = packet::pmadd(factor, panel[t * kPackets + j], to[i][j]);
      }
    }
  };
  Sums sums = {};
  int64_t t = 0;
  if constexpr (kPackets == 1 && kRows == 4) {
    Sums odd = {};
    for (; t < depth / 8 * 8; t += 2) {
      add(t, sums);
      add(t + 1, odd);
    }
#pragma GCC unroll 4
    for (int i = 0; i < kRows; ++i) sums[i][0] += odd[i][0];
  }
  for (; t < depth; ++t) add(t, sums);
#pragma GCC unroll 4
  for (int i = 0; i < kRows; ++i) {
#pragma GCC unroll 3
    for (int j = 0; j < kPackets; ++j) {
      AddSum(sums[i][j], alpha, fresh, c + i * n + j * kFloats);
    }
  }
}

// Eigen's packets have attributes that mean nothing to PacketBlock.
#pragma GCC diagnostic ignored "-Wignored-attributes"

// panel[t·step] = column t of kFloats rows of `b`, which are k long.
void TransposeRows(const float* b, int64_t k, int64_t depth, int64_t step,
                   Floats* panel) {
  int64_t t = 0;
  for (; t + kFloats <= depth; t += kFloats) {
    packet::PacketBlock<Floats, kFloats> square;
    for (int i = 0; i < kFloats; ++i) square.packet[i] = Load(b + i * k + t);
    packet::ptranspose(square);
    for (int i = 0; i < kFloats; ++i) panel[(t + i) * step] = square.packet[i];
  }
  for (; t < depth; ++t) {
    for (int i = 0; i < kFloats; ++i) panel[t * step][i] = b[i * k + t];
  }
}

// The columns from `column` on, by panels of so many packets and then narrower
// ones, and by blocks of so much depth.
template <int kPackets = 3>
void TallProduct(const Product<float>& p, int64_t block, bool fresh,
                 int64_t column = 0) {
  Floats panel[kMostDepth * kPackets];
  for (; column + kPackets * kFloats <= p.n; column += kPackets * kFloats) {
    for (int64_t at = 0; at < p.k; at += block) {
      const int64_t depth = Least(block, p.k - at);
      for (int j = 0; j < kPackets; ++j) {
        TransposeRows(p.b + (column + j * kFloats) * p.k + at, p.k, depth,
                      kPackets, panel + j);
      }
      const bool first = fresh && at == 0;
      const float* a = p.a + at;
      float* c = p.c + column;
      int64_t rows = p.m;
      for (; rows >= 4; rows -= 4, a += 4 * p.k, c += 4 * p.n) {
        AddTile<4, kPackets>(p, depth, a, panel, first, c);
      }
      for (; rows > 0; --rows, a += p.k, c += p.n) {
        AddTile<1, kPackets>(p, depth, a, panel, first, c);
      }
    }
  }
  if constexpr (kPackets > 1)
    TallProduct<kPackets - 1>(p, block, fresh, column);
}

// To rearrange the left factor first, as Eigen does, pays where it meets many
// panels and does not stay in the cache meanwhile.
bool SuitsTallProduct(const Product<float>& p) {
  return !p.trans_a && p.trans_b && p.n % kFloats == 0 &&
         (p.n <= 64 || p.m * p.k <= 1 << 16);
}

}  // namespace
}  // namespace parley
