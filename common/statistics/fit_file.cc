#include "common/statistics/fit_file.h"

#include <google/protobuf/util/json_util.h>

#include <cmath>
#include <limits>

#include "absl/strings/str_cat.h"
#include "common/base/json.h"

namespace parley {

std::string FitToJson(const v1::Fit& fit) {
  google::protobuf::util::JsonPrintOptions options;
  options.add_whitespace = true;
  options.always_print_primitive_fields = true;
  options.preserve_proto_field_names = true;
  std::string text;
  (void)google::protobuf::util::MessageToJsonString(fit, &text, options);
  return text;
}

absl::StatusOr<v1::Fit> FitFromJson(absl::string_view text) {
  // Our own parser is stricter, and says where the text is wrong.
  if (const absl::StatusOr<Json> json = Json::Parse(text); !json.ok()) {
    return json.status();
  }
  google::protobuf::util::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  v1::Fit fit;
  if (!google::protobuf::util::JsonStringToMessage(std::string(text), &fit,
                                                   options)
           .ok()) {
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
    bool valid = std::isfinite(term.coefficient()) &&
                 std::isfinite(term.standard_error()) &&
                 term.standard_error() >= 0 &&
                 term.covariance_size() == fit.terms_size();
    for (const double x : term.covariance()) valid = valid && std::isfinite(x);
    if (!valid) {
      return absl::InvalidArgumentError(absl::StrCat(
          "term ", i + 1,
          " has an invalid coefficient, standard error or covariance"));
    }
  }
  return fit;
}

double TestDegrees(const v1::Fit& fit) {
  return fit.model() == "linear_regression"
             ? fit.residual_degrees()
             : std::numeric_limits<double>::infinity();
}

}  // namespace parley
