#include "tools/shared/progress.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "common/base/map_lookup.h"
#include "common/base/utf8.h"
#include "common/base/visible_text.h"
#include "common/config/goals.h"
#include "common/measures/personal_measures.h"
#include "common/report/loop_figures.h"
#include "common/report/run_status.h"

namespace parley {
namespace {

constexpr int kMostCells = 20;
constexpr int kLeastCells = 5;
// How often the same wait is told about anew.
constexpr absl::Duration kWaitLines = absl::Seconds(10);
constexpr int kUsualWidth = 80;
// Of clients that fail: lines at once, and what is remembered so as not to be
// said again.
constexpr int kMostFailureLines = 5;
constexpr size_t kMostFailures = 1000;

// For clients, or for its turn.
bool Waits(const v1::RunStatus& status) {
  return (status.state() == v1::WAITING || status.state() == v1::QUEUED) &&
         !status.detail().empty();
}

// How far apart the peers of a gossip run are that goes on: it waits for
// nobody.
std::string Spread(const v1::RunStatus& status) {
  const bool gossips =
      status.state() == v1::RUNNING && status.phase() == "gossip";
  return gossips ? VisibleText(status.detail()) : "";
}

std::optional<double> ValueIf(bool present, double value) {
  return present ? std::optional(value) : std::nullopt;
}

std::string Quality(const v1::RunStatus& status) {
  return FormatQuality(ValueIf(status.has_loss(), status.loss()),
                       ValueIf(status.has_accuracy(), status.accuracy()),
                       MeasuresOf(status));
}

template <typename Map>
std::string PersonalQuality(const Map& measures) {
  const std::string quality =
      FormatQuality(FindValue(measures, kPersonalLoss),
                    FindValue(measures, kPersonalAccuracy));
  return quality.empty() ? "" : absl::StrCat("personal ", quality);
}

std::string PrivacyLoss(const v1::RunStatus& status) {
  return FormatEpsilon(ValueIf(status.has_epsilon(), status.epsilon()));
}

std::string KnownDevices(const v1::RunStatus& status) {
  return status.has_fleet() ? absl::StrCat("devices ", status.fleet().known())
                            : "";
}

std::string Direction(const v1::RunStatus& status) {
  return FormatDirection(
      ValueIf(status.has_direction_gap(), status.direction_gap()),
      ValueIf(status.has_log_loss(), status.log_loss()));
}

std::string Mixing(const v1::RunStatus& status) {
  return FormatMixing(
      ValueIf(status.has_consensus_distance(), status.consensus_distance()),
      ValueIf(status.has_contraction(), status.contraction()),
      ValueIf(status.has_expected_contraction(),
              status.expected_contraction()));
}

// What the clients have sent and received; of a gossip run each peer of them.
std::string Traffic(const v1::RunStatus& status) {
  const uint64_t peers =
      status.phase() == "gossip" ? std::max(status.asked(), 1) : 1;
  return absl::StrCat("↑", FormatSize(status.bytes_up() / peers), " ↓",
                      FormatSize(status.bytes_down() / peers),
                      peers > 1 ? " per peer" : "");
}

// ", slowest 12 %", of those that say how far they are; else nothing.
std::string Slowest(const v1::RunStatus& status) {
  if (status.phase() == "gossip") return "";  // theirs is of the whole run
  double least = 2;
  for (const v1::ClientStatus& client : status.client()) {
    if (client.has_progress()) least = std::min(least, client.progress());
  }
  if (least > 1) return "";
  return absl::StrCat(", slowest ", static_cast<int>(100 * least), " %");
}

// UTF-8 characters begin with any byte but these.
bool Continues(char c) {
  return (static_cast<unsigned char>(c) & 0xC0) == 0x80;
}

int Characters(const std::string& text) {
  return static_cast<int>(CountCharacters(text));
}

// The first `width` characters, and no part of one.
std::string Truncate(const std::string& text, int width) {
  int characters = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    if (!Continues(text[i]) && characters++ == width) return text.substr(0, i);
  }
  return text;
}

// Says so if the scores that follow are of an earlier round.
std::string ScoredRound(const v1::RunStatus& status) {
  const auto best = FindValue(status.measures(), kBestRound);
  if (!best || *best == static_cast<double>(status.round())) return "";
  return absl::StrFormat("best round %.0f:", *best);
}

// The live line with a bar of so many cells; 0: none.
std::string Compose(const v1::RunStatus& status, int cells, bool with_phase) {
  std::vector<std::string> parts;
  std::string head =
      absl::StrCat("round ", status.round(), "/", status.rounds());
  if (cells > 0) {
    const int64_t rounds = std::max<int64_t>(status.rounds(), 1);
    const int64_t full =
        cells * std::min(CommittedRounds(status), rounds) / rounds;
    absl::StrAppend(&head, " [", std::string(full, '#'),
                    std::string(cells - full, '.'), "]");
  }
  parts.push_back(std::move(head));
  if (std::string scored = ScoredRound(status); !scored.empty())
    parts.push_back(std::move(scored));
  if (status.has_loss()) {
    parts.push_back("loss " + FormatLoss(status.loss(), MeasuresOf(status)));
  }
  if (status.has_accuracy()) {
    parts.push_back("acc " +
                    FormatAccuracy(status.accuracy(), MeasuresOf(status)));
  }
  if (const auto own = FindValue(status.measures(), kPersonalAccuracy)) {
    parts.push_back(absl::StrFormat("personal %.1f %%", 100 * *own));
  } else if (const auto loss = FindValue(status.measures(), kPersonalLoss)) {
    parts.push_back(absl::StrFormat("personal %.4f", *loss));
  }
  for (std::string text :
       {PrivacyLoss(status), Spread(status), Direction(status), Mixing(status),
        KnownDevices(status)}) {
    if (!text.empty()) parts.push_back(std::move(text));
  }
  if (Waits(status)) {
    parts.push_back(VisibleText(status.detail()));
  } else if (status.asked() > 0) {
    parts.push_back(absl::StrCat(with_phase ? status.phase() + " " : "",
                                 status.done(), "/", status.asked(),
                                 with_phase ? Slowest(status) : ""));
  }
  parts.push_back(Traffic(status));
  // A last round that takes longer than the others has no time left, and goes
  // on.
  if (status.eta_seconds() >= 0.5) {
    parts.push_back(
        absl::StrCat("ETA ", FormatSpan(absl::Seconds(status.eta_seconds()))));
  }
  return absl::StrJoin(parts, "  ");
}

}  // namespace

