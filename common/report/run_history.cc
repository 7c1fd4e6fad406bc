#include "common/report/run_history.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/base/json.h"

namespace parley {
namespace {

// Of a cell, beside 0: evaluated only. page/data.js knows them too.
constexpr uint32_t kCounted = 1;
constexpr uint32_t kUnheard = 2;  // asked, and nothing came of it
constexpr uint32_t kRefused = 3;

constexpr size_t kClientsOfReason = 3;
constexpr char kOtherReasons[] = "(other reasons)";

constexpr double kNone = std::numeric_limits<double>::quiet_NaN();

// What columns are made of.
struct RoundNumbers {
  const RoundReport& report;
  double elapsed = 0, bytes_up = 0, bytes_down = 0;  // since the start
  std::vector<double> qualities = {};                // of the clients, sorted
};

template <EvaluationReport RoundReport::*kWhich>
double Loss(const RoundNumbers& round) {
  return (round.report.*kWhich).loss.value_or(kNone);
}
template <EvaluationReport RoundReport::*kWhich>
double Accuracy(const RoundNumbers& round) {
  return (round.report.*kWhich).accuracy.value_or(kNone);
}
template <int kPercent>
double Quantile(const RoundNumbers& round) {
  const std::vector<double>& all = round.qualities;
  if (all.empty()) return kNone;
  return all[std::lround(kPercent / 100.0 *
                         static_cast<double>(all.size() - 1))];
}

// The columns that every round has. page/data.js says what they mean.
struct Column {
  const char* name;
  double (*of)(const RoundNumbers& round);
};
constexpr Column kColumns[] = {
    {"elapsed", [](const RoundNumbers& r) { return r.elapsed; }},
    {"bytes_up", [](const RoundNumbers& r) { return r.bytes_up; }},
    {"bytes_down", [](const RoundNumbers& r) { return r.bytes_down; }},
    {"train_loss",
     [](const RoundNumbers& r) { return r.report.train_loss.value_or(kNone); }},
    {"epsilon",
     [](const RoundNumbers& r) { return r.report.epsilon.value_or(kNone); }},
    {"test_set_loss", Loss<&RoundReport::test_set>},
    {"test_set_accuracy", Accuracy<&RoundReport::test_set>},
    {"held_out_loss", Loss<&RoundReport::held_out>},
    {"held_out_accuracy", Accuracy<&RoundReport::held_out>},
    {"peers_loss", Loss<&RoundReport::peers>},
    {"peers_accuracy", Accuracy<&RoundReport::peers>},
    {"connected",
     [](const RoundNumbers& r) -> double { return r.report.clients; }},
    {"asked",
     [](const RoundNumbers& r) -> double { return r.report.asked.size(); }},
    {"counted",
     [](const RoundNumbers& r) -> double { return r.report.counted.size(); }},
    {"spread_0", Quantile<0>},
    {"spread_10", Quantile<10>},
    {"spread_50", Quantile<50>},
    {"spread_90", Quantile<90>},
    {"spread_100", Quantile<100>}};

// At most 7 significant digits: a screen has no use for more.
void AppendNumber(double value, std::string* out) {
  if (std::isfinite(value)) {
    absl::StrAppendFormat(out, "%.7g", value);
  } else {
    out->append("null");
  }
}

template <typename List, typename Append>
void AppendList(const List& items, Append append, std::string* out) {
  out->push_back('[');
  const char* separator = "";
  for (const auto& item : items) {
    out->append(std::exchange(separator, ","));
    append(item);
  }
  out->push_back(']');
}

}  // namespace

size_t RunHistory::Names::Find(const std::string& name, size_t limit) {
  const auto it = std::find(list.begin(), list.end(), name);
  const size_t index = it - list.begin();
  if (it != list.end()) return index;
  if (index < limit) {
    list.push_back(name);
  } else {
    left_out = true;
  }
  return index;
}

void RunHistory::Add(const RoundReport& report) {
  // All members: of one that is added it is decided here, or among the columns,
  // what reports show of it.
  const auto& [number, asked, counted, refused, train_loss, metrics, test_set,
               held_out, peers, evaluations, direction, average_direction,
               bytes_up, bytes_down, edges, flows, seconds, model_hash, clients,
               elapsed_seconds, epsilon, evaluators, evaluated_examples,
               training, warnings] = report;
  bytes_up_ += bytes_up;
  bytes_down_ += bytes_down;
  if (elapsed_seconds < last_elapsed_) seconds_before_ += last_elapsed_;
  last_elapsed_ = elapsed_seconds;

  Round round;
  round.ordinal = added_++;
  round.number = number;
  AddCells(report, &round);
  RoundNumbers numbers = {.report = report,
                          .elapsed = seconds_before_ + elapsed_seconds,
                          .bytes_up = static_cast<double>(bytes_up_),
                          .bytes_down = static_cast<double>(bytes_down_)};
  for (const ClientEvaluation& evaluation : evaluations) {
    const double quality =
        (accuracy_known_ ? evaluation.accuracy : evaluation.loss)
            .value_or(kNone);
    if (std::isfinite(quality)) numbers.qualities.push_back(quality);
  }
  std::sort(numbers.qualities.begin(), numbers.qualities.end());
  round.columns.reserve(std::size(kColumns));
  for (const Column& column : kColumns) {
    round.columns.push_back(column.of(numbers));
  }
  const auto put = [this](Names& names, const std::string& name, double value,
                          std::vector<double>& values) {
    const size_t index = names.Find(name, limits_.names);
    if (index >= limits_.names) return;
    if (values.size() <= index) values.resize(index + 1, kNone);
    values[index] = value;
  };
  for (const auto& [name, value] : seconds) {
    put(phases_, name, value, round.seconds);
  }
  if (metrics.contains(kHeldOutOfAverage)) {
    // The page needs this column even if other names have used up the limit.
    const size_t index = metrics_.Find(kHeldOutOfAverage, limits_.names + 1);
    round.metrics.resize(index + 1, kNone);
    round.metrics[index] = 1;
  }
  for (const auto& [name, value] : metrics) {
    put(metrics_, name, value, round.metrics);
  }
  for (size_t i = 0; i < kEvaluationKinds.size(); ++i) {
    const EvaluationReport& found = report.*kEvaluationKinds[i].of;
    for (const auto& [name, value] : found.measures) {
      put(measures_[i], name, value, round.measures[i]);
    }
  }
  latest_.Add(report);

  for (const EdgeTraffic& edge : edges) {
    const std::pair ends(edge.from, edge.to);
    if (traffic_.size() < limits_.edges || traffic_.contains(ends)) {
      traffic_[ends] += edge.bytes;
    }
  }
  std::map<std::string, double> charted = direction;
  charted.merge(disagreement_.Add(number, average_direction));
  if (!charted.empty()) {
    measured_.push_back({.number = number,
                         .elapsed = numbers.elapsed,
                         .bytes_up = numbers.bytes_up,
                         .bytes_down = numbers.bytes_down,
                         .numbers = std::move(charted)});
    if (measured_.size() > limits_.measured) {
      for (size_t i = 1; i < measured_.size() / 2; ++i) {
        std::swap(measured_[i], measured_[2 * i]);
      }
      std::swap(measured_[measured_.size() / 2], measured_.back());
      measured_.resize(measured_.size() / 2 + 1);
    }
  }
  // One that stood there only as the latest.
  if (!rounds_.empty() && rounds_.back().ordinal % stride_ != 0) {
    cells_ -= rounds_.back().cells.size();
    rounds_.pop_back();
  }
  cells_ += round.cells.size();
  rounds_.push_back(std::move(round));
  while (rounds_.size() > 2 &&
         (rounds_.size() > limits_.rounds || cells_ > limits_.cells)) {
    Thin();
  }
}

void RunHistory::Thin() {
  stride_ *= 2;
  const int64_t latest = rounds_.back().ordinal;
  std::erase_if(rounds_, [&](const Round& round) {
    return round.ordinal % stride_ != 0 && round.ordinal != latest;
  });
  cells_ = 0;
  for (const Round& round : rounds_) cells_ += round.cells.size();
}

int RunHistory::FindClient(const std::string& name) {
  const auto it = client_index_.find(name);
  if (it != client_index_.end()) return it->second;
  if (clients_.size() >= limits_.clients) {
    more_clients_ = true;
    return -1;
  }
  const int index = static_cast<int>(clients_.size());
  client_index_[name] = index;
  clients_.push_back({.name = name});
  return index;
}

uint32_t RunHistory::CountRefusal(const Refusal& refusal, int64_t round) {
  auto it = reason_index_.find(refusal.reason);
  if (it == reason_index_.end()) {
    const bool room = reasons_.size() + 1 < limits_.reasons;
    const std::string& text = room ? refusal.reason : kOtherReasons;
    it = reason_index_.find(text);
    if (it == reason_index_.end()) {
      it = reason_index_.emplace(text, reasons_.size()).first;
      Reason& reason = reasons_.emplace_back();
      reason.text = text;
      reason.first = round;
    }
  }
  Reason& reason = reasons_[it->second];
  ++reason.times;
  reason.last = round;
  std::vector<std::string>& clients = reason.clients;
  if (std::find(clients.begin(), clients.end(), refusal.client) ==
      clients.end()) {
    if (clients.size() < kClientsOfReason) {
      clients.push_back(refusal.client);
    } else {
      reason.more_clients = true;
    }
  }
  return kRefused + static_cast<uint32_t>(it->second);
}

void RunHistory::AddCells(const RoundReport& report, Round* round) {
  // By client: where in round->cells.
  absl::flat_hash_map<int, size_t> where;
  const auto cell = [&](const std::string& name) -> Cell* {
    const int client = FindClient(name);
    if (client < 0) return nullptr;
    const auto [it, is_new] = where.emplace(client, round->cells.size());
    if (is_new) {
      round->cells.push_back({.client = static_cast<uint32_t>(client)});
    }
    return &round->cells[it->second];
  };
  for (const std::string& name : report.asked) {
    Cell* const asked = cell(name);
    if (asked == nullptr) continue;
    asked->state = kUnheard;
    ++clients_[asked->client].asked;
  }
  for (const std::string& name : report.counted) {
    Cell* const counted = cell(name);
    if (counted == nullptr) continue;
    counted->state = kCounted;
    ++clients_[counted->client].counted;
  }
  for (const Refusal& refusal : report.refused) {
    const uint32_t state = CountRefusal(refusal, report.round);
    Cell* const refused = cell(refusal.client);
    // Counting outweighs what went wrong in the round's evaluation.
    if (refused != nullptr && refused->state != kCounted) {
      refused->state = state;
    }
  }
  for (const ClientEvaluation& evaluation : report.evaluations) {
    if (evaluation.accuracy.has_value()) accuracy_known_ = true;
  }
  for (const ClientEvaluation& evaluation : report.evaluations) {
    Cell* const evaluated = cell(evaluation.client);
    if (evaluated == nullptr) continue;
    evaluated->quality =
        (accuracy_known_ ? evaluation.accuracy : evaluation.loss)
            .value_or(kNone);
  }
}

template <typename Append>
void RunHistory::AppendRounds(size_t from, Append append,
                              std::string* out) const {
  AppendList(absl::MakeConstSpan(rounds_).subspan(from), append, out);
}

template <typename Get>
void RunHistory::AppendColumn(const char* name, size_t from, Get get,
                              std::string* out) const {
  absl::StrAppend(out, ",", Json(name).ToString(), ":");
  AppendRounds(
      from, [&](const Round& round) { AppendNumber(get(round), out); }, out);
}

void RunHistory::AppendCells(size_t from, std::string* out) const {
  const auto row = [&](const Round& round) {
    const char* separator = "[[";
    const auto column = [&](auto append) {
      for (const Cell& cell : round.cells) {
        out->append(std::exchange(separator, ","));
        append(cell);
      }
      separator = "],[";
    };
    if (round.cells.empty()) return out->append("[[],[],[]]"), void();
    column([&](const Cell& cell) { absl::StrAppend(out, cell.client); });
    column([&](const Cell& cell) { absl::StrAppend(out, cell.state); });
    column([&](const Cell& cell) {
      if (std::isfinite(cell.quality)) {
        absl::StrAppendFormat(out, "%.4g", cell.quality);
      } else {
        out->append("null");
      }
    });
    out->append("]]");
  };
  AppendRounds(from, row, out);
}

void RunHistory::AppendMeasured(std::string* out) const {
  const auto column = [&](auto get) {
    AppendList(
        measured_,
        [&](const Measured& round) { AppendNumber(get(round), out); }, out);
  };
  *out += ",\"measured\":{\"round\":";
  AppendList(
      measured_,
      [&](const Measured& round) { absl::StrAppend(out, round.number); }, out);
  *out += ",\"elapsed\":";
  column([](const Measured& round) { return round.elapsed; });
  *out += ",\"bytes_up\":";
  column([](const Measured& round) { return round.bytes_up; });
  *out += ",\"bytes_down\":";
  column([](const Measured& round) { return round.bytes_down; });
  *out += ",\"numbers\":{";
  std::set<std::string> names;
  for (const Measured& round : measured_) {
    for (const auto& [name, value] : round.numbers) names.insert(name);
  }
  const char* separator = "";
  for (const std::string& name : names) {
    absl::StrAppend(out, std::exchange(separator, ","), Json(name).ToString(),
                    ":");
    column([&](const Measured& round) {
      const auto it = round.numbers.find(name);
      return it == round.numbers.end() ? kNone : it->second;
    });
  }
  *out += "}}";
}

void RunHistory::AppendTraffic(std::string* out) const {
  *out += ",\"traffic\":";
  AppendList(
      traffic_,
      [&](const auto& edge) {
        absl::StrAppend(out, "[", edge.first.first, ",", edge.first.second, ",",
                        edge.second, "]");
      },
      out);
}

std::string RunHistory::ToJsonMembers(Seen since) const {
  // Those that stand for good; the latest may have been there for now only.
  const size_t from = since.stride == stride_
                          ? (since.rounds + stride_ - 1) / stride_
                          : size_t{0};
  std::string out =
      absl::StrCat("\"rounds_run\":", added_, ",\"stride\":", stride_,
                   ",\"from\":", from, ",\"round\":");
  AppendRounds(
      from, [&](const Round& round) { absl::StrAppend(&out, round.number); },
      &out);
  for (size_t i = 0; i < std::size(kColumns); ++i) {
    AppendColumn(
        kColumns[i].name, from,
        [i](const Round& round) { return round.columns[i]; }, &out);
  }
  // `values` gives those of a round.
  const auto named = [&](absl::string_view key, const Names& names,
                         auto values) {
    std::string columns;
    for (size_t i = 0; i < names.list.size(); ++i) {
      AppendColumn(
          names.list[i].c_str(), from,
          [&](const Round& round) {
            const std::vector<double>& all = values(round);
            return i < all.size() ? all[i] : kNone;
          },
          &columns);
    }
    absl::StrAppend(&out, ",\"", key, "\":{",
                    columns.empty() ? columns : columns.substr(1), "}");
  };
  named(
      "seconds", phases_, [](const Round& r) -> auto& { return r.seconds; });
  named(
      "metrics", metrics_, [](const Round& r) -> auto& { return r.metrics; });
  for (size_t i = 0; i < kEvaluationKinds.size(); ++i) {
    named(
        absl::StrCat(kEvaluationKinds[i].name, "_measures"),
        measures_[i], [i](const Round& r) -> auto& { return r.measures[i]; });
  }
  absl::StrAppend(&out, ",\"metrics_left_out\":",
                  Json(metrics_.left_out || phases_.left_out).ToString());

  absl::StrAppend(
      &out, ",\"quality\":", accuracy_known_ ? "\"accuracy\"" : "\"loss\"",
      ",\"more_clients\":", Json(more_clients_).ToString(), ",\"clients\":");
  AppendList(
      clients_,
      [&](const Client& client) {
        Json json = Json::Object();
        json.Set("name", client.name)
            .Set("asked", client.asked)
            .Set("counted", client.counted);
        out += json.ToString();
      },
      &out);
  AppendMeasured(&out);
  absl::StrAppend(&out, ",\"disagreement\":", disagreement_.ToJsonText());
  absl::StrAppend(&out, ",", latest_.ToJsonMembers());
  AppendTraffic(&out);
  out += ",\"cells\":";
  AppendCells(from, &out);
  out += ",\"refusals\":";
  AppendList(
      reasons_,
      [&](const Reason& reason) {
        Json json = Json::Object();
        json.Set("reason", reason.text)
            .Set("times", reason.times)
            .Set("first", reason.first)
            .Set("last", reason.last)
            .Set("clients", Json::Array(reason.clients))
            .Set("more_clients", reason.more_clients);
        out += json.ToString();
      },
      &out);
  return out;
}

}  // namespace parley
