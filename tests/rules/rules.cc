// The columns of the table: one check for each rule, for any row.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <tuple>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/report/metrics_log.h"
#include "modules/governance/client/approvals.h"
#include "modules/governance/client/site_record.h"
#include "modules/tables/survey/provenance.h"
#include "tests/rules/table.h"
#include "tests/support/status_matchers.h"

namespace parley::rules {
namespace {

// Whatever happens to one site happens to kWest. A secure sum of five sites
// survives the loss of one.
constexpr char kWest[] = "west";
const std::set<std::string> kOtherSites = {"centre", "east", "north", "south"};

bool Contains(const std::string& text, const std::string& part) {
  return absl::StrContains(text, part);
}

// A run of a row that nothing has disturbed.
struct Reference {
  Result result;
  int questions = 0;  // To kWest.
};
const Reference& ReferenceOf(const Row& row, bool secure,
                             int west_rows = kSiteRows);

struct RunOptions {
  std::vector<std::string> overrides = {};
  std::optional<SiteOptions> west = SiteOptions();  // If it takes part.
  bool west_refuses = false;  // The run is meant to go without it.
  bool has_standby = false;
};

// Starts the coordinator and the sites, or returns why the run is refused.
absl::StatusOr<std::unique_ptr<Federation>> Launch(const Row& row, bool secure,
                                                   RunOptions options = {}) {
  const auto earlier = std::ranges::find_if(AllRows(), [&row](const Row& one) {
    return row.starts_from && std::string(row.starts_from) == one.name;
  });
  const std::string start =
      row.starts_from ? ReferenceOf(*earlier, false).result.bits : "";
  std::vector<std::string>& overrides = options.overrides;
  overrides.insert(overrides.begin(),
                   {options.west ? "cohort.min=5" : "cohort.min=4",
                    "limits.unfit_seconds=300"});
  if (row.gossips) {
    // Gossip has no cohort to expect, but a fixed number of peers.
    std::erase(overrides, "cohort.expected=5");
    const bool has_west = options.west && !options.west_refuses;
    overrides.push_back(
        absl::StrCat("data.partition.parts=", has_west ? 5 : 4));
  }
  if (secure) overrides.emplace_back("privacy.secure_sum={}");
  auto run = std::make_unique<Federation>(row.run_file, overrides,
                                          options.has_standby);
  std::ofstream(run->root() + "/start.safetensors") << start;
  PARLEY_RETURN_IF_ERROR(run->StartCoordinator());
  if (options.west) run->StartSite(kWest, *options.west);
  for (const std::string& site : kOtherSites) run->StartSite(site);
  return run;
}

// Returns the result, or the reason why the run has failed. Also checks what
// must be true however a run ends.
absl::StatusOr<Result> Complete(const Row& row, Federation& run) {
  const v1::RunStatus status = run.RunToEnd();
  EXPECT_OK(run.CheckSecureSums());
  // With too_few: WAIT, a run that its sites refuse is blocked and does not
  // fail. A gossip run waits for the peers that it lacks.
  if (status.state() == v1::FAILED || status.blocked() ||
      (row.gossips && status.state() != v1::FINISHED)) {
    return absl::AbortedError(status.detail());
  }
  if (status.state() != v1::FINISHED) {
    ADD_FAILURE() << "the run does not end: " << status.detail();
    return absl::DeadlineExceededError("the run does not end");
  }
  int64_t rounds = 0;
  if (status.round() > 0) {
    EXPECT_OK(ForEachRound(
        run.run_folder() + "/metrics.jsonl",
        [&](const RoundReport& round) { EXPECT_EQ(round.round, ++rounds); }));
  }
  EXPECT_EQ(rounds, status.round());
  return row.read_result(run);
}

// kWest takes part unless `west_rows` is 0.
const Reference& ReferenceOf(const Row& row, bool secure, int west_rows) {
  static std::map<std::tuple<const Row*, bool, int>, Reference> known;
  const auto [entry, is_new] = known.try_emplace({&row, secure, west_rows});
  Reference& reference = entry->second;
  if (!is_new) return reference;
  RunOptions options = {.west = SiteOptions{.rows = west_rows}};
  if (west_rows == 0) options.west.reset();
  const auto run = Launch(row, secure, options);
  const absl::StatusOr<Result> result =
      run.ok() ? Complete(row, **run) : run.status();
  EXPECT_OK(result);
  if (!result.ok()) return reference;
  reference.result = *result;
  if (west_rows > 0) reference.questions = (*run)->site(kWest).questions;
  EXPECT_EQ(result->sites.size(), west_rows > 0 ? 5U : 4U);

  return reference;
}

// Compares the refusals that a check meets with what its cell states.
class Refusals {
 public:
  explicit Refusals(const Case& c) : cell_(c.cell) {}
  ~Refusals() {
    EXPECT_FALSE(is_due()) << "nothing was refused, but the cell states: "
                           << cell_.reason;
  }

