// A run as a report shows it, read from its folder.
#ifndef PARLEY_COMMON_REPORT_REPORT_RUN_H_
#define PARLEY_COMMON_REPORT_REPORT_RUN_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "common/base/warning.h"
#include "common/data/splits/partition.h"
#include "common/report/gossip_facts.h"
#include "common/report/run_history.h"
#include "parley/v1/provenance.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct ReportRun {
  std::string name;
  std::string state;   // "finished", "stopped", "failed", "running", ...
  std::string reason;  // for it
  int64_t planned_rounds = 0;
  std::string run_file;  // its text
  RunHistory history;
  // What diagnostics.direction_gap knew before the first round, in sentences.
  std::vector<std::string> direction;
  std::vector<std::string> findings;  // Those of the run's `choice`.
  std::vector<std::string> privacy;   // PrivacySentences
  Warnings warnings;
  std::optional<GossipFacts> gossip;  // of a gossip run
  Json loop;                          // LoopFigures::ToJson, or null
  Json description;                   // description.json, or null
  Json chosen;                        // As ReadChosenRound sets it, or null.
  Json result;                        // The workload's, or null.
  std::string result_name;            // As WorkloadReport::name.
  // Unless the run only describes, as the description has its own.
  std::optional<v1::Provenance> provenance;
  // What the model's classes are called; empty: it has none, or they are not
  // known.
  std::vector<std::string> classes;
  // Rows by part and label: at most kMaxLabelCells counts, of the first parts.
  LabelHistogram labels;
  // The class of each of labels.labels, as an index of `classes`.
  std::vector<size_t> label_classes;
  int64_t parts = 0;       // of which labels.counts shows the first
  std::string labels_why;  // Why the labels of data.train are not counted.
};

inline constexpr int64_t kMaxLabelCells = 50'000;

// All but the state and the history. Where `config` names data.train, it is
// read for the labels; if it cannot be, labels_why says so.
ReportRun DescribeRun(const v1::RunConfig& config);

// The clients whose updates have counted in a run.
class CountedClients {
 public:
  // A run with cohort.check_in_seconds keeps only a hash of each name.
  void Add(const v1::RunConfig& config, const RoundReport& round);

  const std::set<std::string>& sites() const { return sites_; }
  size_t devices() const { return devices_.size(); }
  // Describes a site that has counted in under half of the rounds, although all
  // of them would have asked it. Returns an empty string if there is none.
  std::string MostlyAbsent() const;

 private:
  std::set<std::string> sites_;
  std::map<std::string, int64_t> site_rounds_;
  int64_t rounds_ = 0;
  absl::flat_hash_set<uint64_t> devices_;
};

// Reads the description, result, provenance and chosen round that `folder` has
// so far, for a run whose rounds used `counted`. Adds their warnings to those
// of `run`.
absl::Status ReadResults(const std::string& folder, const v1::RunConfig& config,
                         const CountedClients& counted, ReportRun* run);

// DescribeRun with the results, and the history from `folder`/metrics.jsonl,
// which may be missing. Errors as ForEachRound.
absl::StatusOr<ReportRun> ReadReportRun(const std::string& folder,
                                        const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_REPORT_RUN_H_
