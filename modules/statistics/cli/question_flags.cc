#include "modules/statistics/cli/question_flags.h"

#include <filesystem>
#include <string>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "common/base/status_macros.h"

namespace parley {

void QuestionFlags::AddTo(Flags& flags) {
  study.AddTo(flags);
  factors.AddTo(flags);
  flags.Add("dataset", &dataset, "NAME",
            "Use this data set of the sites. Default: their --data.");
  flags.Add("where", &where, "EXPRESSION",
            "Use only the rows for which this is true, such as\n"
            "\"age >= 18 & stage != 4\".");
  flags.Add("derive", &derive, "NAME=EXPRESSION",
            "Add a column, such as \"bmi=weight / height^2\"; may be\n"
            "repeated.");
}

absl::Status QuestionFlags::Apply(const Flags& flags,
                                  v1::RunConfig& config) const {
  PARLEY_RETURN_IF_ERROR(flags.CheckNotEmpty({"dataset", "where"}));
  if (!dataset.empty()) config.mutable_data()->set_dataset(dataset);
  if (!where.empty()) config.mutable_data()->set_where(where);
  for (const std::string& text : derive) {
    const std::pair<absl::string_view, absl::string_view> parts =
        absl::StrSplit(text, absl::MaxSplits('=', 1));
    const absl::string_view name = absl::StripAsciiWhitespace(parts.first);
    const absl::string_view value = absl::StripAsciiWhitespace(parts.second);
    // In "age >= 65" or "sex == 1", the first = is part of a comparison.
    if (name.empty() || value.empty() || absl::StartsWith(parts.second, "=") ||
        absl::StrContains("<>!", name.back())) {
      return absl::InvalidArgumentError(absl::StrCat(
          "--derive must be NAME=EXPRESSION, such as \"old=age >= 65\", got \"",
          text, "\""));
    }
    v1::DerivedColumn& column = *config.mutable_data()->add_derive();
    column.set_name(std::string(name));
    column.set_expression(std::string(value));
  }
  return absl::OkStatus();
}

absl::Status ReadNumberFlag(const char* flag,
                            const std::vector<std::string>& values,
                            google::protobuf::RepeatedField<double>& numbers) {
  for (const std::string& value : values) {
    for (const absl::string_view text : absl::StrSplit(value, ',')) {
      if (absl::SimpleAtod(text, numbers.Add())) continue;
      return absl::InvalidArgumentError(absl::StrCat(
          flag, " must be numbers with commas between them, got ", value));
    }
  }
  return absl::OkStatus();
}

bool IsFormulaArgument(const std::string& argument) {
  std::error_code ignored;
  return absl::StrContains(argument, '~') &&
         !std::filesystem::exists(argument, ignored);
}

}  // namespace parley
