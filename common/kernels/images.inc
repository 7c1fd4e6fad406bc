// The kernels of convolutions: part of kernels_impl.inc, which see. A number of
// channels lies at each pixel, so that they go through side by side.

namespace parley {
namespace {

// ---------------------------------------------------------------- windows

template <int64_t kPiece, typename T>
PARLEY_INLINE void CopyPiece(const T* from, T* to) {
  if constexpr (kPiece < kLanes<T>) {
    __builtin_memcpy(to, from, kPiece * sizeof(T));
  } else {  // which GCC would copy 16 bytes at a time
    for (int64_t i = 0; i < kPiece; i += kLanes<T>) {
      Eigen::internal::pstoreu(to + i, Load(from + i));
    }
  }
}

// A window is `kernel` runs of an image's line. They are copied in pieces of
// fixed size, of which the last may reach into the next run: that one is
// written after it.
template <int64_t kPiece, typename T>
PARLEY_INLINE void CopyPatches(PatchShape s, const T* __restrict image,
                               T* __restrict out) {
  const int64_t run = s.kernel * s.channels;
  const int64_t line = s.width * s.channels;
  for (int64_t y = 0; y < s.rows; ++y) {
    for (int64_t x = 0; x < s.cols; ++x) {
      const T* window = image + y * line + x * s.channels;
      for (int64_t i = 0; i < s.kernel; ++i, window += line, out += run) {
        for (int64_t e = 0; e < run; e += kPiece) {
          CopyPiece<kPiece>(window + e, out + e);
        }
      }
    }
  }
}

template <typename T>
void Patches(const PatchShape& s, const T* image, T* out) {
  // The commonest shapes as constants: loops of so few turns cost more than
  // what they do.
  if (s.kernel == 3 && s.channels == 1) {
    CopyPatches<4>({s.width, 1, 3, s.rows, s.cols}, image, out);
  } else if (s.kernel == 3) {
    CopyPatches<kPatchSlack>({s.width, s.channels, 3, s.rows, s.cols}, image,
                             out);
  } else if (s.kernel * s.channels <= 4) {
    CopyPatches<4>(s, image, out);
  } else {
    CopyPatches<kPatchSlack>(s, image, out);
  }
}

template <typename T>
void AddPatches(const PatchShape& s, const T* __restrict patches,
                T* __restrict image) {
  const int64_t run = s.kernel * s.channels;
  const int64_t line = s.width * s.channels;
  for (int64_t y = 0; y < s.rows; ++y) {
    for (int64_t x = 0; x < s.cols; ++x) {
      T* window = image + y * line + x * s.channels;
      for (int64_t i = 0; i < s.kernel; ++i, window += line, patches += run) {
        for (int64_t e = 0; e < run; ++e) window[e] += patches[e];
      }
    }
  }
}

// ---------------------------------------------------------------- pooling

namespace packet = Eigen::internal;

// Calls f(P(), pooled, dense, square, c) for every square and its channels from
// c: P is a packet of them, or T for each of the last ones. `pooled` is where
// the square's result lies with lines s.line apart, `dense` where without gaps,
// and `square` where its upper left corner is in what is pooled.
template <typename T, typename F>
PARLEY_INLINE void ForSquares(const PoolShape& s, F f) {
  constexpr int64_t w = kLanes<T>;
  int64_t dense = 0;
  for (int64_t y = 0; y < s.rows; ++y) {
    for (int64_t x = 0; x < s.cols; ++x, dense += s.channels) {
      const int64_t pooled = y * s.line + x * s.channels;
      const int64_t square = (y * s.cols * s.pool + x) * s.pool * s.channels;
      int64_t c = 0;
      for (; c + w <= s.channels; c += w) {
        f(Packet<T>(), pooled + c, dense + c, square + c, c);
      }
      for (; c < s.channels; ++c) {
        f(T(), pooled + c, dense + c, square + c, c);
      }
    }
  }
}

// Calls f(i, at) for the numbers of a square: i counts them, and `at` is where
// they lie.
template <typename F>
PARLEY_INLINE void ForSquare(const PoolShape& s, int64_t square, F f) {
  const int64_t line = s.cols * s.pool * s.channels;
  for (int64_t y = 0, i = 0; y < s.pool; ++y) {
    for (int64_t x = 0; x < s.pool; ++x, ++i) {
      f(i, square + y * line + x * s.channels);
    }
  }
}

// A NaN stays one, as in Relu.
template <typename T>
PARLEY_INLINE void MaxPool(const PoolShape& s, const T* __restrict in,
                           const T* __restrict bias, T* __restrict out,
                           T* __restrict where) {
  ForSquares<T>(
      s, [&](auto lanes, int64_t pooled, int64_t dense, int64_t square,
             int64_t c) __attribute__((always_inline)) {
        using P = decltype(lanes);
        P best = packet::ploadu<P>(in + square);
        P at = packet::pset1<P>(T{0});
        ForSquare(
            s,
            square, [&](int64_t i, int64_t j) __attribute__((always_inline)) {
              const P x = packet::ploadu<P>(in + j);
              const P take = packet::por(packet::pcmp_lt(best, x),
                                         packet::pcmp_lt_or_nan(x, x));
              best = packet::pselect(take, x, best);
              at = packet::pselect(take, packet::pset1<P>(static_cast<T>(i)),
                                   at);
            });
        best = packet::padd(best, packet::ploadu<P>(bias + c));
        const P zero = packet::pset1<P>(T{0});
        best = packet::pselect(packet::pcmp_lt(best, zero), zero, best);
        packet::pstoreu(out + pooled, best);
        packet::pstoreu(where + dense, at);
      });
}

template <typename T>
PARLEY_INLINE void MaxPoolBackward(const PoolShape& s,
                                   const T* __restrict output,
                                   const T* __restrict where,
                                   const T* __restrict gradient,
                                   T* __restrict bias_gradient,
                                   T* __restrict in_gradient) {
  ForSquares<T>(
      s, [&](auto lanes, int64_t pooled, int64_t dense, int64_t square,
             int64_t c) __attribute__((always_inline)) {
        using P = decltype(lanes);
        const P zero = packet::pset1<P>(T{0});
        const P on = packet::pcmp_lt(zero, packet::ploadu<P>(output + pooled));
        const P g =
            packet::pselect(on, packet::ploadu<P>(gradient + pooled), zero);
        const P at = packet::ploadu<P>(where + dense);
        packet::pstoreu(bias_gradient + c,
                        packet::padd(packet::ploadu<P>(bias_gradient + c), g));
        ForSquare(
            s,
            square, [&](int64_t i, int64_t j) __attribute__((always_inline)) {
              const P here =
                  packet::pcmp_eq(at, packet::pset1<P>(static_cast<T>(i)));
              packet::pstoreu(in_gradient + j, packet::pselect(here, g, zero));
            });
      });
}

// Calls a kernel with the commonest pooling, 2×2, as a constant.
template <auto kKernel, typename... Arrays>
void Pooling(const PoolShape& s, Arrays... arrays) {
  if (s.pool == 2) {
    kKernel({s.rows, s.cols, s.channels, 2, s.line}, arrays...);
  } else {
    kKernel(s, arrays...);
  }
}

template <typename T>
void MaxPoolAlong(const PoolShape& s, const T* __restrict output,
                  const T* __restrict where, const T* __restrict in_along,
                  const T* __restrict bias_along, T* __restrict along) {
  ForSquares<T>(
      s, [&](auto lanes, int64_t pooled, int64_t dense, int64_t square,
             int64_t c) __attribute__((always_inline)) {
        using P = decltype(lanes);
        const P zero = packet::pset1<P>(T{0});
        const P at = packet::ploadu<P>(where + dense);
        P sum = packet::ploadu<P>(bias_along + c);
        ForSquare(
            s,
            square, [&](int64_t i, int64_t j) __attribute__((always_inline)) {
              const P here =
                  packet::pcmp_eq(at, packet::pset1<P>(static_cast<T>(i)));
              sum = packet::padd(
                  sum,
                  packet::pselect(here, packet::ploadu<P>(in_along + j), zero));
            });
        const P on = packet::pcmp_lt(zero, packet::ploadu<P>(output + pooled));
        packet::pstoreu(along + pooled, packet::pselect(on, sum, zero));
      });
}

}  // namespace
}  // namespace parley
