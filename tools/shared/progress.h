// How a run's progress looks: one live line on a terminal, else a line a round;
// and lines on what goes wrong: which clients fail and why, whom it waits for.
#ifndef PARLEY_TOOLS_SHARED_PROGRESS_H_
#define PARLEY_TOOLS_SHARED_PROGRESS_H_

#include <cstdint>
#include <cstdio>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/base/mutex.h"
#include "common/report/round_report.h"
#include "common/report/run_status.h"
#include "parley/v1/admin.pb.h"

namespace parley {

// "1.2 MB": powers of 1000, as links are measured.
std::string FormatSize(uint64_t bytes);
// "0:07", "12:34", "1:02:03".
std::string FormatSpan(absl::Duration span);
// "loss 0.5123  accuracy 81.2 %", or what there is of it. If `measures` say
// that these are noised, they get their NoiseMargin, as in "81.2 ± 3.4 %".
std::string FormatQuality(std::optional<double> loss,
                          std::optional<double> accuracy,
                          const std::map<std::string, double>& measures = {});
// The same without the words, for one of the two.
std::string FormatLoss(double loss,
                       const std::map<std::string, double>& measures);
std::string FormatAccuracy(double accuracy,
                           const std::map<std::string, double>& measures);
// Returns RunStatus.measures in the form that these functions take.
std::map<std::string, double> MeasuresOf(const v1::RunStatus& status);

// Returns "personal loss 0.2123  accuracy 91.2 %" for an evaluation on held-out
// rows with personal.ditto, and otherwise nothing.
std::string FormatPersonal(const EvaluationReport& held_out);

// Returns a text such as "ε 1.24", rounded up, or nothing without privacy.dp.
std::string FormatEpsilon(std::optional<double> epsilon);

// "gap 0.1234  log-loss -12.346", or what there is of it: of
// diagnostics.direction_gap.
std::string FormatDirection(std::optional<double> gap,
                            std::optional<double> log_loss);

// "consensus 0.0123  contraction 0.804 (ρ 0.805)", or what there is of it: how
// far apart the peers of a gossip run are, and what a round's mixing did about
// it, at most ρ.
std::string FormatMixing(std::optional<double> consensus,
                         std::optional<double> contraction,
                         std::optional<double> rho);

// One line per row, after `margin`, with aligned columns. There is at least one
// row, and all have the same number of cells.
std::string FormatTable(const std::vector<std::vector<std::string>>& rows,
                        absl::string_view margin = "");

int64_t CommittedRounds(const v1::RunStatus& status);

// At most `width` characters:
// round 7/40 [###.....]  loss 0.5123  acc 81.2 %  train 3/10, slowest 45 %
//   ↑1.2 MB ↓1.2 MB  ETA 0:42
std::string FormatLiveLine(const v1::RunStatus& status, int width);

// The line about the rounds committed so far.
std::string FormatRoundLine(const v1::RunStatus& status);

// Thread-safe.
class ProgressPrinter {
 public:
  // `out` is borrowed; it is asked whether it is a terminal.
  explicit ProgressPrinter(std::FILE* out);
  // As if it were or were not one, `width` characters wide.
  ProgressPrinter(std::FILE* out, bool terminal, int width);
  ~ProgressPrinter();

  void Update(const v1::RunStatus& status);
  // A line of its own, above the live one.
  void Say(absl::string_view line);
  // Ends the live line, so that other output can follow it.
  void EndLine();

 private:
  void SayLocked(absl::string_view line) REQUIRES(mu_);
  // Each failure of a client once.
  void TellFailures(const v1::RunStatus& status) REQUIRES(mu_);
  // Whom it waits for, every so often.
  void TellWaiting(const v1::RunStatus& status) REQUIRES(mu_);
  // Prints each warning once, and the sites' figures every half minute.
  void PrintFindings(const v1::RunStatus& status) REQUIRES(mu_);
  void Clear() REQUIRES(mu_);

  std::FILE* const out_;
  const bool terminal_;
  const int fixed_width_;  // 0: ask the terminal
  Mutex mu_;
  std::string live_ GUARDED_BY(mu_);  // the line that stands there
  int64_t told_rounds_ GUARDED_BY(mu_) = 0;
  absl::Time told_waiting_ GUARDED_BY(mu_) = absl::InfinitePast();
  absl::Time printed_figures_ GUARDED_BY(mu_) = absl::InfinitePast();
  int64_t figures_round_ GUARDED_BY(mu_) = 1;  // Round 1 has no idle share.
  std::set<std::string> told_failures_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_PROGRESS_H_
