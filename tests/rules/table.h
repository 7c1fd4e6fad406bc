// The table that holds every workload against every shared rule. Its rows are
// in table.cc, and its columns in rules.cc.
#ifndef PARLEY_TESTS_RULES_TABLE_H_
#define PARLEY_TESTS_RULES_TABLE_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "parley/v1/provenance.pb.h"
#include "tests/rules/federation.h"

namespace parley::rules {

// What one rule means for one workload.
struct Cell {
  enum Verdict {
    kUnfilled,  // This fails the test.
    kHolds,
    // At least once, the product refuses with a message that contains `reason`.
    // If it does not refuse, the rule holds.
    kRefused,
    kNotApplicable,  // `reason` says why.
  };
  Verdict verdict = kUnfilled;
  const char* reason = "";
};

// The rules for failures. They apply with and without a secure sum.
struct FailureCells {
  Cell lost_site = {};
  Cell returning_site = {};
  Cell changed_file = {};
  Cell resume = {};
  Cell takeover = {};
};

// What a finished run has produced, in terms that all workloads share.
struct Result {
  std::string bits;  // All of it.
  // If the result is a function of the pooled rows, its numbers, rounded so
  // that they do not depend on the course of the run.
  std::string statistic = "";
  std::set<std::string> sites = {};  // Those of its last step.
  std::optional<int64_t> rows = {};  // Theirs, unless they are private.
  v1::Provenance provenance = {};
};

struct Row {
  const char* name;
  // It reads the sites' files (SiteOptions), and does not set `cohort.min`.
  const char* run_file;
  // The row whose final model the run finds in start.safetensors, if any.
  const char* starts_from = nullptr;
  // The run has `gossip`, and does not set the number of its peers.
  bool gossips = false;
  absl::StatusOr<Result> (*read_result)(const Federation&);
  // Words that a site's request and record must have for what leaves the site.
  const char* discloses;

  FailureCells plain = {};
  Cell secure_sum = {};
  FailureCells secure = {};
  Cell approval = {};
  Cell record = {};
  Cell min_rows_of_filter = {};
  Cell min_rows_of_file = {};
  Cell provenance = {};
  Cell delivery = {};
};

// One cell, with all that its check needs.
struct Case {
  const Row* row;
  std::string rule;
  void (*check)(const Case&);
  Cell cell;
  bool secure = false;  // The run has privacy.secure_sum.
};

const std::vector<Row>& AllRows();

// Returns a case for each rule.
std::vector<Case> CasesOf(const Row& row);

}  // namespace parley::rules

#endif  // PARLEY_TESTS_RULES_TABLE_H_
