#include "modules/tables/question/column_model.h"

#include <zlib.h>

#include <algorithm>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "common/base/printable.h"

namespace parley {
namespace {

// Marks a model with groups, so that finding one needs no decompression.
constexpr char kGroupedModel[] = "by-group:";

}  // namespace

bool PredictsByGroup(const v1::Data& data) {
  return std::ranges::any_of(data.derive(), [](const auto& column) {
    return column.model().starts_with(kGroupedModel);
  });
}

std::string EncodeColumnModel(const v1::ColumnModel& model) {
  const std::string bytes = model.SerializeAsString();
  uLongf size = compressBound(bytes.size());
  std::string packed(size, '\0');
  compress(reinterpret_cast<Bytef*>(packed.data()), &size,
           reinterpret_cast<const Bytef*>(bytes.data()), bytes.size());
  packed.resize(size);
  return absl::StrCat(
      model.sealed_intercepts().empty() && model.stratum_keys().empty()
          ? ""
          : kGroupedModel,
      bytes.size(), ":", absl::Base64Escape(packed));
}

absl::StatusOr<v1::ColumnModel> DecodeColumnModel(absl::string_view text) {
  constexpr uLongf kMaxUnpackedBytes = 32 << 20;
  const std::pair<absl::string_view, absl::string_view> parts = absl::StrSplit(
      absl::StripPrefix(text, kGroupedModel), absl::MaxSplits(':', 1));
  uLongf size = 0;
  std::string packed;
  if (text.size() <= kMaxColumnModelBytes &&
      absl::SimpleAtoi(parts.first, &size) && size <= kMaxUnpackedBytes &&
      absl::Base64Unescape(parts.second, &packed)) {
    std::string bytes(size, '\0');
    v1::ColumnModel model;
    if (uncompress(reinterpret_cast<Bytef*>(bytes.data()), &size,
                   reinterpret_cast<const Bytef*>(packed.data()),
                   packed.size()) == Z_OK &&
        model.ParseFromString(bytes))
      return model;
  }
  return absl::InvalidArgumentError(
      "the model of predict() is damaged, or has over 4 million parameters");
}

std::string DefinitionOf(const v1::DerivedColumn& column) {
  if (column.model().empty()) return column.expression();
  const absl::StatusOr<v1::ColumnModel> model =
      DecodeColumnModel(column.model());
  if (!model.ok()) return column.expression() + "  # an unreadable model";
  const v1::RunConfig& run = model->run();
  const auto* const kind =
      v1::Model::descriptor()->FindFieldByNumber(run.model().kind_case());
  const auto& classes = run.model().class_names();
  const auto output = static_cast<int>(model->output());
  return absl::StrCat(
      column.expression(), "  # the ",
      model->link()          ? "linear predictor"
      : model->has_horizon() ? absl::StrCat("risk by time ", model->horizon())
                             : "prediction",
      output >= 0 && output < classes.size()
          ? " for " + Printable(classes[output])
          : "",
      " of the ", kind == nullptr ? "unknown" : std::string(kind->name()),
      " model ", Printable(model->origin()),
      run.data().formula().empty() ? "" : ", ",
      Printable(run.data().formula(), 1000),
      model->sealed_intercepts().empty()
          ? ""
          : ", with an intercept per site, which tells the sites apart");
}

}  // namespace parley
