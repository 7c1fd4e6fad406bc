#include "modules/statistics/fit/fit_file.h"

#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <cmath>
#include <limits>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "modules/tables/survey/message_json.h"

namespace parley {
namespace {

absl::Status InvalidTerm(int index) {
  return absl::InvalidArgumentError(absl::StrCat(
      "term ", index + 1,
      " has an invalid coefficient, standard error or covariance"));
}

}  // namespace

std::string FitToJson(const v1::Fit& fit) {
  google::protobuf::util::JsonPrintOptions options;
  options.add_whitespace = true;
#if GOOGLE_PROTOBUF_VERSION >= 5026000
  options.always_print_fields_with_no_presence = true;
#else
  options.always_print_primitive_fields = true;
#endif
  options.preserve_proto_field_names = true;
  std::string text;
  (void)google::protobuf::util::MessageToJsonString(fit, &text, options);
  return text;
}

absl::StatusOr<v1::Fit> FitInJson(const Json& json) {
  v1::Fit fit;
  if (!MessageOfJson(json, &fit)) {
    return absl::InvalidArgumentError("a field has a value of the wrong type");
  }
  if (fit.format() != kFitFormat) {
    return absl::InvalidArgumentError(
        absl::StrCat("the fit has format ", fit.format(),
                     ", but this version of Parley reads format ", kFitFormat));
  }
  const bool linear = fit.model() == "linear_regression";
  if (!linear && fit.model() != "logistic" && fit.model() != "poisson" &&
      fit.model() != "cox") {
    return absl::InvalidArgumentError("the fit's model is unknown");
  }
  if (linear && fit.residual_degrees() == 0) {
    return absl::InvalidArgumentError("the fit has no residual_degrees");
  }
  for (int i = 0; i < fit.terms_size(); ++i) {
    const v1::FitTerm& term = fit.terms(i);
    if (!std::isfinite(term.coefficient()) ||
        !std::isfinite(term.standard_error()) || term.standard_error() < 0) {
      return InvalidTerm(i);
    }
  }
  return fit;
}

absl::Status CheckCovariance(const v1::Fit& fit) {
  for (int i = 0; i < fit.terms_size(); ++i) {
    const auto& row = fit.terms(i).covariance();
    if (row.size() != fit.terms_size() ||
        !std::ranges::all_of(row, [](double x) { return std::isfinite(x); })) {
      return InvalidTerm(i);
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<v1::Fit> FitFromJson(absl::string_view text) {
  PARLEY_ASSIGN_OR_RETURN(const Json json, Json::Parse(text));
  PARLEY_ASSIGN_OR_RETURN(v1::Fit fit, FitInJson(json));
  PARLEY_RETURN_IF_ERROR(CheckCovariance(fit));
  return fit;
}

double TestDegrees(const v1::Fit& fit) {
  return fit.model() == "linear_regression"
             ? fit.residual_degrees()
             : std::numeric_limits<double>::infinity();
}

}  // namespace parley
