#include "modules/papers/study/implicit_bias/variants.h"

#include <cmath>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/config/ranges.h"

namespace parley::implicit_bias {
namespace {

Variant ExactVariant(absl::string_view name, double log_lambda) {
  Variant variant;
  variant.point.algorithm =
      absl::StrCat(name, "-lnlambda", FormatNumber(log_lambda));
  variant.point.log_lambda = log_lambda;
  variant.local.mutable_exact_prox()->set_log_lambda(log_lambda);
  return variant;
}

}  // namespace

std::string Numbered(absl::string_view name, double x) {
  return absl::StrCat(name, FormatNumber(x));
}

std::vector<Variant> VariantsOf(const Algorithm& algorithm) {
  std::vector<Variant> variants;
  const auto stepping = [&](std::string name) -> Variant& {
    Variant& variant = variants.emplace_back();
    variant.point.algorithm = std::move(name);
    variant.takes_steps = true;
    variant.takes_rules = true;
    variant.local.mutable_gd();
    return variant;
  };
  switch (algorithm.kind_case()) {
    case Algorithm::kLocalGd:
      stepping("local_gd");
      break;
    case Algorithm::kAnchoredLocalGd:
      stepping("anchored_local_gd").aggregation.mutable_anchored();
      break;
    case Algorithm::kLocalSgd: {
      const int64_t size = algorithm.local_sgd().batch_size();
      stepping(absl::StrCat("local_sgd-batch", size))
          .local.mutable_sgd()
          ->set_batch_size(size);
      break;
    }
    case Algorithm::kPpm:
      for (const double log_lambda : algorithm.ppm().log_lambda()) {
        variants.push_back(ExactVariant("ppm", log_lambda));
      }
      break;
    case Algorithm::kModifiedLocalGd:
      for (const double log_lambda :
           algorithm.modified_local_gd().log_lambda()) {
        const double power = algorithm.modified_local_gd().power();
        Variant& variant = variants.emplace_back(ExactVariant(
            power == 1 ? "modified_local_gd"
                       : Numbered("modified_local_gd-power", power),
            log_lambda));
        variant.aggregation.mutable_anchored()->set_power(power);
      }
      break;
    case Algorithm::kModifiedSteps: {
      // Dividing exact_prox's Σ exp(−z·w) + (λ/2)‖w − v‖² by the number of rows
      // gives the mean loss, on which steps are taken, and this proximal term.
      const auto& own = algorithm.modified_steps();
      Variant& variant =
          stepping(Numbered("modified_steps-lnlambda", own.log_lambda()));
      variant.point.log_lambda = own.log_lambda();
      variant.local.set_proximal(std::exp(own.log_lambda()) /
                                 std::fmax(own.rows_per_client(), 1));
      variant.aggregation.mutable_anchored();
      break;
    }
    case Algorithm::kLossNormalised:
      for (const double c : algorithm.loss_normalised().step_size()) {
        Variant& variant = stepping(Numbered("loss_normalised", c));
        variant.takes_rules = false;
        variant.local.mutable_step_size()->set_initial(c);
        variant.local.mutable_step_size()->mutable_loss_normalised();
      }
      break;
    case Algorithm::kOneShot:
      variants.push_back(
          ExactVariant("one_shot", algorithm.one_shot().log_lambda()));
      variants.back().rounds = 1;
      break;
    case Algorithm::kFedProx:
      for (const double mu : algorithm.fed_prox().mu()) {
        stepping(Numbered("fed_prox", mu)).local.set_proximal(mu);
      }
      break;
    case Algorithm::KIND_NOT_SET:
      break;
  }
  for (Variant& variant : variants) {
    variant.point.kind = algorithm.kind_case();
    if (algorithm.has_rounds()) variant.rounds = algorithm.rounds();
  }
  return variants;
}

}  // namespace parley::implicit_bias