std::string FormatSize(uint64_t bytes) {
  constexpr const char* kUnits[] = {"B", "kB", "MB", "GB", "TB", "PB", "EB"};
  double value = static_cast<double>(bytes);
  size_t unit = 0;
  // 999.5 would be written as 1000.
  while (value >= 999.5 && unit + 1 < std::size(kUnits)) {
    value /= 1000;
    ++unit;
  }
  const int decimals = unit > 0 && value < 99.95 ? 1 : 0;
  return absl::StrFormat("%.*f %s", decimals, value, kUnits[unit]);
}

std::string FormatSpan(absl::Duration span) {
  const int64_t s = std::max<int64_t>(
      absl::ToInt64Seconds(span + absl::Milliseconds(500)), 0);
  if (s >= 3600) {
    return absl::StrFormat("%d:%02d:%02d", s / 3600, s / 60 % 60, s % 60);
  }
  return absl::StrFormat("%d:%02d", s / 60, s % 60);
}

std::map<std::string, double> MeasuresOf(const v1::RunStatus& status) {
  return {status.measures().begin(), status.measures().end()};
}

std::string FormatLoss(double loss,
                       const std::map<std::string, double>& measures) {
  std::string text = std::abs(loss) < 1e6 ? absl::StrFormat("%.4f", loss)
                                          : absl::StrFormat("%.3g", loss);
  const double margin = NoiseMargin(measures, "loss");
  if (margin > 0) absl::StrAppendFormat(&text, " ± %.3g", margin);
  return text;
}

