#include "common/report/metrics_log.h"

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <limits>
#include <set>
#include <type_traits>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/string_view.h"
#include "common/base/json.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

// The members of each object by the names that they have in the file, in its
// order: for ObjectWriter and ObjectReader alike. One that is added to a struct
// does not compile until it is here.
//   Member  is always there;
//   IfAny   is left out where it is as in a struct that nobody filled. So are
//           all members that files of earlier versions lack.
//   Others  are numbers by name, which stand beside the members. Comes last.

template <typename T, typename Plain>
concept Is = std::is_same_v<std::remove_const_t<T>, Plain>;

template <Is<RoundReport> Report, typename Object>
void Visit(Report& report, Object& line) {
  auto& [round, asked, counted, refused, train_loss, metrics, test_set,
         held_out, peers, evaluations, direction, average_direction, bytes_up,
         bytes_down, edges, flows, seconds, model_hash, clients,
         elapsed_seconds, epsilon, evaluators, evaluated_examples, training,
         warnings] = report;
  line.Member("round", round);
  line.Member("elapsed_seconds", elapsed_seconds);
  line.Member("train_loss", train_loss);
  line.IfAny("epsilon", epsilon);
  line.IfAny("test_set", test_set);
  line.IfAny("held_out", held_out);
  line.IfAny("peers", peers);
  if constexpr (!std::is_const_v<Report>) line.FormerNames(report);
  line.Member("metrics", metrics);
  line.Member("clients", clients);
  line.Member("asked", asked);
  line.Member("counted", counted);
  line.Member("refused", refused);
  line.Member("evaluations", evaluations);
  line.IfAny("evaluators", evaluators);
  line.IfAny("evaluated_examples", evaluated_examples);
  line.IfAny("training", training);
  line.IfAny("warnings", warnings);
  line.IfAny("direction", direction);
  line.IfAny("average_direction", average_direction);
  line.Member("bytes_up", bytes_up);
  line.Member("bytes_down", bytes_down);
  line.Member("seconds", seconds);
  line.Hash("model_hash", model_hash);
  line.IfAny("edges", edges);
  line.IfAny("flows", flows);
}

template <Is<EvaluationReport> Report, typename Object>
void Visit(Report& report, Object& object) {
  auto& [loss, accuracy, measures, confusion] = report;
  object.Member("loss", loss);
  object.Member("accuracy", accuracy);
  object.IfAny("confusion", confusion);
  object.Others(measures);
}

template <Is<Refusal> Report, typename Object>
void Visit(Report& report, Object& object) {
  auto& [client, reason, cause] = report;
  object.Member("client", client);
  object.Member("reason", reason);
  object.IfAny("cause", cause);
}

template <Is<ClientEvaluation> Report, typename Object>
void Visit(Report& report, Object& object) {
  auto& [client, examples, loss, accuracy, measures] = report;
  object.Member("client", client);
  object.Member("examples", examples);
  object.Member("loss", loss);
  object.Member("accuracy", accuracy);
  object.Others(measures);
}

template <Is<AverageDirectionReport> Report, typename Object>
void Visit(Report& report, Object& object) {
  auto& [numbers, layers, peers] = report;
  object.Member("layers", layers);
  object.Member("peers", peers);
  object.Others(numbers);
}

template <Is<AverageDirectionReport::Part> Report, typename Object>
void Visit(Report& report, Object& object) {
  auto& [name, numbers] = report;
  object.Member("name", name);
  object.Others(numbers);
}

class ObjectWriter {
 public:
  template <typename T>
  void Member(const char* key, const T& value) {
    json_.Set(key, ToJson(value));
  }
  template <typename T>
  void IfAny(const char* key, const T& value) {
    if (!(value == T())) Member(key, value);
  }
  // One that is called as a member is that of a custom model's client.
  void Others(const std::map<std::string, double>& numbers) {
    for (const auto& [name, value] : numbers) {
      if (json_.Find(name) == nullptr) Member(name.c_str(), value);
    }
  }
  // As text: programs that read numbers as doubles would round it.
  void Hash(const char* key, uint64_t hash) {
    json_.Set(key, absl::StrFormat("%016x", hash));
  }
  const Json& json() const { return json_; }

 private:
  template <typename T>
  static Json ToJson(const T& value) {
    if constexpr (std::is_constructible_v<Json, const T&>) {
      return Json(value);
    } else {
      ObjectWriter object;
      Visit(value, object);
      return std::move(object.json_);
    }
  }
  template <typename T>
  static Json ToJson(const std::vector<T>& items) {
    Json list = Json::Array();
    for (const T& item : items) list.Add(ToJson(item));
    return list;
  }
  static Json ToJson(const std::map<std::string, double>& numbers) {
    return Numbers(numbers);
  }
  static Json ToJson(
      const std::vector<std::pair<std::string, double>>& numbers) {
    return Numbers(numbers);
  }
  static Json ToJson(const Warning& warning) { return WarningToJson(warning); }
  // [from, to, bytes]
  static Json ToJson(const EdgeTraffic& edge) {
    const auto& [from, to, bytes] = edge;
    Json list = Json::Array();
    list.Add(from).Add(to).Add(bytes);
    return list;
  }
  // [peer, sum, omega], in doubt [.., doubt, doubt_omega]
  static Json ToJson(const EdgeFlow& flow) {
    const auto& [peer, sum, omega, in_doubt, doubt, doubt_omega] = flow;
    Json list = Json::Array();
    list.Add(peer).Add(sum).Add(omega);
    if (in_doubt) list.Add(doubt).Add(doubt_omega);
    return list;
  }

