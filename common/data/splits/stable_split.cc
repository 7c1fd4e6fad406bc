#include "common/data/splits/stable_split.h"

#include <xxhash.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <unordered_map>
#include <utility>

#include "common/base/text_mark.h"

namespace parley {
namespace {

template <typename V>
uint64_t HashValues(const V* values, int64_t n, uint64_t seed) {
  return XXH3_64bits_withSeed(values, n * sizeof(V), seed);
}

template <typename T>
uint64_t KeyOfContent(const Examples<T>& examples, int64_t row) {
  const uint64_t target = HashValues(&examples.target[row], 1, 0);
  if (!examples.sparse) {
    const int64_t n = examples.features;
    return HashValues(examples.dense.data() + row * n, n, target);
  }
  const int64_t begin = examples.row_begin[row];
  const int64_t n = examples.row_begin[row + 1] - begin;
  return HashValues(examples.value.data() + begin, n,
                    HashValues(examples.column.data() + begin, n, target));
}

// Returns a number in [0, 1).
double UniformOfKey(uint64_t key, uint64_t seed) {
  return static_cast<double>(HashValues(&key, 1, seed) >> 11) * 0x1.0p-53;
}

// Moves persons until each class has either none or `fewest` of them held out.
// A person is identified by the draw of their rows.
void AvoidFewOfClass(const std::vector<double>& draws,
                     absl::Span<const double> targets, int fewest,
                     std::set<double>& held_out) {
  std::map<double, std::set<double>> classes;
  for (size_t row = 0; row < draws.size(); ++row)
    classes[targets[row]].insert(draws[row]);
  const auto count_held_out = [&held_out](const std::set<double>& persons) {
    return std::ranges::count_if(
        persons, [&](double person) { return held_out.contains(person); });
  };
  // If few were always returned to training, the score would lack rare classes.
  for (const auto& [label, persons] : classes) {
    int64_t count = count_held_out(persons);
    if (count == 0 || std::ssize(persons) < 2 * fewest) continue;
    for (auto next = persons.begin(); count < fewest; ++next)
      count += held_out.insert(*next).second;
  }
  // A person may have rows of several classes, so one move can call for more.
  for (size_t before = SIZE_MAX; before != held_out.size();) {
    before = held_out.size();
    for (const auto& [label, persons] : classes) {
      const int64_t count = count_held_out(persons);
      if (count == 0 || std::min(count, std::ssize(persons) - count) >= fewest)
        continue;
      for (const double person : persons) held_out.erase(person);
    }
  }
}

}  // namespace

uint64_t KeyOfId(absl::string_view id) {
  id = Unmarked(id);
  return HashValues(id.data(), std::ssize(id), 0);
}

template <typename T>
RowSplit SplitStably(const Examples<T>& examples,
                     absl::Span<const int64_t> rows, double share,
                     uint64_t seed) {
  if (share == 0) return {{rows.begin(), rows.end()}, {}};
  RowSplit split;
  std::unordered_map<uint64_t, uint64_t> copies;  // By the rows' content.
  for (const int64_t row : rows) {
    uint64_t key = examples.unit.empty() ? KeyOfContent(examples, row)
                                         : examples.unit[row];
    if (examples.unit.empty()) key += copies[key]++;
    (UniformOfKey(key, seed) < share ? split.second : split.first)
        .push_back(row);
  }
  return split;
}

template <typename T>
std::vector<uint64_t> KeysOfRows(const Examples<T>& examples) {
  std::vector<uint64_t> keys;
  std::vector<float> values;
  std::vector<int32_t> columns;
  const bool sparse = examples.sparse;
  for (int64_t row = 0; row < examples.rows; ++row) {
    values.assign(1, static_cast<float>(examples.target[row]));
    columns.clear();
    const int64_t begin =
        sparse ? examples.row_begin[row] : row * examples.features;
    const int64_t end =
        sparse ? examples.row_begin[row + 1] : begin + examples.features;
    for (int64_t i = begin; i < end; ++i) {
      const T value = sparse ? examples.value[i] : examples.dense[i];
      if (value == 0) continue;
      values.push_back(static_cast<float>(value));
      columns.push_back(sparse ? examples.column[i]
                               : static_cast<int32_t>(i - begin));
    }
    keys.push_back(
        HashValues(values.data(), std::ssize(values),
                   HashValues(columns.data(), std::ssize(columns), 0)));
  }
  return keys;
}

RowSplit SplitByKeys(absl::Span<const uint64_t> keys,
                     absl::Span<const double> targets,
                     const HeldOutRule& rule) {
  std::unordered_map<uint64_t, uint64_t> copies;
  std::vector<double> draws;
  for (const uint64_t key : keys) {
    const uint64_t copy =
        rule.groups.empty() && !rule.keys_are_persons ? copies[key]++ : 0;
    draws.push_back(UniformOfKey(key + copy, rule.seed));
  }
  std::unordered_map<double, double> classes;  // By the draw of a row or group.
  std::map<double, std::vector<double>> draws_by_class;
  if (rule.by_class) {
    for (size_t row = 0; row < draws.size(); ++row) {
      double& label =
          classes.try_emplace(draws[row], targets[row]).first->second;
      label = std::max(label, targets[row]);
    }
    for (const double draw : draws)
      draws_by_class[classes[draw]].push_back(draw);
    for (auto& [label, sorted] : draws_by_class) std::ranges::sort(sorted);
  }
  const auto is_held_out = [&](double draw) {
    if (!rule.by_class) return draw < rule.share;
    // The middle of the row or group must lie within the class's share.
    const std::vector<double>& sorted = draws_by_class[classes[draw]];
    const auto [first, end] =
        std::equal_range(sorted.begin(), sorted.end(), draw);
    return static_cast<double>(first - sorted.begin()) +
               static_cast<double>(end - first) / 2 <=
           rule.share * static_cast<double>(sorted.size());
  };
  const double spared =
      !draws.empty() && std::ranges::all_of(draws, is_held_out)
          ? std::ranges::max(draws)
          : 1;
  const auto is_drawn = [&](double draw) {
    return draw < spared && is_held_out(draw);
  };
  std::set<double> adjusted;
  if (rule.fewest_of_class > 0) {
    std::ranges::copy_if(draws, std::inserter(adjusted, adjusted.end()),
                         is_drawn);
    AvoidFewOfClass(draws, targets, rule.fewest_of_class, adjusted);
  }
  RowSplit split;
  for (int64_t row = 0; row < std::ssize(draws); ++row) {
    const bool held_out = rule.fewest_of_class > 0
                              ? adjusted.contains(draws[row])
                              : is_drawn(draws[row]);
    (held_out ? split.second : split.first).push_back(row);
  }
  return split;
}

template std::vector<uint64_t> KeysOfRows(const Examples<float>&);
template std::vector<uint64_t> KeysOfRows(const Examples<double>&);

template RowSplit SplitStably(const Examples<float>&, absl::Span<const int64_t>,
                              double, uint64_t);
template RowSplit SplitStably(const Examples<double>&,
                              absl::Span<const int64_t>, double, uint64_t);

}  // namespace parley
