#include "common/features/rules/offered_datasets.h"

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/nearest.h"
#include "common/base/printable.h"
#include "common/config/run_queries.h"
#include "common/features/rules/wanted_clients.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

constexpr char kDatasetNameRule[] =
    "must be 1 to 64 characters from A-Z a-z 0-9 . _ - and begin with a letter "
    "or a digit";
constexpr size_t kMaxAppName = 200;

absl::Status CheckHasApp(const std::string& app, const v1::Register& client) {
  const auto has = [&client](const char* feature) {
    return std::ranges::count(client.features(), feature) > 0;
  };
  // A client that was started with --app does not say which one it has. One
  // that reads tables itself announces all features, even without an app.
  if (client.apps().empty()
          ? has("messages") && !(has(kSurveyFeature) && has(kTablesFeature))
          : std::ranges::count(client.apps(), app) > 0) {
    return absl::OkStatus();
  }
  for (const std::string& own : client.apps()) {
    if (own.starts_with(app.substr(0, app.find("==")) + "=="))
      return WithCause(
          absl::FailedPreconditionError(
              "left out, because it has another version of the app: " +
              Printable(own)),
          v1::Cause::OTHER_APP_VERSION);
  }
  return absl::FailedPreconditionError(
      absl::StrCat("the run uses messages of the app ", Printable(app),
                   ", but the client offers ",
                   client.apps().empty()
                       ? "no app; name one in its site file"
                       : Printable(absl::StrJoin(client.apps(), ", "), 150)));
}

}  // namespace

bool IsDatasetName(absl::string_view name) {
  return IsClientName(name) && name.size() <= 64 &&
         absl::ascii_isalnum(static_cast<unsigned char>(name[0]));
}

void CheckDatasetName(const std::string& path, absl::string_view name,
                      Complaints& complaints) {
  if (IsDatasetName(name)) return;
  complaints.Value(
      path, absl::StrCat("is \"", Printable(name), "\": ", kDatasetNameRule));
}

absl::Status CheckOfferedDatasets(const OfferedDatasets& datasets) {
  if (datasets.size() > kMaxDatasets) {
    return absl::InvalidArgumentError(
        absl::StrCat("the client offers ", datasets.size(),
                     " data sets; at most ", kMaxDatasets, " are allowed"));
  }
  size_t bytes = 0;
  for (const v1::OfferedDataset& dataset : datasets) {
    bytes += dataset.ByteSizeLong();
    if (IsDatasetName(dataset.name())) continue;
    return absl::InvalidArgumentError(absl::StrCat("the data set name \"",
                                                   Printable(dataset.name()),
                                                   "\" ", kDatasetNameRule));
  }
  if (bytes <= kMaxOfferedBytes) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "the names of the offered data sets and columns have ", bytes,
      " bytes in total; at most ", kMaxOfferedBytes, " are allowed"));
}

absl::Status CheckOfferedApps(
    const google::protobuf::RepeatedPtrField<std::string>& apps) {
  if (apps.size() <= kMaxDatasets &&
      std::ranges::all_of(apps, [](const std::string& app) {
        return app.size() <= kMaxAppName;
      })) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat("a client may offer at most ", kMaxDatasets,
                   " apps, with names of at most ", kMaxAppName, " bytes"));
}

std::string WantedOffer(const v1::RunConfig& config) {
  if (config.has_messages()) {
    const v1::Custom& app = config.model().custom();
    const auto version = app.params().find("flower.version");
    return absl::StrCat(
        "@", app.name(),
        version == app.params().end() ? "" : "==" + version->second);
  }
  return PlannedSql(config).empty() ? config.data().dataset() : kPlannedDataset;
}

absl::Status CheckHasOffer(const std::string& dataset,
                           const v1::Register& client) {
  if (dataset == kPlannedDataset) return absl::OkStatus();
  if (IsAppName(dataset)) return CheckHasApp(dataset, client);
  if (client.only_datasets() && client.datasets().empty() &&
      !client.apps().empty())
    return absl::FailedPreconditionError("the client offers only Flower apps");
  if (dataset.empty() ? !client.only_datasets()
                      : std::ranges::count(client.datasets(), dataset,
                                           &v1::OfferedDataset::name) > 0) {
    return absl::OkStatus();
  }
  std::vector<std::string> names;
  for (const v1::OfferedDataset& offered : client.datasets()) {
    names.push_back(offered.name());
  }
  // A similar name comes first, because long lists are cut.
  const auto similar = std::ranges::find(names, Nearest(dataset, names));
  if (similar != names.end()) std::iter_swap(names.begin(), similar);
  const std::string list =
      names.empty() ? "none" : Printable(absl::StrJoin(names, ", "), 150);
  return absl::FailedPreconditionError(
      dataset.empty()
          ? absl::StrCat("the run has no data.dataset, but the client offers "
                         "only named data sets (",
                         list, ")")
          : absl::StrCat("the client does not offer the data set \"",
                         Printable(dataset), "\" (it offers ", list, ")"));
}

void CheckDatasetRules(const v1::RunConfig& config, Complaints& complaints) {
  const v1::Data& data = config.data();
  if (data.dataset().empty()) return;
  const std::string path = "data.dataset";
  CheckDatasetName(path, data.dataset(), complaints);
  if (data.has_train()) {
    complaints.Incompatible(
        path, "data.train",
        "the rows come either from the sites' data sets or from the run's own "
        "file; remove one of the two");
  }
  // A path could name the file of a data set, with all of its columns.
  if (config.has_gossip() &&
      (data.has_test() || config.diagnostics().has_average_direction())) {
    complaints.Incompatible(
        path,
        data.has_test() ? "data.test in a gossip run"
                        : "diagnostics.average_direction",
        "the peers would read a file that they do not offer; remove it, and "
        "evaluate on data.held_out");
  }
}

}  // namespace parley
