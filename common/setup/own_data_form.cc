#include "common/setup/own_data_form.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/data/csv/csv_number.h"
#include "common/setup/sources.h"
#include "parley/v1/run.pb.h"

namespace parley {
namespace {

using Kind = decltype(DataSource::kind);

// As shells do it, which leave a ~ behind a colon alone.
std::string PathOf(absl::string_view word) {
  word = absl::StripAsciiWhitespace(word);
  const char* const home = std::getenv("HOME");
  if (home == nullptr || !absl::StartsWith(word, "~/")) {
    return std::string(word);
  }
  return absl::StrCat(home, word.substr(1));
}

// Splits a list of paths at its commas. Returns nullopt if any path is empty.
std::optional<std::vector<std::string>> PathsOf(absl::string_view rest) {
  std::vector<std::string> paths;
  for (const absl::string_view word : absl::StrSplit(rest, ',')) {
    paths.push_back(PathOf(word));
    if (paths.back().empty()) return std::nullopt;
  }
  return paths;
}

struct Options {
  std::string path;
  std::vector<std::pair<std::string, std::string>> values;  // none is empty
};

// Where `text` goes on as `NAME = ...` with one of the names: that name.
absl::string_view NameAt(absl::string_view text,
                         absl::Span<const char* const> names) {
  text = absl::StripLeadingAsciiWhitespace(text);
  for (const absl::string_view name : names) {
    if (absl::ConsumePrefix(&text, name) &&
        absl::StartsWith(absl::StripLeadingAsciiWhitespace(text), "=")) {
      return name;
    }
  }
  return "";
}

// PATH,NAME=VALUE,...; none where something is missing.
std::optional<Options> ReadOptions(absl::string_view rest,
                                   absl::Span<const char* const> names) {
  Options options;
  std::string name;
  while (true) {
    // A comma ends a value only where an option follows.
    size_t end = rest.find(',');
    while (end != rest.npos && NameAt(rest.substr(end + 1), names).empty()) {
      end = rest.find(',', end + 1);
    }
    const std::string value(absl::StripAsciiWhitespace(rest.substr(0, end)));
    if (value.empty()) return std::nullopt;
    if (name.empty()) {
      options.path = PathOf(value);
    } else {
      options.values.emplace_back(name, value);
    }
    if (end == rest.npos) return options;
    rest.remove_prefix(end + 1);
    name = std::string(NameAt(rest, names));
    rest.remove_prefix(rest.find('=') + 1);
  }
}

// Each reads what follows the colon; none where that is malformed.
std::optional<Kind> ReadLibsvm(absl::string_view rest) {
  const std::optional<Options> options = ReadOptions(rest, {"zero_based"});
  if (!options) return std::nullopt;
  LibsvmOptions libsvm{.path = options->path};
  for (const auto& [name, value] : options->values) {
    libsvm.zero_based = TruthOf(value);
    if (!libsvm.zero_based) return std::nullopt;
  }
  return libsvm;
}

std::optional<Kind> ReadIdx(absl::string_view rest) {
  const std::optional<std::vector<std::string>> files = PathsOf(rest);
  if (!files || files->size() != 2) return std::nullopt;
  return IdxOptions{(*files)[0], (*files)[1]};
}

// FROM=TO; none where either is empty. FROM may contain <= or >=.
std::optional<std::pair<std::string, std::string>> ReadNames(
    absl::string_view value) {
  size_t equals = value.find('=');
  if (equals == value.npos || equals == 0) return std::nullopt;
  while (absl::StrContains("<>", value[equals - 1]) &&
         equals != value.rfind('=')) {
    equals = value.find('=', equals + 1);
  }
  const auto from = absl::StripAsciiWhitespace(value.substr(0, equals));
  const auto to = absl::StripAsciiWhitespace(value.substr(equals + 1));
  if (from.empty() || to.empty()) return std::nullopt;
  return std::pair(std::string(from), std::string(to));
}

// COLUMN:FROM=TO. If there are more such marks, CsvEdits chooses among them.
std::optional<CsvOptions::Replaced> ReadReplaced(absl::string_view value) {
  const size_t colon = value.find(':'), equals = value.rfind('=');
  if (colon == value.npos || equals == value.npos || equals < colon) {
    return std::nullopt;
  }
  const absl::string_view column = value.substr(0, colon);
  const absl::string_view from = value.substr(colon + 1, equals - colon - 1);
  const absl::string_view to = value.substr(equals + 1);
  if (column.empty() || absl::StripAsciiWhitespace(from).empty() ||
      (to.empty() && !absl::StrContains(from, '='))) {
    return std::nullopt;
  }
  return CsvOptions::Replaced{std::string(column), std::string(from),
                              std::string(to)};
}

// COLUMN:FACTOR, where the factor is a number or a fraction such as 1/88.4.
std::optional<std::pair<std::string, double>> ReadScaled(
    absl::string_view value) {
  const size_t colon = value.rfind(':');
  if (colon == value.npos) return std::nullopt;
  const auto column = absl::StripAsciiWhitespace(value.substr(0, colon));
  const std::vector<absl::string_view> terms =
      absl::StrSplit(value.substr(colon + 1), absl::MaxSplits('/', 1));
  double factor = 0, divisor = 1;
  if (column.empty() || !absl::SimpleAtod(terms[0], &factor) ||
      (terms.size() > 1 && !absl::SimpleAtod(terms[1], &divisor)) ||
      divisor == 0 || !std::isnormal(factor / divisor)) {
    return std::nullopt;
  }
  return std::pair(std::string(column), factor / divisor);
}

std::optional<Kind> ReadCsv(absl::string_view rest) {
  const std::optional<Options> options = ReadOptions(
      rest, {"target",  "use",          "ignore", "separator", "decimal_comma",
             "header",  "skip_missing", "dates",  "rename",    "replace",
             "scale",   "table",        "site",   "person",    "type",
             "missing", "encoding",     "totals", "confirm",   "copy"});
  if (!options) return std::nullopt;
  CsvOptions csv{.path = options->path, .hides_ignored = true};
  for (const auto& [name, value] : options->values) {
    const std::optional<bool> truth = TruthOf(value);
    if (name == "target") {
      csv.target = value;
    } else if (name == "table") {
      csv.table = value;
    } else if (name == "encoding") {
      csv.encoding = value;
    } else if (name == "confirm") {
      csv.confirmed.push_back(value);
    } else if (name == "site") {
      csv.site = value;
    } else if (name == "person") {  // Only DataForRun adds this option.
      csv.person = value;
    } else if (name == "copy") {  // Only ReadSiteFiles adds this option.
      csv.copies.push_back(value);
    } else if (name == "use") {
      csv.use.push_back(value);
    } else if (name == "ignore") {
      csv.ignore.push_back(value);
    } else if (name == "rename") {
      const auto names = ReadNames(value);
      if (!names) return std::nullopt;
      csv.renamed.push_back(*names);
    } else if (name == "replace") {
      const auto replaced = ReadReplaced(value);
      if (!replaced) return std::nullopt;
      csv.replaced.push_back(*replaced);
    } else if (name == "scale") {
      const auto scaled = ReadScaled(value);
      if (!scaled) return std::nullopt;
      csv.scaled.push_back(*scaled);
    } else if (name == "type") {
      const size_t colon = value.rfind(':');
      const std::string type = absl::AsciiStrToLower(value.substr(colon + 1));
      constexpr absl::string_view kTypes[] = {"text",    "number", "integer",
                                              "boolean", "date",   "timestamp"};
      if (colon == value.npos || std::ranges::count(kTypes, type) == 0)
        return std::nullopt;
      csv.types.emplace_back(value.substr(0, colon), type);
    } else if (name == "missing") {
      if (value != "empty" && value != "na") return std::nullopt;
      csv.only_empty_is_missing = value == "empty";
    } else if (name == "header" && !truth) {
      if (!absl::SimpleAtoi(value, &csv.header_row) || csv.header_row < 1)
        return std::nullopt;
      csv.header = true;
    } else if (name == "dates") {
      if (value != "day_first" && value != "month_first") return std::nullopt;
      csv.dates = value == "day_first" ? DateOrder::kDay : DateOrder::kMonth;
    } else if (name == "separator") {
      v1::Csv::Separator separator;
      if (!v1::Csv::Separator_Parse(absl::AsciiStrToUpper(value), &separator)) {
        return std::nullopt;
      }
      csv.separator = SeparatorOf(separator);
    } else if (!truth) {
      return std::nullopt;
    } else if (name == "totals") {
      csv.totals = truth;
    } else if (name == "decimal_comma") {
      csv.decimal_comma = truth;
    } else if (name == "header") {
      csv.header = truth;
    } else {
      csv.skip_missing = *truth;
    }
  }
  return csv;
}

std::optional<Kind> ReadCifar10(absl::string_view rest) {
  std::optional<std::vector<std::string>> files = PathsOf(rest);
  if (!files) return std::nullopt;
  return Cifar10Options{*std::move(files)};
}

std::optional<Kind> ReadText(absl::string_view rest) {
  TextOptions text{.path = PathOf(rest)};
  if (text.path.empty()) return std::nullopt;
  return text;
}

std::optional<Kind> ReadArrays(absl::string_view rest) {
  const std::optional<Options> options = ReadOptions(rest, {"target"});
  if (!options) return std::nullopt;
  ArraysOptions arrays{.path = options->path};
  for (const auto& [name, value] : options->values) arrays.target = value;
  return arrays;
}

std::optional<Kind> ReadImages(absl::string_view rest) {
  const std::optional<Options> options = ReadOptions(rest, {"skip_damaged"});
  if (!options) return std::nullopt;
  ImageFolderOptions folder{.path = options->path};
  for (const auto& [name, value] : options->values) {
    const std::optional<bool> truth = TruthOf(value);
    if (!truth) return std::nullopt;
    folder.skip_damaged = *truth;
  }
  return folder;
}

struct Form {
  const char* name;
  const char* rest;
  std::optional<Kind> (*read)(absl::string_view rest);
};
constexpr Form kForms[] = {
    {"libsvm", "PATH[,zero_based=yes|no]", ReadLibsvm},
    {"idx", "IMAGES,LABELS", ReadIdx},
    {"csv",
     "PATH[,target=COLUMN][,use=COLUMN]...[,ignore=COLUMN]..."
     "[,separator=comma|semicolon|tab|pipe][,decimal_comma=yes|no]"
     "[,header=yes|no|ROW][,skip_missing=yes][,dates=day_first|month_first][,"
     "rename=OLD=NEW]..."
     "[,replace=COLUMN:OLD=NEW]...[,scale=COLUMN:FACTOR]...[,site=NAME]"
     "[,type=COLUMN:TYPE]...[,missing=empty|na][,encoding=NAME]"
     "[,totals=yes|no][,confirm=COLUMN]...",
     ReadCsv},
    {"table", "PATH[,table=NAME][,OPTION of csv]...", ReadCsv},
    {"cifar10", "PATH[,PATH]...", ReadCifar10},
    {"text", "PATH", ReadText},
    {"arrays", "PATH[,target=NAME]", ReadArrays},
    {"images", "FOLDER[,skip_damaged=yes]", ReadImages},
};

}  // namespace

std::string OwnDataForms() {
  return absl::StrJoin(kForms, ", ", [](std::string* out, const Form& form) {
    absl::StrAppend(out, form.name, ":", form.rest);
  });
}

absl::StatusOr<Kind> ReadOwnDataForm(absl::string_view spec) {
  const std::pair<absl::string_view, absl::string_view> parts =
      absl::StrSplit(spec, absl::MaxSplits(':', 1));
  for (const Form& form : kForms) {
    if (absl::StripAsciiWhitespace(parts.first) != form.name) continue;
    if (std::optional<Kind> kind = form.read(parts.second)) return *kind;
  }
  if (parts.first == spec && spec.find('.') != absl::string_view::npos) {
    return absl::InvalidArgumentError(absl::StrCat(
        "invalid data source \"", spec,
        "\": expected a format before the path, as in csv:", spec));
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "invalid data source \"", spec, "\": expected one of ", OwnDataForms()));
}

absl::Status CheckOwnData(absl::string_view spec) {
  return ReadOwnDataForm(spec).status();
}

}  // namespace parley