std::string FormatAccuracy(double accuracy,
                           const std::map<std::string, double>& measures) {
  const double margin = NoiseMargin(measures, "accuracy");
  return margin > 0
             ? absl::StrFormat("%.1f ± %.1f %%", 100 * accuracy, 100 * margin)
             : absl::StrFormat("%.1f %%", 100 * accuracy);
}

std::string FormatQuality(std::optional<double> loss,
                          std::optional<double> accuracy,
                          const std::map<std::string, double>& measures) {
  std::vector<std::string> parts;
  if (loss) {
    parts.push_back("loss " + FormatLoss(*loss, measures));
  } else if (const auto local = FindValue(measures, kLocalLoss)) {
    parts.push_back("local loss " + FormatLoss(*local, {}));
  }
  if (accuracy)
    parts.push_back("accuracy " + FormatAccuracy(*accuracy, measures));
  return absl::StrJoin(parts, "  ");
}

std::string FormatPersonal(const EvaluationReport& held_out) {
  return PersonalQuality(held_out.measures);
}

std::string FormatEpsilon(std::optional<double> epsilon) {
  if (!epsilon) return "";
  return absl::StrFormat("ε %.2f", std::ceil(*epsilon * 100 - 1e-9) / 100);
}

std::string FormatDirection(std::optional<double> gap,
                            std::optional<double> log_loss) {
  std::vector<std::string> parts;
  if (gap.has_value()) parts.push_back(absl::StrFormat("gap %.4g", *gap));
  if (log_loss.has_value()) {
    parts.push_back(absl::StrFormat("log-loss %.5g", *log_loss));
  }
  return absl::StrJoin(parts, "  ");
}

std::string FormatMixing(std::optional<double> consensus,
                         std::optional<double> contraction,
                         std::optional<double> rho) {
  std::vector<std::string> parts;
  if (consensus) parts.push_back(absl::StrFormat("consensus %.3g", *consensus));
  if (contraction) {
    parts.push_back(absl::StrFormat("contraction %.3f", *contraction));
    if (rho) absl::StrAppendFormat(&parts.back(), " (ρ %.3f)", *rho);
  }
  return absl::StrJoin(parts, "  ");
}

std::string FormatTable(const std::vector<std::vector<std::string>>& rows,
                        absl::string_view margin) {
  std::vector<size_t> width(rows[0].size());
  for (const auto& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) {
      width[i] = std::max(width[i], row[i].size());
    }
  }
  std::string text;
  for (const auto& row : rows) {
    absl::StrAppend(&text, margin);
    for (size_t i = 0; i + 1 < row.size(); ++i) {
      absl::StrAppendFormat(&text, "%-*s  ", static_cast<int>(width[i]),
                            row[i]);
    }
    absl::StrAppend(&text, row.back(), "\n");
  }
  return text;
}

int64_t CommittedRounds(const v1::RunStatus& status) {
  // While it runs, `round` is the one under way.
  return status.state() == v1::RUNNING
             ? std::max<int64_t>(status.round() - 1, 0)
             : status.round();
}

std::string FormatLiveLine(const v1::RunStatus& status, int width) {
  // A narrow terminal gets a shorter bar, then none, then no phase.
  std::string line;
  for (int cells = kMostCells; cells >= kLeastCells; --cells) {
    line = Compose(status, cells, true);
    if (Characters(line) <= width) return line;
  }
  line = Compose(status, 0, true);
  if (Characters(line) > width) line = Compose(status, 0, false);
  return Truncate(line, width);
}

std::string FormatRoundLine(const v1::RunStatus& status) {
  std::string line =
      absl::StrCat("round ", CommittedRounds(status), "/", status.rounds());
  for (const std::string& part :
       {ScoredRound(status), Quality(status),
        PersonalQuality(status.measures()), PrivacyLoss(status), Spread(status),
        Direction(status), Mixing(status), KnownDevices(status),
        Traffic(status), FormatSpan(absl::Seconds(status.seconds()))}) {
    if (!part.empty()) absl::StrAppend(&line, "  ", part);
  }
  return line;
}

ProgressPrinter::ProgressPrinter(std::FILE* out)
    : ProgressPrinter(out, isatty(fileno(out)) == 1, 0) {}