  template <typename Range>
  static Json Numbers(const Range& numbers) {
    Json object = Json::Object();
    for (const auto& [name, value] : numbers) object.Set(name, value);
    return object;
  }

  Json json_ = Json::Object();
};

// Remembers the first member that is missing or of another kind.
class ObjectReader {
 public:
  ObjectReader(const Json& object, absl::Status* status)
      : object_(object), status_(status) {}

  template <typename T>
  void Member(const char* key, T& out) {
    known_.insert(key);
    const Json* value = object_.Find(key);
    if (value == nullptr) return Wrong(key, "present");
    Read(key, *value, out);
  }
  template <typename T>
  void IfAny(const char* key, T& out) {
    known_.insert(key);
    const Json* value = object_.Find(key);
    if (value != nullptr) Read(key, *value, out);
  }
  // What is no number is of a later version.
  void Others(std::map<std::string, double>& out) {
    for (const auto& [name, value] : object_.members()) {
      const std::optional<double> number = value.AsDouble();
      if (number && !known_.contains(name)) out[name] = *number;
    }
  }
  void Hash(const char* key, uint64_t& out) {
    std::string text;
    Member(key, text);
    if (text.size() != 16 || !absl::SimpleHexAtoi(text, &out)) {
      Wrong(key, "16 hexadecimal digits");
    }
  }
  // Files of Parley 0.1 have the evaluations only under these names.
  void FormerNames(RoundReport& report) {
    if (report.test_set.empty()) IfAny("central", report.test_set);
    if (!report.mean_evaluation().empty()) return;
    // Gossip alone has edges.
    const Json* const metrics = object_.Find("metrics");
    const bool gossip =
        metrics != nullptr && metrics->Find(kUsedEdges) != nullptr;
    IfAny("federated", gossip ? report.peers : report.held_out);
  }

 private:
  template <typename T>
  void Read(const char* key, const Json& value, T& out) {
    if constexpr (std::is_integral_v<T>) {
      const std::optional<int64_t> number = value.AsInt64();
      if (!number.has_value() || !std::in_range<T>(*number)) {
        return Wrong(key, "an integer in the valid range");
      }
      out = static_cast<T>(*number);
    } else {
      ObjectReader object(value, status_);
      Visit(out, object);
    }
  }
  // A number that was none is written as null.
  void Read(const char* key, const Json& value, double& out) {
    const std::optional<double> number =
        value.is_null() ? std::numeric_limits<double>::quiet_NaN()
                        : value.AsDouble();
    if (!number.has_value()) return Wrong(key, "a number");
    out = *number;
  }
  void Read(const char* key, const Json& value, std::optional<double>& out) {
    out = value.AsDouble();
    if (!out.has_value() && !value.is_null()) Wrong(key, "a number");
  }
  void Read(const char* key, const Json& value, std::string& out) {
    if (value.AsString() == nullptr) return Wrong(key, "a string");
    out = *value.AsString();
  }
  template <typename T>
  void Read(const char* key, const Json& value, std::vector<T>& out) {
    if (!value.is_array()) return Wrong(key, "a list");
    out.reserve(value.items().size());
    for (const Json& item : value.items()) Read(key, item, out.emplace_back());
  }
  void Read(const char* key, const Json& value,
            std::map<std::string, double>& out) {
    if (!value.is_object()) return Wrong(key, "an object");
    for (const auto& [name, member] : value.members()) {
      Read(key, member, out[name]);
    }
  }
  void Read(const char* key, const Json& value,
            std::vector<std::pair<std::string, double>>& out) {
    if (!value.is_object()) return Wrong(key, "an object");
    for (const auto& [name, member] : value.members()) {
      Read(key, member, out.emplace_back(name, 0).second);
    }
  }
  void Read(const char*, const Json& value, Warning& out) {
    out = WarningOfJson(value);
  }
  void Read(const char* key, const Json& value, EdgeTraffic& out) {
    auto& [from, to, bytes] = out;
    const std::vector<Json>& items = value.items();
    if (items.size() != 3) return Wrong(key, "a list of [from, to, bytes]");
    Read(key, items[0], from);
    Read(key, items[1], to);
    Read(key, items[2], bytes);
    if (from < 0 || to < 0) Wrong(key, "a list with valid peer indices");
  }
  void Read(const char* key, const Json& value, EdgeFlow& out) {
    auto& [peer, sum, omega, in_doubt, doubt, doubt_omega] = out;
    const std::vector<Json>& items = value.items();
    if (items.size() != 3 && items.size() != 5) {
      return Wrong(key, "a list of entries with 3 or 5 numbers each");
    }
    Read(key, items[0], peer);
    Read(key, items[1], sum);
    Read(key, items[2], omega);
    if (peer < 0) Wrong(key, "a list with valid peer indices");
    in_doubt = items.size() == 5;
    if (!in_doubt) return;
    Read(key, items[3], doubt);
    Read(key, items[4], doubt_omega);
  }