  // Returns whether the cell states a refusal that has yet to occur.
  bool is_due() const { return cell_.verdict == Cell::kRefused && !seen_; }

  // Returns whether `status` is a refusal.
  bool Note(const absl::Status& status) {
    if (status.ok()) return false;
    seen_ = true;
    EXPECT_TRUE(cell_.verdict == Cell::kRefused &&
                absl::StrContains(status.message(), cell_.reason))
        << "the cell does not state this refusal: " << status.message();
    return true;
  }

 private:
  const Cell cell_;
  bool seen_ = false;
};

// Failures.

// Returns the numbers of the questions, with a sample that is spread evenly
// among them at the front.
constexpr size_t kSampledQuestions = 4;
std::vector<int> SampleFirst(int questions) {
  std::vector<int> order;
  const auto add = [&order](int question) {
    if (std::ranges::count(order, question) == 0) order.push_back(question);
  };
  for (const int third : {0, 1, 2, 3}) add(1 + third * (questions - 1) / 3);
  for (int question = 1; question <= questions; ++question) add(question);
  return order;
}

// For several questions in turn, starts the run, calls `disturb` when kWest has
// received that question but not yet answered it, and checks the result. The
// run gets those of the `settings` that its workload accepts.
void DisturbRuns(const Case& c, const std::vector<std::string>& settings,
                 const std::function<absl::Status(Federation&)>& disturb,
                 const std::function<void(const Result&, int moment)>& check,
                 bool has_standby = false) {
  Refusals refusals(c);
  if (refusals.Note(Launch(*c.row, c.secure).status())) return;
  RunOptions options = {.has_standby = has_standby};
  for (const std::string& setting : settings) {
    options.overrides.push_back(setting);
    if (!Launch(*c.row, c.secure, options).ok()) options.overrides.pop_back();
  }
  const int questions = ReferenceOf(*c.row, c.secure).questions;
  ASSERT_GT(questions, 0);
  const bool exhaustive = std::getenv("PARLEY_EVERY_QUESTION") != nullptr;
  size_t tried = 0;
  for (const int moment : SampleFirst(questions)) {
    if (++tried > kSampledQuestions && !exhaustive && !refusals.is_due()) break;
    SCOPED_TRACE(absl::StrCat("at question ", moment, " of ", questions));
    ASSERT_OK_AND_ASSIGN(auto run, Launch(*c.row, c.secure, options));
    ASSERT_TRUE(
        run->RunUntil([&] { return run->site(kWest).questions >= moment; }));
    if (refusals.Note(disturb(*run))) continue;
    const absl::StatusOr<Result> result = Complete(*c.row, *run);
    run.reset();  // The check may need a reference run.
    if (!refusals.Note(result.status())) check(*result, moment);
  }
}

const std::vector<std::string> kToleratesLoss = {
    "cohort.min=4", "cohort.expected=5", "cohort.quorum=0.8"};
// With rare checkpoints, a resumed run has to repeat a round.
const std::vector<std::string> kWaitForAll = {"cohort.too_few=WAIT",
                                              "checkpoints.every=2"};

void ExpectUndisturbed(const Case& c, const Result& result) {
  const Result& expected = ReferenceOf(*c.row, c.secure).result;
  EXPECT_EQ(result.bits, expected.bits);
  EXPECT_EQ(result.sites, expected.sites);
  EXPECT_EQ(ProvenanceText(result.provenance),
            ProvenanceText(expected.provenance));
}

// The run finishes without the site. A statistic is that of the sites and rows
// that it states, and never a mixture.
void CheckLostSite(const Case& c) {
  const auto kill = [](Federation& run) {
    run.KillSite(kWest);
    return absl::OkStatus();
  };
  DisturbRuns(c, kToleratesLoss, kill, [&c](Result result, int moment) {
    const bool has_west = result.sites.erase(kWest) > 0;
    EXPECT_EQ(result.sites, kOtherSites);
    EXPECT_FALSE(has_west && moment == 1);
    if (result.statistic.empty()) return;
    const Result& expected =
        ReferenceOf(*c.row, c.secure, has_west ? kSiteRows : 0).result;
    EXPECT_EQ(result.statistic, expected.statistic);
    EXPECT_EQ(result.rows, expected.rows);
  });
}

// Kills kWest's client, and restarts it after its lease has expired.
std::function<absl::Status(Federation&)> RestartWestWith(int rows) {
  return [rows](Federation& run) {
    run.KillSite(kWest);
    run.RunFor(absl::Seconds(30));
    run.StartSite(kWest, {.rows = rows});
    return absl::OkStatus();
  };
}

// A run that waits for the site has the same result as without the failure.
void CheckReturningSite(const Case& c) {
  DisturbRuns(
      c, kWaitForAll, RestartWestWith(kSiteRows),
      [&c](const Result& result, int) { ExpectUndisturbed(c, result); });
}

// If the site returns with one more row, the result rests on either its old or
// its new file. No secure sum is opened for both, which would reveal that row.
void CheckChangedFile(const Case& c) {
  const auto check = [&c](const Result& result, int moment) {
    EXPECT_EQ(result.sites.size(), 5U);
    if (!result.rows) return;
    const Result& before = ReferenceOf(*c.row, c.secure).result;
    const Result& expected =
        ReferenceOf(*c.row, c.secure, kSiteRows + 1).result;
    ASSERT_EQ(expected.rows, *before.rows + 1);
    if (moment > 1 && result.rows == before.rows) {
      return ExpectUndisturbed(c, result);
    }
    EXPECT_EQ(result.rows, expected.rows);
    EXPECT_EQ(result.statistic, expected.statistic);
    EXPECT_TRUE(moment > 1 || result.bits == expected.bits);
  };
  DisturbRuns(c, kWaitForAll, RestartWestWith(kSiteRows + 1), check);
}

// A run that is resumed after a power failure has the same result.
void CheckResume(const Case& c) {
  const auto crash = [](Federation& run) {
    run.CrashCoordinator();
    run.RunFor(absl::Seconds(30));
    return run.StartCoordinator();
  };
  DisturbRuns(c, kWaitForAll, crash, [&c](const Result& result, int) {
    ExpectUndisturbed(c, result);
  });
}

// So has a run that a standby takes over from a leader that has died.
void CheckTakeover(const Case& c) {
  DisturbRuns(
      c, kWaitForAll, &Federation::TakeOver,
      [&c](const Result& result, int) { ExpectUndisturbed(c, result); },
      /*has_standby=*/true);
}

// A site's controls.

// A site that requires a secure sum sends nothing to a run without one. With
// one, all answers are masked and a statistic is the same.
void CheckSecureSum(const Case& c) {
  const RunOptions strict = {.west = SiteOptions{.site_file = "secure_sum {}"}};
  {
    ASSERT_OK_AND_ASSIGN(const auto run, Launch(*c.row, false, strict));
    run->RunFor(absl::Minutes(1));
    EXPECT_EQ(run->site(kWest).answers, 0);
    EXPECT_PRED2(Contains, run->status().detail(), "(secure_sum in its site");
  }
  const Result& plain = ReferenceOf(*c.row, false).result;
  Refusals refusals(c);
  const auto run = Launch(*c.row, true, strict);
  if (refusals.Note(run.status())) return;
  ASSERT_OK_AND_ASSIGN(const Result result, Complete(*c.row, **run));
  EXPECT_EQ(result.statistic, plain.statistic);
  EXPECT_EQ(result.sites, plain.sites);
  EXPECT_EQ(result.rows, plain.rows);
}

absl::StatusOr<RecordEntry> OnlyRecordEntry(const SiteTrace& site) {
  PARLEY_ASSIGN_OR_RETURN(SiteRecord record,
                          ReadSiteRecord(RecordFolder(site.state_folder)));
  std::erase_if(record.entries, [](const RecordEntry& entry) {
    return !entry.run.holds().empty();
  });
  if (record.entries.size() == 1) return record.entries.front();
  return absl::InternalError(
      absl::StrCat("the record has ", record.entries.size(), " entries"));
}

// A site sends nothing before its approval, or after a rejection. One approval
// covers the whole run, and enters the record.
void CheckApproval(const Case& c) {
  ReferenceOf(*c.row, false);
  for (const Decision decision : {Decision::kRejected, Decision::kApproved}) {
    ASSERT_OK_AND_ASSIGN(
        const auto run,
        Launch(*c.row, false,
               {.west = SiteOptions{.site_file = "approval {}"}}));
    const SiteTrace& west = run->site(kWest);
    run->RunFor(absl::Minutes(2));
    EXPECT_EQ(west.answers, 0);
    EXPECT_PRED2(Contains, run->status().detail(), "approval (west)");
    const ApprovalFolder folder(west.state_folder + "/" + kApprovalsFolder);
    ASSERT_OK_AND_ASSIGN(const auto requests, folder.List());
    ASSERT_EQ(requests.size(), 1U);
    ASSERT_OK(folder.Decide(requests.front(), decision, "ann"));
    if (decision == Decision::kRejected) {
      run->RunFor(absl::Minutes(1));
      EXPECT_EQ(west.answers, 0);
      EXPECT_PRED2(Contains, run->status().detail(), "rejected");
      continue;
    }
    ASSERT_OK_AND_ASSIGN(const Result result, Complete(*c.row, *run));
    ExpectUndisturbed(c, result);
    ASSERT_OK_AND_ASSIGN(const RecordEntry entry, OnlyRecordEntry(west));
    EXPECT_EQ(entry.run.approval().request_id(), requests.front().id);
    EXPECT_EQ(entry.run.approval().by(), "ann");
  }
}

// A site's record counts every answer, and says what the answers contain.
void CheckRecord(const Case& c) {
  ASSERT_OK_AND_ASSIGN(const auto run, Launch(*c.row, false));
  ASSERT_OK(Complete(*c.row, *run));
  const SiteTrace& west = run->site(kWest);
  ASSERT_OK_AND_ASSIGN(const RecordEntry entry, OnlyRecordEntry(west));
  EXPECT_GT(west.answers, 0);
  EXPECT_EQ(entry.counts.answers, static_cast<uint64_t>(west.answers));
  std::string leaves;
  for (const v1::RequestText::Line& line : entry.run.text().leaves()) {
    absl::StrAppend(&leaves, line.label(), ": ", line.text(), "\n");
  }
  EXPECT_PRED2(Contains, leaves, c.row->discloses);
}

// The filter leaves kWest 24 rows, and the others 54.
constexpr char kFilter[] = "id >= 6";
RunOptions FilteredRun(const char* west_site_file) {
  return {.overrides = {absl::StrCat("data.where='", kFilter, "'"),
                        "cohort.min=4", "cohort.expected=5"},
          .west = SiteOptions{.rows = 30, .site_file = west_site_file},
          .west_refuses = true};
}

// If a filter leaves a site fewer than its min_rows, it sends nothing, and the
// run finishes without it.
void CheckMinRowsOfFilter(const Case& c) {
  Refusals refusals(c);
  const auto run = Launch(*c.row, false, FilteredRun("min_rows: 25"));
  if (refusals.Note(run.status())) return;
  ASSERT_OK_AND_ASSIGN(const Result result, Complete(*c.row, **run));
  const SiteTrace& west = (*run)->site(kWest);
  EXPECT_EQ(west.answers, 0);
  ASSERT_TRUE(west.exit.has_value());
  // Without pinned partners, it refuses trees before it counts its rows.
  const std::string exit = west.exit->ToString();
  EXPECT_TRUE(Contains(exit, "fewer than 25 rows") ||
              Contains(exit, "grows trees only"))
      << exit;
  EXPECT_EQ(result.sites, kOtherSites);
}

// A file with fewer rows than its site's min_rows does not enter the result.
void CheckMinRowsOfFile(const Case& c) {
  const Result& without = ReferenceOf(*c.row, false, 0).result;
  ASSERT_OK_AND_ASSIGN(
      const auto run,
      Launch(*c.row, false,
             {.overrides = {"cohort.min=4", "cohort.expected=5"},
              .west = SiteOptions{.rows = 24,
                                  .site_file = "min_rows: 25 disclosure {}"},
              .west_refuses = true}));
  const absl::StatusOr<Result> result = Complete(*c.row, *run);
  if (Refusals(c).Note(result.status())) return;
  EXPECT_EQ(run->site(kWest).answers, 0);
  EXPECT_EQ(result->rows, without.rows);
}

// The result.

// The result states its filter, its sites, the site that has refused, and how
// many rows the filter has removed, unless they are private.
void CheckProvenance(const Case& c) {
  ASSERT_OK_AND_ASSIGN(const auto run,
                       Launch(*c.row, false, FilteredRun("secure_sum {}")));
  ASSERT_OK_AND_ASSIGN(const Result result, Complete(*c.row, *run));
  const v1::Provenance& provenance = result.provenance;
  SCOPED_TRACE(provenance.DebugString());
  EXPECT_EQ(provenance.where(), kFilter);
  Refusals refusals(c);
  if (result.rows && !provenance.has_flow()) {
    refusals.Note(absl::UnknownError(provenance.flow_unknown()));
    return;
  }
  EXPECT_EQ(provenance.outcome(), "ill");
  std::set<std::string> sites;
  for (const auto& site : provenance.sites()) sites.insert(site.name());
  EXPECT_EQ(sites, kOtherSites);
  ASSERT_EQ(provenance.omitted_sites_size(), 1);
  EXPECT_EQ(provenance.omitted_sites(0).name(), kWest);
  // The result of a gossip run has no count of its own.
  ASSERT_EQ(provenance.has_flow(), result.rows.has_value() || c.row->gossips);
  if (!provenance.has_flow()) return;
  const v1::RowFlow& flow = provenance.flow();
  EXPECT_EQ(flow.offered(), 4 * kSiteRows);
  EXPECT_EQ(flow.filtered_out(), 4 * 6);
  EXPECT_EQ(flow.used(), result.rows.value_or(flow.used()));
  EXPECT_EQ(flow.filtered_out() + flow.held_out() + flow.used(),
            flow.offered());
}

// The run writes a report, and each site saves the coordinator's model unless
// the run withholds it.
void CheckDelivery(const Case& c) {
  {
    ASSERT_OK_AND_ASSIGN(const auto run, Launch(*c.row, false));
    ASSERT_OK(Complete(*c.row, *run));
    EXPECT_OK(ReadWhole(run->run_folder() + "/report.html"));
    const SiteTrace& west = run->site(kWest);
    ASSERT_TRUE(west.exit.has_value());
    EXPECT_OK(*west.exit);
    const std::string path = run->run_folder() + "/model.safetensors";
    ASSERT_OK_AND_ASSIGN(const std::string saved, ReadWhole(west.model_file));
    ASSERT_OK_AND_ASSIGN(const std::string model, ReadWhole(path));
    // A peer writes its own file, with other notes.
    EXPECT_TRUE(c.row->gossips
                    ? ParameterBits(west.model_file) == ParameterBits(path)
                    : saved == model);
  }
  Refusals refusals(c);
  const auto run =
      Launch(*c.row, false, {{"checkpoints.withhold_final_model=true"}});
  if (refusals.Note(run.status())) return;
  ASSERT_OK(Complete(*c.row, **run));
  const SiteTrace& west = (*run)->site(kWest);
  EXPECT_FALSE(std::filesystem::exists(west.model_file));
  EXPECT_PRED2(Contains, west.log, "withholds its final model");
}

}  // namespace

TEST(FollowUpSums, TakeOneExchangeEach) {
  for (const Row& row : AllRows()) {
    const std::string name = row.name;
    if (name != "trees" && name != "fit" && name != "description") continue;
    // The survey and the rounds each begin with keys, shares and an unmasking.
    EXPECT_LE(ReferenceOf(row, /*secure=*/true).questions,
              ReferenceOf(row, /*secure=*/false).questions + 12)
        << name;
  }
}

std::vector<Case> CasesOf(const Row& row) {
  std::vector<Case> cases = {
      {&row, "secure_sum", CheckSecureSum, row.secure_sum},
      {&row, "approval", CheckApproval, row.approval},
      {&row, "record", CheckRecord, row.record},
      {&row, "min_rows_of_filter", CheckMinRowsOfFilter,
       row.min_rows_of_filter},
      {&row, "min_rows_of_file", CheckMinRowsOfFile, row.min_rows_of_file},
      {&row, "provenance", CheckProvenance, row.provenance},
      {&row, "delivery", CheckDelivery, row.delivery}};
  for (const bool secure : {false, true}) {
    const FailureCells& cells = secure ? row.secure : row.plain;
    const auto add = [&](const char* rule, auto check, Cell cell) {
      cases.push_back({&row, absl::StrCat(secure ? "secure_" : "", rule), check,
                       cell, secure});
    };
    add("lost_site", CheckLostSite, cells.lost_site);
    add("returning_site", CheckReturningSite, cells.returning_site);
    add("changed_file", CheckChangedFile, cells.changed_file);
    add("resume", CheckResume, cells.resume);
    add("takeover", CheckTakeover, cells.takeover);
  }
  return cases;
}

}  // namespace parley::rules
