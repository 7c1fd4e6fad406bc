#include "tests/faults/plain_rounds.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

uint64_t HashOf(const std::vector<float>& values) {
  ParameterVector model(DType::kFloat32, std::ssize(values));
  std::ranges::copy(values, model.As<float>().begin());
  return model.Hash();
}

// Adds the integers that stand for the weighted update.
void AddEncoded(const Training& training, const v1::SumScale& scale,
                std::vector<int64_t>& sum) {
  std::vector<double> update;
  double largest = 0;
  for (size_t i = 0; i < training.after.size(); ++i) {
    update.push_back(training.after[i] - training.before[i]);
    largest = std::max(largest, std::abs(update[i]));
  }
  const double weight =
      std::min(training.examples, std::ldexp(1.0, scale.limit()) / largest);
  sum.resize(update.size());
  for (size_t i = 0; i < update.size(); ++i) {
    sum[i] += std::llrint(std::ldexp(weight * update[i], -scale.step()));
  }
}

// `previous` is the hash of the model before the round, or 0 if it is unknown.
bool HasPlainModel(const v1::RoundCommitted& round, const HeardSum& sum,
                   uint64_t previous, double total_weight) {
  std::vector<int64_t> integers;
  std::vector<float> model;
  double weight = 0;
  for (const std::string& client : sum.survivors) {
    const Training& training = sum.terms.at(client).training;
    model = training.before;
    if (previous == 0) previous = HashOf(model);
    if (training.round != round.round() || HashOf(model) != previous) {
      return false;
    }
    AddEncoded(training, round.scales(0), integers);
    weight += training.examples;
  }
  const double unit = std::ldexp(1.0, round.scales(0).step()) / weight;
  for (size_t i = 0; i < model.size(); ++i) {
    model[i] =
        static_cast<float>(model[i] + unit * static_cast<double>(integers[i]));
  }
  return weight == total_weight && HashOf(model) == round.model_hash();
}

// Returns the opened sums that the round's total of this kind may stand for.
std::vector<const HeardSum*> FindSums(const std::string& run,
                                      const v1::RoundCommitted& round,
                                      v1::TaskKind kind,
                                      const Eavesdropper& eavesdropper) {
  std::set<std::string> counted;
  for (const v1::TaskOutcome& outcome : round.outcomes()) {
    if (outcome.counted() && outcome.kind() == kind) {
      counted.insert(outcome.client());
    }
  }
  std::vector<const HeardSum*> sums;
  for (const auto& [id, sum] : eavesdropper.sums()) {
    if (sum.opened() && sum.task.task().run() == run &&
        sum.task.task().round() == round.round() && sum.task.kind() == kind &&
        sum.task.secure().mask().purpose() != "range" &&
        sum.survivors == counted) {
      sums.push_back(&sum);
    }
  }
  return sums;
}

}  // namespace

absl::Status CheckPlainRounds(const v1::RunStatus& run,
                              const Eavesdropper& eavesdropper) {
  PARLEY_ASSIGN_OR_RETURN(
      const JournalContents journal,
      ReadJournal(absl::StrCat(run.folder(), "/", kJournalFile)));
  v1::Privacy privacy;
  bool trees = false;
  std::map<int64_t, uint64_t> models;  // By round.
  for (const v1::JournalRecord& record : journal.records) {
    if (record.has_run_opened()) {
      privacy = record.run_opened().config().privacy();
      trees = record.run_opened().config().model().has_trees();
    }
    if (!record.has_round_committed() || !privacy.has_secure_sum()) continue;
    const v1::RoundCommitted& round = record.round_committed();
    const auto wrong = [&](const char* what) {
      return absl::InternalError(
          absl::StrCat(run.run(), ", round ", round.round(), ": ", what));
    };
    const uint64_t previous = models[round.round() - 1];
    models[round.round()] = round.model_hash();
    if (round.totals().empty() && previous != 0 &&
        round.model_hash() != previous) {
      return wrong("the model has changed without a sum");
    }
    for (const v1::TaskOutcome& total : round.totals()) {
      const auto sums = FindSums(run.run(), round, total.kind(), eavesdropper);
      const auto is_plain = [&](const HeardSum* sum) {
        return HasPlainModel(round, *sum, previous, total.weight());
      };
      if (sums.empty()) return wrong("no sum has the clients that it names");
      if (trees) continue;  // They are compared with an undisturbed run's.
      if (total.kind() == v1::EVALUATE || privacy.has_dp()) {
        if (total.weight() != static_cast<double>(sums[0]->survivors.size())) {
          return wrong("the total weight is wrong");
        }
      } else if (std::ranges::none_of(sums, is_plain)) {
        return wrong("the model is not that of the plain sum");
      }
    }
  }
  return absl::OkStatus();
}

}  // namespace parley