  void Wrong(const char* key, const char* expected) {
    if (status_->ok()) {
      *status_ = absl::InvalidArgumentError(
          absl::StrCat("the field \"", key, "\" is not ", expected));
    }
  }

  const Json& object_;
  absl::Status* const status_;
  std::set<absl::string_view> known_;
};

}  // namespace

std::string ToJsonLine(const RoundReport& report) {
  ObjectWriter line;
  Visit(report, line);
  return line.json().ToString();
}

absl::StatusOr<RoundReport> FromJsonLine(const std::string& line) {
  PARLEY_ASSIGN_OR_RETURN(const Json json, Json::Parse(line));
  absl::Status status;
  RoundReport report;
  ObjectReader reader(json, &status);
  Visit(report, reader);
  if (!status.ok()) return status;
  return report;
}

absl::StatusOr<std::unique_ptr<MetricsLog>> MetricsLog::Open(
    const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(auto file, FileAppender::Open(path));
  PARLEY_ASSIGN_OR_RETURN(const auto reader, FileReader::Open(path));
  PARLEY_ASSIGN_OR_RETURN(const uint64_t end, reader->EndOfLastLine());
  if (end < file->size()) PARLEY_RETURN_IF_ERROR(file->Cut(end));
  return absl::WrapUnique(new MetricsLog(path, std::move(file)));
}

absl::Status MetricsLog::Append(const RoundReport& report) {
  return file_->Append(ToJsonLine(report) + "\n");
}

absl::StatusOr<double> MetricsLog::DropAfter(int64_t round) {
  uint64_t end = 0;
  double seconds = 0;
  PARLEY_RETURN_IF_ERROR(ForEachRoundFromEnd(
      path_, [&](const absl::StatusOr<RoundReport>& report, LinePlace place) {
        if (!report.ok() || report->round > round) return true;
        end = place.end;
        seconds = report->elapsed_seconds;
        return false;
      }));
  PARLEY_RETURN_IF_ERROR(file_->Cut(end));
  return seconds;
}

absl::Status ForEachRound(const std::string& path,
                          const std::function<void(RoundReport)>& take) {
  MetricsPosition position;
  return ForEachNewRound(path, &position, [&](RoundReport report, int64_t) {
    take(std::move(report));
  });
}

absl::Status ForEachNewRound(
    const std::string& path, MetricsPosition* position,
    const std::function<void(RoundReport, int64_t begin)>& take) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return FileError("read", path);
  file.seekg(position->bytes);
  std::string line;
  while (std::getline(file, line) && !file.eof()) {
    absl::StatusOr<RoundReport> report = FromJsonLine(line);
    if (!report.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat(path, " is damaged at line ", position->lines + 1,
                       " (restore the file or delete that line): ",
                       report.status().message()));
    }
    const int64_t begin = position->bytes;
    position->bytes += static_cast<int64_t>(line.size()) + 1;
    ++position->lines;
    take(*std::move(report), begin);
  }
  if (file.bad()) return FileError("read", path);
  return absl::OkStatus();
}

absl::Status ForEachRoundFromEnd(
    const std::string& path,
    const std::function<bool(const absl::StatusOr<RoundReport>&, LinePlace)>&
        take) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(path));
  uint64_t begin = file->size();
  std::string text;  // from `begin` to the end of the line that is next
  const auto read_on = [&]() -> absl::Status {
    const uint64_t more =
        std::min(begin, std::max<uint64_t>(text.size(), 1 << 16));
    PARLEY_ASSIGN_OR_RETURN(const std::string before,
                            file->Read(begin - more, more));
    text.insert(0, before);
    begin -= more;
    return absl::OkStatus();
  };
  while (begin > 0 && text.find('\n') == std::string::npos) {
    PARLEY_RETURN_IF_ERROR(read_on());
  }
  text.resize(text.rfind('\n') + 1);  // to nothing where there is none
  while (true) {
    const size_t newline =
        text.size() < 2 ? std::string::npos : text.rfind('\n', text.size() - 2);
    if (newline == std::string::npos && begin > 0) {
      PARLEY_RETURN_IF_ERROR(read_on());
      continue;
    }
    if (text.empty()) return absl::OkStatus();
    const size_t from = newline == std::string::npos ? 0 : newline + 1;
    if (!take(FromJsonLine(text.substr(from, text.size() - 1 - from)),
              {begin + from, begin + text.size()})) {
      return absl::OkStatus();
    }
    text.resize(from);
  }
}

absl::StatusOr<std::vector<RoundReport>> ReadMetrics(const std::string& path) {
  std::vector<RoundReport> reports;
  PARLEY_RETURN_IF_ERROR(ForEachRound(
      path, [&](RoundReport report) { reports.push_back(std::move(report)); }));
  return reports;
}

}  // namespace parley
