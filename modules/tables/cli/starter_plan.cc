#include "modules/tables/cli/starter_plan.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/data/spelling.h"
#include "common/setup/positive_class.h"
#include "modules/tables/cli/trial_fit.h"
#include "modules/tables/prepare/fit.h"
#include "modules/tables/prepare/preparer.h"
#include "modules/tables/prepare/reference.h"
#include "modules/tables/survey/outcome_kind.h"
#include "tools/shared/pipes.h"

namespace parley {
namespace {

constexpr int64_t kDefaultMinRows = 10;
constexpr int64_t kMostExactFeatures = 100;
constexpr int64_t kRowsPerExactTerm = 3;

// Looks at the place `hint` first, since most files have the same order.
const v1::ColumnSummary* FindProfiled(const DataProfile& file,
                                      const std::string& name, size_t hint) {
  if (hint < file.columns.size() && file.columns[hint].name() == name) {
    return &file.columns[hint];
  }
  const v1::ColumnSummary* found = nullptr;
  for (const v1::ColumnSummary& column : file.columns) {
    if (column.name() == name) return &column;
    if (NameKey(column.name()) == NameKey(name)) found = &column;
  }
  return found;
}

// Returns what a site with that threshold would report of a profiled column.
v1::ColumnSummary AsSurveyed(v1::ColumnSummary column, int64_t min_rows) {
  if (column.numbers() < min_rows) column.clear_sum();
  while (!column.text().empty() && column.text().rbegin()->rows() < min_rows) {
    column.set_other_texts(column.other_texts() +
                           column.text().rbegin()->rows());
    column.mutable_text()->RemoveLast();
  }
  return column;
}

absl::StatusOr<FittedColumn> FitProfiled(const std::vector<ClientColumn>& sites,
                                         bool as_text, int64_t min_rows) {
  std::vector<v1::ColumnSummary> surveyed;
  surveyed.reserve(sites.size());
  std::vector<ClientColumn> reports;
  for (const ClientColumn& site : sites) {
    surveyed.push_back(AsSurveyed(*site.summary, min_rows));
    reports.push_back({site.client, &surveyed.back()});
  }
  v1::PrepareColumn way;
  way.set_name(sites[0].summary->name());
  if (as_text) way.mutable_text()->set_most(kMostTexts);
  PARLEY_ASSIGN_OR_RETURN(FittedColumn fitted, FitColumn(way, reports));
  PARLEY_RETURN_IF_ERROR(UseReference(way, fitted));
  return fitted;
}

// Returns the column in each file that has it.
std::vector<ClientColumn> InAllFiles(const StarterPlan& plan,
                                     const std::string& name, size_t hint) {
  std::vector<ClientColumn> sites;
  for (const DataProfile& file : plan.files) {
    if (const v1::ColumnSummary* column = FindProfiled(file, name, hint)) {
      sites.push_back({file.source.path, column});
    }
  }
  return sites;
}

// Returns why the run cannot use the column, or null.
const char* WhyLeftOut(const StarterPlan& plan,
                       const std::vector<ClientColumn>& sites) {
  if (sites.size() < plan.files.size()) return "not all files have it";
  for (size_t i = 0; i < sites.size(); ++i) {
    const DataProfile& file = plan.files[i];
    if (file.lacking_targets > 0 &&
        2 * sites[i].summary->missing() > file.rows) {
      return "most of its values are missing, so skip_missing would drop most "
             "rows";
    }
  }
  if (FitProfiled(sites, false, 1).ok()) return nullptr;
  return "it mixes numbers and text; correct the text to use it";
}

absl::Status ChooseColumns(StarterPlan& plan) {
  const std::vector<v1::ColumnSummary>& first = plan.files[0].columns;
  for (size_t i = 0; i < first.size(); ++i) {
    const std::string& name = first[i].name();
    const std::vector<ClientColumn> sites = InAllFiles(plan, name, i);
    if (const char* why = WhyLeftOut(plan, sites)) {
      plan.left_out.push_back(name);
      plan.notes.push_back(
          absl::StrCat("warning: column ", name, " is left out: ", why));
      continue;
    }
    plan.columns.push_back(name);
    // A run refuses a mixture whose numbers are too rare to be reported. The
    // margin allows for the rows that are held out.
    if (!FitProfiled(sites, false, 2 * kDefaultMinRows).ok()) {
      plan.as_text.push_back(name);
    }
    if (const std::string two = FindTwoCodes(sites);
        !two.empty() && std::ranges::count(plan.as_text, name) == 0) {
      plan.notes.push_back(
          absl::StrCat("warning: column ", name, " has both ", two,
                       "; if they are different codes, add column { name: \"",
                       Printable(name), "\" text {} } to data.prepare"));
    }
    for (const ClientColumn& site : sites) {
      plan.lists_columns = plan.lists_columns || site.summary->name() != name;
    }
  }
  for (const DataProfile& file : plan.files) {
    plan.lists_columns =
        plan.lists_columns || file.columns.size() != plan.columns.size();
    for (size_t i = 0; i < file.columns.size(); ++i) {
      const std::string& name = file.columns[i].name();
      if (FindProfiled(plan.files[0], name, i) != nullptr) continue;
      plan.notes.push_back(absl::StrCat("warning: column ", name, " of ",
                                        file.source.path,
                                        " is left out: not all files have it"));
    }
  }
  if (!plan.columns.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "no column can be a feature (", Printable(plan.notes[0]),
      "); a file's columns can be renamed as csv:FILE,rename=OLD=NEW"));
}

// Profiles a file again if the run will skip some of its rows.
absl::Status SkipRowsWithoutTarget(StarterPlan& plan) {
  for (DataProfile& file : plan.files) {
    if (file.lacking_targets == 0) continue;
    CsvOptions source = file.source;
    source.skip_missing = true;
    source.columns = plan.columns;
    const int64_t lacking = file.lacking_targets, rows = file.rows + lacking;
    PARLEY_ASSIGN_OR_RETURN(file, ProfileCsv(std::move(source)));
    plan.notes.push_back(absl::StrCat(
        "warning: ", lacking, " rows of ", file.source.path,
        " have no target, so skip_missing is set; it keeps the ", file.rows,
        " of ", rows, " rows in which nothing is missing"));
  }
  return absl::OkStatus();
}

bool LooksLikeCounts(const DataProfile& file) {
  const std::string name = absl::AsciiStrToLower(file.source.target);
  const bool named =
      absl::StartsWith(name, "n_") || absl::StartsWith(name, "num_") ||
      absl::StartsWith(name, "number") || absl::EndsWith(name, "count") ||
      absl::EndsWith(name, "counts") || name == "visits" ||
      name == "admissions" || name == "cases";
  // Without such a name, they start at 0 and have a long tail, but are not as
  // large as amounts of money or days.
  const bool shaped = file.real && file.low == 0 && file.high > 3 * file.mean &&
                      file.high <= 200;
  return file.whole && file.low >= 0 && file.high > 1 && (named || shaped);
}

absl::Status ChooseModel(StarterPlan& plan) {
  const std::string& target = plan.files[0].source.target;
  const auto refuse = [&target](const auto&... why) {
    return absl::InvalidArgumentError(
        absl::StrCat("the target ", Printable(target), " ", why...));
  };
  const auto is_text = [](const DataProfile& file) { return file.text_labels; };
  const auto is_real = [](const DataProfile& file) { return file.real; };
  if (std::ranges::all_of(plan.files, LooksLikeCounts)) {
    plan.kind = StarterPlan::Kind::kPoisson;
    return absl::OkStatus();
  }
  if (std::ranges::any_of(plan.files, is_real)) {
    if (std::ranges::none_of(plan.files, is_text)) return absl::OkStatus();
    return refuse(
        "has numbers in one file and text in another; map the text "
        "with csv:FILE,replace=COLUMN:OLD=NEW");
  }
  int64_t rows = 0;
  for (const DataProfile& file : plan.files) {
    rows += file.rows;
    if (file.labels.size() > kMostClasses &&
        2 * std::ssize(file.labels) > file.rows) {
      return refuse("has ", file.labels.size(), " different texts in ",
                    file.rows, " rows, such as ",
                    QuoteValue(Printable(file.labels[0].text(), 40)),
                    ", so they are not classes; choose another --target");
    }
    // Only the labels of different files are matched in any spelling.
    const std::vector<std::string> earlier = plan.classes;
    for (const v1::TextCount& label : file.labels) {
      if (std::ranges::none_of(earlier, [&](const std::string& known) {
            return IsSameLabel(known, label.text());
          })) {
        plan.classes.push_back(label.text());
      }
    }
  }
  // Each file may have only a part of a quantity's range.
  if (plan.classes.size() > kMostClasses &&
      std::ranges::none_of(plan.files, is_text)) {
    plan.classes.clear();
    return absl::OkStatus();
  }
  if (plan.classes.size() < 2) {
    return refuse("is ", QuoteValue(Printable(plan.classes[0], 40)), " in all ",
                  rows,
                  " rows, so there is nothing to predict; choose another "
                  "--target, or add files with other values");
  }
  plan.kind = plan.classes.size() == 2 ? StarterPlan::Kind::kLogistic
                                       : StarterPlan::Kind::kSoftmax;
  return absl::OkStatus();
}

// Fits the columns as a run with `newton` would.
absl::StatusOr<v1::Prepare> FitAllProfiled(const StarterPlan& plan,
                                           int64_t min_rows) {
  v1::Prepare prepare;
  for (size_t i = 0; i < plan.columns.size(); ++i) {
    const std::string& name = plan.columns[i];
    const bool as_text = std::ranges::count(plan.as_text, name) > 0;
    PARLEY_ASSIGN_OR_RETURN(
        FittedColumn fitted,
        FitProfiled(InAllFiles(plan, name, i), as_text, min_rows));
    if (fitted.prepared.kind_case() == v1::PreparedColumn::KIND_NOT_SET)
      continue;
    fitted.prepared.set_name(name);
    *prepare.add_prepared() = std::move(fitted.prepared);
  }
  return prepare;
}

absl::Status ChooseMethod(StarterPlan& plan) {
  using Kind = StarterPlan::Kind;
  // The margin allows for the rows that are held out.
  PARLEY_ASSIGN_OR_RETURN(v1::Prepare prepare,
                          FitAllProfiled(plan, 2 * kDefaultMinRows));
  plan.few_rows = prepare.prepared().empty();
  PARLEY_ASSIGN_OR_RETURN(
      prepare, FitAllProfiled(plan, plan.few_rows ? 1 : kDefaultMinRows));
  if (prepare.prepared().empty()) {
    return absl::InvalidArgumentError(
        "no column can be a feature: all are empty or have a single value");
  }
  const auto maker = std::make_shared<Preparer>(prepare.prepared());
  int64_t rows = 0;
  for (const DataProfile& file : plan.files) rows += file.rows;
  if (plan.kind == Kind::kSoftmax || maker->features() > kMostExactFeatures ||
      rows < kRowsPerExactTerm * (maker->features() + 1)) {
    if (plan.kind == Kind::kPoisson) plan.kind = Kind::kLinear;
    return absl::OkStatus();
  }
  TrialRows trial;
  trial.features = static_cast<size_t>(maker->features());
  if (plan.kind == Kind::kLogistic) trial.family = TrialRows::Family::kLogistic;
  if (plan.kind == Kind::kPoisson) trial.family = TrialRows::Family::kPoisson;
  for (const DataProfile& file : plan.files) {
    CsvOptions source = file.source;
    source.maker = maker;
    PARLEY_ASSIGN_OR_RETURN(const auto loaded, LoadCsvWhole<double>(source));
    const auto& [examples, targets] = loaded;
    trial.x.insert(trial.x.end(), examples.dense.begin(), examples.dense.end());
    if (plan.kind != Kind::kLogistic) {
      trial.y.insert(trial.y.end(), targets.values.begin(),
                     targets.values.end());
      continue;
    }
    PARLEY_ASSIGN_OR_RETURN(
        const TargetMap map,
        TargetMap::CreateFor(TargetKind::kClass, targets, plan.classes));
    std::vector<double> y = targets.values;
    PARLEY_RETURN_IF_ERROR(map.Apply(absl::MakeSpan(y)));
    trial.y.insert(trial.y.end(), y.begin(), y.end());
  }
  plan.method = AllowsExactFit(trial) ? StarterPlan::Method::kExact
                                      : StarterPlan::Method::kRidge;
  return absl::OkStatus();
}

// `user` names what will read the files again.
absl::StatusOr<StarterPlan> BeginPlan(std::vector<DataProfile> profiles,
                                      const char* user) {
  for (const DataProfile& file : profiles)
    PARLEY_RETURN_IF_ERROR(CheckNotPipe(file.source.path, user));
  StarterPlan plan;
  plan.files = std::move(profiles);
  PARLEY_RETURN_IF_ERROR(ChooseColumns(plan));
  return plan;
}

}  // namespace

absl::StatusOr<StarterPlan> PlanColumns(std::vector<DataProfile> profiles) {
  for (DataProfile& file : profiles) file.lacking_targets = 0;
  PARLEY_ASSIGN_OR_RETURN(StarterPlan plan,
                          BeginPlan(std::move(profiles), "--target"));
  PARLEY_RETURN_IF_ERROR(ChooseModel(plan));
  return plan;
}

double RidgeFor(int64_t rows) {
  const double ridge = 1 / static_cast<double>(std::max<int64_t>(rows, 1));
  return std::stod(absl::StrFormat("%.2g", ridge));
}

absl::StatusOr<StarterPlan> PlanStarter(std::vector<DataProfile> profiles) {
  PARLEY_ASSIGN_OR_RETURN(
      StarterPlan plan,
      BeginPlan(std::move(profiles), "the suggested run file"));
  PARLEY_RETURN_IF_ERROR(SkipRowsWithoutTarget(plan));
  PARLEY_RETURN_IF_ERROR(ChooseModel(plan));
  PARLEY_RETURN_IF_ERROR(ChooseMethod(plan));
  return plan;
}

}  // namespace parley
