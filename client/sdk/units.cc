#include "client/sdk/units.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <numeric>
#include <utility>

#include "common/base/log.h"

namespace parley {

Units::Units(int64_t rows, absl::Span<const uint64_t> persons) : rows_(rows) {
  std::iota(rows_.begin(), rows_.end(), int64_t{0});
  if (!persons.empty()) {
    PARLEY_CHECK(std::ssize(persons) == rows);
    std::ranges::stable_sort(rows_, {},
                             [&](int64_t row) { return persons[row]; });
  }
  for (int64_t i = 0; i < rows; ++i) {
    if (persons.empty() || i == 0 ||
        persons[rows_[i]] != persons[rows_[i - 1]]) {
      begin_.push_back(i);
    }
  }
  begin_.push_back(rows);
}

absl::Span<const int64_t> Units::RowsOf(int64_t unit) const {
  return absl::MakeConstSpan(rows_).subspan(begin_[unit],
                                            begin_[unit + 1] - begin_[unit]);
}

std::vector<int64_t> Units::Sample(double rate, KeyStream& random) const {
  PARLEY_CHECK(rate >= 0);
  const bool all = rate >= 1;
  const uint64_t bound = all ? 0 : static_cast<uint64_t>(std::ldexp(rate, 64));
  std::vector<std::pair<uint64_t, int64_t>> drawn;  // A word and its unit.
  std::array<uint64_t, 1024> words;
  for (int64_t first = 0; first < size(); first += std::ssize(words)) {
    const int64_t n = std::min<int64_t>(std::ssize(words), size() - first);
    random.Fill(words.data(), n * sizeof(uint64_t));
    for (int64_t i = 0; i < n; ++i) {
      if (all || words[i] < bound) drawn.emplace_back(words[i], first + i);
    }
  }
  std::sort(drawn.begin(), drawn.end());
  std::vector<int64_t> batch;
  batch.reserve(drawn.size());
  for (const auto& [word, unit] : drawn) batch.push_back(unit);
  return batch;
}

}  // namespace parley