ProgressPrinter::ProgressPrinter(std::FILE* out, bool terminal, int width)
    : out_(out), terminal_(terminal), fixed_width_(width) {}

ProgressPrinter::~ProgressPrinter() { EndLine(); }

void ProgressPrinter::EndLine() {
  MutexLock lock(mu_);
  if (live_.empty()) return;
  live_.clear();
  std::fputs("\n", out_);
  std::fflush(out_);
}

void ProgressPrinter::Update(const v1::RunStatus& status) {
  MutexLock lock(mu_);
  if (!HasEnded(status.state())) TellFailures(status);
  PrintFindings(status);
  if (terminal_) {
    int width = fixed_width_;
    if (winsize size; width == 0) {
      const bool known = ioctl(fileno(out_), TIOCGWINSZ, &size) == 0;
      width = known && size.ws_col > 0 ? size.ws_col : kUsualWidth;
    }
    // The last column stays free: some terminals wrap when it is written.
    const std::string line = FormatLiveLine(status, width - 1);
    if (status.state() == v1::RUNNING) TellWaiting(status);
    if (line == live_) return;
    Clear();
    std::fputs(line.c_str(), out_);
    live_ = line;
  } else if (const int64_t rounds = CommittedRounds(status);
             rounds > told_rounds_) {
    told_rounds_ = rounds;
    told_waiting_ = absl::InfinitePast();
    absl::FPrintF(out_, "%s\n", FormatRoundLine(status));
  } else if (!HasEnded(status.state())) {
    TellWaiting(status);
  }
  std::fflush(out_);
}

void ProgressPrinter::Say(absl::string_view line) {
  MutexLock lock(mu_);
  SayLocked(line);
}

void ProgressPrinter::SayLocked(absl::string_view line) {
  Clear();
  absl::FPrintF(out_, "%s\n", VisibleText(line, "\n"));
  std::fputs(live_.c_str(), out_);
  std::fflush(out_);
}

void ProgressPrinter::TellFailures(const v1::RunStatus& status) {
  int told = 0, untold = 0;
  for (const v1::ClientStatus& client : status.client()) {
    if (client.reason().empty()) continue;
    const std::string& reason = client.reason();
    // Gossip omits the subject.
    const absl::string_view event = absl::StripPrefix(reason, "the client ");
    const bool is_gone = client.cause().code() == v1::Cause::CLIENT_GONE;
    std::string line =
        VisibleText(is_gone ? absl::StrCat(client.name(), " ", event)
                            : absl::StrCat(client.name(), " ", client.state(),
                                           ": ", reason));
    if (told_failures_.contains(line)) continue;
    if (told_failures_.size() >= kMostFailures) told_failures_.clear();
    if (told++ < kMostFailureLines) {
      SayLocked(line);
    } else {
      ++untold;
    }
    told_failures_.insert(std::move(line));
  }
  if (untold > 0) {
    SayLocked(absl::StrCat("and ", untold, " more clients had problems"));
  }
}

void ProgressPrinter::PrintFindings(const v1::RunStatus& status) {
  const bool ended = HasEnded(status.state());
  // The summary of a short run has them soon enough.
  for (const v1::Warning& warning : status.warnings()) {
    if (!ended && status.seconds() > 10 &&
        told_failures_.insert(warning.text()).second)
      SayLocked("warning: " + warning.text());
  }
  if (status.site_figures().empty() ||
      CommittedRounds(status) <= figures_round_ ||
      (!ended && absl::Now() < printed_figures_ + absl::Seconds(30)))
    return;
  figures_round_ = CommittedRounds(status);
  printed_figures_ = absl::Now();
  SayLocked(
      absl::StripSuffix(FormatTable(SiteFiguresTable(status), "  "), "\n"));
}

void ProgressPrinter::TellWaiting(const v1::RunStatus& status) {
  if (status.detail().empty() || !Spread(status).empty() ||
      absl::Now() < told_waiting_ + kWaitLines) {
    return;
  }
  told_waiting_ = absl::Now();
  SayLocked(VisibleText(status.detail()));
}

void ProgressPrinter::Clear() {
  if (!live_.empty()) std::fputs("\r\x1b[K", out_);
}

}  // namespace parley
