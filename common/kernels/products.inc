// The kernels of matrix products: part of kernels_impl.inc, which see.

namespace parley {
namespace {

// c += alpha·op(a)·op(b), as Kernels::gemm has them.
template <typename T>
struct Product {
  bool trans_a, trans_b;
  int64_t m, n, k;
  T alpha;
  const T *a, *b;
  T* c;
};

}  // namespace
}  // namespace parley

#if defined(__AVX2__)
#include "common/kernels/unpacked_products.inc"
#endif

namespace parley {
namespace {

template <typename T>
void Rescale(int64_t n, T beta, T* x) {
  if (beta == 0) {
    for (int64_t i = 0; i < n; ++i) x[i] = 0;
  } else if (beta != 1) {
    Scale(n, beta, x);
  }
}

// Straight to Eigen's inner loop: what lies before it chooses another order of
// summation by shape and alignment.
template <int kOrder, typename T>
void GemvLoop(int64_t rows, int64_t cols, int64_t stride, T alpha, const T* a,
              const T* x, T* y) {
  using Eigen::Index;
  using Lhs = Eigen::internal::const_blas_data_mapper<T, Index, kOrder>;
  using Rhs =
      Eigen::internal::const_blas_data_mapper<T, Index, Eigen::ColMajor>;
  Eigen::internal::general_matrix_vector_product<
      Index, T, Lhs, kOrder, false, T, Rhs, false>::run(rows, cols,
                                                        Lhs(a, stride),
                                                        Rhs(x, 1), y, 1, alpha);
}

template <typename T>
void Gemv(bool trans, int64_t rows, int64_t cols, T alpha, const T* a,
          const T* x, T beta, T* y) {
  Rescale(trans ? cols : rows, beta, y);
  if (trans) {  // the transpose is cols×rows in column-major order
    GemvLoop<Eigen::ColMajor>(cols, rows, cols, alpha, a, x, y);
  } else {
    GemvLoop<Eigen::RowMajor>(rows, cols, cols, alpha, a, x, y);
  }
}

template <typename T>
void SmallGemm(bool trans_a, bool trans_b, int64_t m, int64_t n, int64_t k,
               T alpha, const T* a, const T* b, T* c) {
  for (int64_t i = 0; i < m; ++i) {
    for (int64_t j = 0; j < n; ++j) {
      T sum = 0;
      for (int64_t p = 0; p < k; ++p) {
        sum = Fma(a[trans_a ? p * m + i : i * k + p],
                  b[trans_b ? j * k + p : p * n + j], sum);
      }
      c[i * n + j] = Fma(alpha, sum, c[i * n + j]);
    }
  }
}

template <typename T>
using Blocking =
    Eigen::internal::gemm_blocking_space<Eigen::RowMajor, T, T, Eigen::Dynamic,
                                         Eigen::Dynamic, Eigen::Dynamic>;

template <bool kTransA, bool kTransB, typename T>
void EigenLoop(const Product<T>& p, int64_t column, Blocking<T>& blocking) {
  Eigen::internal::general_matrix_matrix_product<
      Eigen::Index, T, kTransA ? Eigen::ColMajor : Eigen::RowMajor, false, T,
      kTransB ? Eigen::ColMajor : Eigen::RowMajor, false, Eigen::RowMajor,
      1>::run(p.m, p.n - column, p.k, p.a, kTransA ? p.m : p.k,
              p.b + column * (kTransB ? p.k : 1), kTransB ? p.k : p.n,
              p.c + column, 1, p.n, p.alpha, blocking);
}

// Does the first columns where that is faster than Eigen, and returns how many.
// What is in a `fresh` c counts as 0.
template <typename T>
int64_t Shortcut(const Product<T>&, const Blocking<T>&, bool /*fresh*/) {
  return 0;
}
#if defined(__AVX2__)
int64_t Shortcut(const Product<float>& p, const Blocking<float>& blocking,
                 bool fresh) {
  // Else Eigen's blocks end within its panels.
  if (blocking.mc() < p.n && blocking.mc() % (3 * kFloats) != 0) return 0;
  if (blocking.kc() > kMostDepth) return 0;
  if (SuitsTallProduct(p)) {
    TallProduct(p, blocking.kc(), fresh);
    return p.n;
  }
  if (!SuitsSparseProduct(p)) return 0;
  SparseProduct(p, blocking.kc(), fresh);
  return PanelColumns(p.n);
}
#endif

template <typename T, bool kShortcuts = true>
void Gemm(bool trans_a, bool trans_b, int64_t m, int64_t n, int64_t k, T alpha,
          const T* a, const T* b, T beta, T* c) {
  // One row or column is gemv's; the smallest sizes go through plain loops,
  // because Eigen's loops for them depend on alignment.
  if (n == 1) {
    Gemv(trans_a, trans_a ? k : m, trans_a ? m : k, alpha, a, b, beta, c);
    return;
  }
  if (m == 1) {
    Gemv(!trans_b, trans_b ? n : k, trans_b ? k : n, alpha, b, a, beta, c);
    return;
  }
  if (m <= 0 || n <= 0) return;
  if (k <= 0 || m + n + k < 20) {
    Rescale(m * n, beta, c);
    if (k > 0) SmallGemm(trans_a, trans_b, m, n, k, alpha, a, b, c);
    return;
  }
  const Product<T> p = {trans_a, trans_b, m, n, k, alpha, a, b, c};
  Blocking<T> blocking(m, n, k, /*num_threads=*/1, /*l3_blocking=*/true);
  const bool fresh = beta == 0;
  if (!fresh) Rescale(m * n, beta, c);
  const int64_t done = kShortcuts ? Shortcut(p, blocking, fresh) : 0;
  if (done == n) return;
  if (fresh && done == 0) {
    Rescale(m * n, beta, c);
  } else if (fresh) {
    for (int64_t i = 0; i < m; ++i) Rescale(n - done, beta, c + i * n + done);
  }
  if (trans_a && trans_b) {
    EigenLoop<true, true>(p, done, blocking);
  } else if (trans_a) {
    EigenLoop<true, false>(p, done, blocking);
  } else if (trans_b) {
    EigenLoop<false, true>(p, done, blocking);
  } else {
    EigenLoop<false, false>(p, done, blocking);
  }
}

// Eigen cuts products into blocks by the size of the caches, which changes
// the order of summation: one size for all machines.
void Prepare() { Eigen::setCpuCacheSizes(32 << 10, 512 << 10, 4 << 20); }

}  // namespace
}  // namespace parley
