#include "common/data/splits/held_out.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>

#include "common/base/log.h"
#include "common/base/random.h"

namespace parley {
namespace {

constexpr char kDraw[] = "held out";

// How many of each class's rows are held out: together the share of all rows,
// to the nearest, and of each class as near to it as that allows.
std::vector<int64_t> Quotas(const std::vector<int64_t>& sizes, double share) {
  const int64_t rows = std::accumulate(sizes.begin(), sizes.end(), int64_t{0});
  int64_t left = std::min<int64_t>(
      std::llround(share * static_cast<double>(rows)), rows - 1);
  std::vector<int64_t> quotas;
  std::vector<std::pair<double, size_t>> rests;  // largest first
  for (const int64_t size : sizes) {
    const double wanted = share * static_cast<double>(size);
    quotas.push_back(static_cast<int64_t>(wanted));
    left -= quotas.back();
    rests.emplace_back(std::floor(wanted) - wanted, rests.size());
  }
  std::sort(rests.begin(), rests.end());
  for (size_t i = 0; left > 0 && i < rests.size(); ++i, --left) {
    ++quotas[rests[i].second];
  }
  return quotas;
}

RowSplit SplitByClass(const std::vector<int64_t>& rows,
                      absl::Span<const double> targets, double share,
                      uint64_t seed, int64_t part) {
  std::map<double, std::vector<int64_t>> by_class;
  for (const int64_t row : rows) by_class[targets[row]].push_back(row);
  std::vector<int64_t> sizes;
  for (const auto& [label, members] : by_class) {
    sizes.push_back(static_cast<int64_t>(members.size()));
  }
  const std::vector<int64_t> quotas = Quotas(sizes, share);
  RowSplit split;
  auto& [train, held_out] = split;
  Rng rng(seed, "", part, kDraw);
  size_t next = 0;
  for (const auto& [label, members] : by_class) {
    std::vector<bool> drawn(members.size());
    for (const int64_t i : rng.Sample(sizes[next], quotas[next])) {
      drawn[i] = true;
    }
    ++next;
    for (size_t i = 0; i < members.size(); ++i) {
      (drawn[i] ? held_out : train).push_back(members[i]);
    }
  }
  std::sort(train.begin(), train.end());
  std::sort(held_out.begin(), held_out.end());
  return split;
}

// Draws whole groups: goes through them in random order, again and again, and
// puts each on the other side where that brings the strata nearer to what is
// wanted, by Σ (held − wanted)² / wanted.
class GroupDraw {
 public:
  GroupDraw(const Partition& partition, absl::Span<const double> targets,
            const HeldOutRule& rule)
      : rule_(rule), left_(partition.size()) {
    std::map<std::pair<size_t, double>, size_t> strata;
    for (size_t part = 0; part < partition.size(); ++part) {
      left_[part] = static_cast<int64_t>(partition[part].size());
      for (const int64_t row : partition[part]) {
        const double label = rule.by_class ? targets[row] : 0;
        const size_t stratum =
            strata.try_emplace({part, label}, strata.size()).first->second;
        if (stratum == strata_.size()) strata_.push_back({.part = part});
        strata_[stratum].wanted += rule.share;
        ++groups_[rule.groups[row]].rows[stratum];
      }
    }
  }

  // Whether each row is held out.
  std::vector<bool> Draw() {
    std::vector<Group*> order;
    for (auto& [number, group] : groups_) order.push_back(&group);
    Rng rng(rule_.seed, kDraw);
    rng.Shuffle(absl::MakeSpan(order));
    bool moved = true;
    for (int pass = 0; moved && pass < kMostPasses; ++pass) {
      moved = false;
      for (Group* const group : order) moved |= MoveIfNearer(*group);
    }
    std::vector<bool> held_out;
    held_out.reserve(rule_.groups.size());
    for (const int64_t number : rule_.groups) {
      held_out.push_back(groups_[number].held);
    }
    return held_out;
  }

 private:
  static constexpr int kMostPasses = 20;

  // A part's rows, or those of one class among them.
  struct Stratum {
    size_t part = 0;
    double wanted = 0;  // to be held out
    double held = 0;
  };
  struct Group {
    std::map<size_t, int64_t> rows;  // by stratum
    bool held = false;
  };

  bool MoveIfNearer(Group& group) {
    const double way = group.held ? -1 : 1;
    double change = 0;
    std::map<size_t, int64_t> of_part;
    for (const auto& [place, count] : group.rows) {
      const Stratum& stratum = strata_[place];
      const double rows = way * static_cast<double>(count);
      change +=
          rows * (rows + 2 * (stratum.held - stratum.wanted)) / stratum.wanted;
      of_part[stratum.part] += count;
    }
    if (change > -1e-9) return false;  // and not to and fro by rounding
    for (const auto& [part, count] : of_part) {
      // Some of each part is left to train on.
      if (!group.held && left_[part] <= count) return false;
    }
    for (const auto& [part, count] : of_part) {
      left_[part] -= group.held ? -count : count;
    }
    for (const auto& [place, count] : group.rows) {
      strata_[place].held += way * static_cast<double>(count);
    }
    group.held = !group.held;
    return true;
  }

  const HeldOutRule& rule_;
  std::vector<int64_t> left_;  // rows to train on, of each part
  std::vector<Stratum> strata_;
  std::map<int64_t, Group> groups_;
};

}  // namespace

std::vector<RowSplit> SplitParts(const Partition& partition,
                                 absl::Span<const double> targets,
                                 const HeldOutRule& rule) {
  std::vector<RowSplit> splits;
  splits.reserve(partition.size());
  std::vector<bool> drawn;
  if (!rule.groups.empty() && rule.share > 0) {
    PARLEY_CHECK(rule.groups.size() == targets.size());
    drawn = GroupDraw(partition, targets, rule).Draw();
  }
  for (size_t part = 0; part < partition.size(); ++part) {
    const std::vector<int64_t>& rows = partition[part];
    const auto index = static_cast<int64_t>(part);
    if (drawn.empty()) {
      splits.push_back(
          rule.by_class
              ? SplitByClass(rows, targets, rule.share, rule.seed, index)
              : SplitHeldOut(rows, rule.share, rule.seed, index));
      continue;
    }
    auto& [train, held_out] = splits.emplace_back();
    for (const int64_t row : rows) {
      (drawn[row] ? held_out : train).push_back(row);
    }
  }
  return splits;
}

}  // namespace parley
