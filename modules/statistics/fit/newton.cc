#include "modules/statistics/fit/newton.h"

#include <Eigen/Core>
#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/wire/failure.h"
#include "modules/statistics/fit/pooled_terms.h"

namespace parley {
namespace {

using Eigen::Index;
using Eigen::MatrixXd;
using Eigen::VectorXd;
using Reals = google::protobuf::RepeatedField<double>;

// A term is collinear if the earlier ones explain all but this share of its
// information. Rounding then costs its standard error about six digits.
constexpr double kCollinearShare = 1e-10;
constexpr double kSingularShare = 1e-13;  // The same, after the first point.
// The decrement is the squared length of a step in standard errors.
constexpr double kConvergedDecrement = 1e-18;

VectorXd VectorOf(const Reals& x) {
  return Eigen::Map<const VectorXd>(x.data(), x.size());
}
void Store(const VectorXd& x, Reals* out) { out->Assign(x.begin(), x.end()); }

// Names the terms with the largest sizes, the largest first.
std::string LargestTerms(const FitDesign& design, const VectorXd& sizes) {
  std::vector<std::pair<double, Index>> order;
  for (Index j = 0; j < sizes.size(); ++j) {
    if (sizes[j] > 0) order.emplace_back(-sizes[j], j);
  }
  std::ranges::sort(order);
  constexpr size_t kMostNamed = 5;
  std::vector<std::string> names;
  for (const auto& [size, j] : order) {
    if (size > order[0].first / 4) break;
    names.push_back(names.size() == kMostNamed
                        ? "others"
                        : absl::StrCat("\"", design.terms[j].name, "\""));
    if (names.size() > kMostNamed) break;
  }
  return absl::StrJoin(names, ", ");
}

// A term that is a linear combination of earlier ones.
struct Alias {
  Index term;
  VectorXd factors;
};

// The penalized log-likelihood near one point. An unused term gets a gradient
// of 0 and an information of 1, so that its coefficient stays 0.
class Quadratic {
 public:
  Quadratic(const FitDesign& design, const Derivatives& at,
            const v1::NewtonState& state)
      : objective(at.log_likelihood),
        gradient(Eigen::Map<const VectorXd>(at.gradient.data(),
                                            design.shape.terms())),
        information(Eigen::Map<const MatrixXd>(
            at.information.data(), gradient.size(), gradient.size())) {
    const double penalty = design.ridge * at.sums().weights;
    for (int j = 0; j < design.shape.features; ++j) {
      const double x = state.coefficients(j);
      objective -= penalty * x * x / 2;
      gradient[j] -= penalty * x;
      information(j, j) += penalty;
      if (state.used(j)) continue;
      gradient[j] = 0;
      information.row(j).setZero();
      information.col(j).setZero();
      information(j, j) = 1;
    }
    // A common intercept comes first, so that a feature is blamed instead.
    for (Index j = design.shape.features; j < gradient.size(); ++j) {
      order_.push_back(j);
    }
    for (Index j = 0; j < design.shape.features; ++j) order_.push_back(j);
  }

  // Sets `inverse` by sweeping the terms in turn (Goodnight 1979), and returns
  // those that the earlier ones explain but for `share`. It is valid only if
  // there are none.
  std::vector<Alias> Invert(double share) {
    MatrixXd& a = inverse = information;
    std::vector<Alias> aliases;
    VectorXd swept = VectorXd::Zero(a.rows());
    for (const Index k : order_) {
      const double pivot = a(k, k);
      if (!(pivot > share * information(k, k) && pivot > 0)) {
        aliases.push_back({k, a.col(k).cwiseProduct(swept)});
        continue;
      }
      swept[k] = 1;
      const VectorXd column = a.col(k);
      a.noalias() -= (column / pivot) * column.transpose();
      a.col(k) = column / pivot;
      a.row(k) = column.transpose() / pivot;
      a(k, k) = -1 / pivot;
    }
    inverse = (-(a + a.transpose()) / 2).eval();
    return aliases;
  }

  double objective;
  VectorXd gradient;
  MatrixXd information, inverse;

 private:
  std::vector<Index> order_;
};

// Sets the entries to 0 that are negligible once multiplied by `scales`.
VectorXd WithoutNoise(const VectorXd& direction, const VectorXd& scales) {
  const Eigen::ArrayXd sizes = direction.cwiseProduct(scales).cwiseAbs();
  return (sizes < 1e-5 * sizes.maxCoeff()).select(0, direction);
}

absl::Status NoSolution(absl::string_view why) {
  return WithCause(absl::FailedPreconditionError(why), v1::Cause::NO_SOLUTION);
}

absl::Status Collinearity(const FitDesign& design, const Alias& alias,
                          const Quadratic& here) {
  const FitShape& shape = design.shape;
  const VectorXd relation = alias.factors.cwiseAbs().cwiseProduct(
      here.information.diagonal().cwiseAbs().cwiseSqrt());
  const bool by_site = shape.family == Family::kCox ||
                       shape.intercept == FitShape::Intercept::kPerSite;
  const VectorXd of_features = relation.head(shape.features);
  std::string how;
  if (of_features.maxCoeff() > 1e-4 * relation.maxCoeff()) {
    how = absl::StrCat("is a linear combination of ",
                       LargestTerms(design, of_features),
                       by_site ? " within every site" : "", ", or nearly so");
  } else if (shape.stratum) {
    how = "is constant within every stratum of every site that has events";
  } else if (by_site) {
    how = absl::StrCat(
        "is constant within every site that has events, so it cannot be told "
        "apart from the sites' own ",
        shape.family == Family::kCox ? "baseline hazards" : "intercepts");
  } else {
    how = "has the same value in all rows, or nearly so";
  }
  return NoSolution(absl::StrCat(
      "collinearity: \"", design.terms[alias.term].name, "\" ", how,
      ". The model cannot estimate it. ",
      design.from_formula ? "Remove the term from the formula, or check that a "
                            "factor's first level has rows"
                          : "Leave its column out (with data.columns, or the "
                            "data's ignore option)"));
}

absl::Status Separation(const FitDesign& design, const v1::NewtonState& state) {
  return NoSolution(absl::StrCat(
      "separation: the outcome of some or all rows is predicted perfectly by ",
      MovingTerms(design, state),
      ", so there is no finite coefficient. Leave the column out ",
      design.from_formula ? "of the formula"
                          : "(with data.columns, or the data's ignore option)",
      ", or merge its rare categories"));
}

absl::Status CheckFirstPoint(const FitShape& shape, const Derivatives& at) {
  if (at.overflows > 0) {
    return absl::FailedPreconditionError(
        "the data has numbers too large to be summed: scale the features with "
        "data { prepare { auto {} } }, and check the target");
  }
  if (shape.family == Family::kLinear) return absl::OkStatus();
  if (!(at.events > 0) || (shape.family == Family::kLogistic &&
                           at.events >= static_cast<double>(at.rows))) {
    return absl::FailedPreconditionError(
        absl::StrCat("all ", at.rows,
                     " training rows have the same outcome, so there is "
                     "nothing to fit; check the target column"));
  }
  if (shape.intercept == FitShape::Intercept::kPerSite &&
      at.intercept_rows == 0) {
    return absl::FailedPreconditionError(
        "within each site, all training rows have the same outcome, so "
        "local.newton.intercept_per_site leaves nothing to fit");
  }
  return absl::OkStatus();
}

// Returns the common intercept of the null model, from the derivatives at 0. It
// is only approximate for a logistic model with an offset.
double NullIntercept(Family family, const Derivatives& at) {
  const WeightedSums sums = at.sums();
  if (family == Family::kLinear) {
    return (at.weighted ? at.gradient.back() : sums.events) / sums.weights;
  }
  if (family == Family::kLogistic) {
    return std::log(sums.events / (sums.weights - sums.events)) -
           sums.offsets / sums.weights;
  }
  // The intercept's information is the total exposure.
  return std::log(sums.events / at.information.back());
}

void MoveAlongStep(double length, v1::NewtonState& state) {
  state.set_length(length);
  Store(VectorOf(state.base()) + length * VectorOf(state.step()),
        state.mutable_coefficients());
}

// Returns whether the step to this point has gone too far. One that wipes out
// a term's information might hide a separation in rounding errors.
bool Overshot(const Derivatives& at, const Quadratic& here,
              const v1::NewtonState& state) {
  const double noise = 1e-10 * (std::abs(state.objective()) + at.sums().events);
  return here.objective < state.objective() - noise ||
         (here.inverse.diagonal().array() >
          1e6 * VectorOf(state.variances()).array())
             .any();
}

// The log-likelihood, and so each decrement, is in proportion to this.
double MeanWeight(const Derivatives& at) {
  return at.sums().weights / static_cast<double>(at.rows);
}

// Under separation, each step goes as far as the previous one and gains only
// 1/e as much, while the variance explodes. A finite optimum is approached
// quadratically.
bool IsSeparated(const Derivatives& at, const Quadratic& here, double decrement,
                 const v1::NewtonState& state) {
  return decrement < 1e-8 * MeanWeight(at) &&
         decrement > state.decrement() / 5 &&
         (here.inverse.diagonal().array() >
          1e4 * VectorOf(state.first_variances()).array())
             .any();
}

bool HasConverged(Family family, const Derivatives& at, const Quadratic& here,
                  double decrement, const v1::NewtonState& state) {
  const double variance =
      family == Family::kLinear
          ? -2 * at.log_likelihood / static_cast<double>(at.rows)
          : MeanWeight(at);
  // The coefficients have too few digits for a smaller decrement.
  const double rounding =
      1e-28 * here.information.diagonal().dot(
                  VectorOf(state.coefficients()).cwiseAbs2());
  const bool stalled = !state.step().empty() && decrement < 1e-14 * variance &&
                       decrement > state.decrement() / 2;
  return stalled || decrement <= kConvergedDecrement * variance + rounding;
}

}  // namespace

v1::NewtonState FirstNewtonState(const FitDesign& design) {
  v1::NewtonState state;
  state.mutable_coefficients()->Resize(static_cast<int>(design.terms.size()),
                                       0);
  return state;
}

bool IsStateOf(const FitDesign& design, const v1::NewtonState& state) {
  const auto terms = static_cast<int>(design.terms.size());
  const int stepped = state.step().empty() ? 0 : terms;
  return state.coefficients_size() == terms &&
         state.used_size() == (state.rows() == 0 ? 0 : terms) &&
         (stepped == 0 || state.rows() > 0) && state.step_size() == stepped &&
         state.base_size() == stepped && state.variances_size() == stepped &&
         state.first_variances_size() == stepped &&
         state.aliases_size() % std::max(terms, 1) == 0;
}

void DropAliases(const FitDesign& design, const Derivatives& at,
                 v1::NewtonState& state) {
  Quadratic here(design, at, state);
  const VectorXd scales = here.information.diagonal().cwiseAbs().cwiseSqrt();
  for (const Alias& alias : here.Invert(kCollinearShare)) {
    if (alias.term >= design.shape.features ||
        !(state.partial() || design.terms[alias.term].may_be_aliased)) {
      continue;
    }
    state.set_used(static_cast<int>(alias.term), false);
    if (!state.partial()) continue;
    VectorXd direction = WithoutNoise(alias.factors, scales);
    direction[alias.term] = -1;
    state.mutable_aliases()->Add(direction.begin(), direction.end());
  }
}

absl::Status CheckSameRows(const Derivatives& at,
                           const v1::NewtonState& state) {
  if (at.rows == state.rows() &&
      (at.overflows > 0 || at.events == state.events())) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      absl::StrCat("a site's data has changed during the fit (", state.rows(),
                   " rows at first, ", at.rows, " now); start a new run"));
}

std::string MovingTerms(const FitDesign& design, const v1::NewtonState& state) {
  if (state.step().empty()) return "";
  const VectorXd sizes =
      VectorOf(state.step())
          .cwiseAbs()
          .cwiseQuotient(VectorOf(state.first_variances()).cwiseSqrt());
  return LargestTerms(design, sizes.head(design.shape.features));
}

absl::StatusOr<std::optional<NewtonSolution>> TakeNewtonStep(
    const FitDesign& design, const Derivatives& at, v1::NewtonState& state) {
  const FitShape& shape = design.shape;
  const int terms = state.coefficients_size();
  const bool first = state.rows() == 0;
  if (first) {
    PARLEY_RETURN_IF_ERROR(CheckFirstPoint(shape, at));
    state.set_rows(at.rows);
    state.set_events(at.events);
    for (int j = state.used_size(); j < terms; ++j) {
      state.add_used(!design.terms[j].optional ||
                     at.information[j * terms + j] != 0);
    }
    DropAliases(design, at, state);
  }
  PARLEY_RETURN_IF_ERROR(CheckSameRows(at, state));

  const bool stepped = !state.step().empty();
  if (at.overflows > 0) {
    if (!stepped) return CheckFirstPoint(shape, at);
    MoveAlongStep(state.length() / 8, state);
    return std::nullopt;
  }
  Quadratic here(design, at, state);
  const std::vector<Alias> aliases =
      here.Invert(stepped ? kSingularShare : kCollinearShare);
  const bool collinear = !aliases.empty();
  if (collinear && !stepped) return Collinearity(design, aliases[0], here);
  if (first) {
    std::vector<double> variances(terms);
    for (int j = 0; j < terms; ++j)
      variances[j] = state.used(j) ? here.inverse(j, j) : 0;
    PARLEY_RETURN_IF_ERROR(CheckPooledTerms(design, at, variances));
  }
  if (first && shape.intercept == FitShape::Intercept::kCommon) {
    const double intercept = NullIntercept(shape.family, at);
    if (!std::isfinite(intercept)) {
      return absl::FailedPreconditionError(
          "the exposures are too small to be summed: use another unit");
    }
    state.set_coefficients(terms - 1, intercept);
    if (intercept != 0) return std::nullopt;
  }

  const bool curved = stepped && shape.family != Family::kLinear;
  const bool may_separate = curved && design.ridge == 0;
  // A likelihood above ½ means that every row is on its class's side.
  if (may_separate && shape.family == Family::kLogistic && !at.weighted &&
      at.log_likelihood > -std::log(2.0)) {
    return Separation(design, state);
  }
  if (collinear && may_separate && state.decrement() < 1e-4 * MeanWeight(at)) {
    return Separation(design, state);
  }
  if (collinear || (curved && Overshot(at, here, state))) {
    MoveAlongStep(state.length() / 2, state);
    return std::nullopt;
  }
  const VectorXd step = here.inverse * here.gradient;
  const double decrement = step.dot(here.gradient);
  if (!std::isfinite(decrement) ||
      !(VectorOf(state.coefficients()) + step).allFinite()) {
    return absl::FailedPreconditionError(
        "the Newton step is not finite: scale the features with data { prepare "
        "{ auto {} } }");
  }
  const bool separated =
      may_separate && IsSeparated(at, here, decrement, state);
  if (separated && !state.partial()) {
    Store(step, state.mutable_step());
    return Separation(design, state);
  }
  if (!stepped) state.set_null_log_likelihood(at.log_likelihood);
  if (separated || HasConverged(shape.family, at, here, decrement, state)) {
    VectorXd divergence;
    if (separated) {
      divergence = WithoutNoise(
          step, VectorOf(state.first_variances()).cwiseSqrt().cwiseInverse());
    }
    for (int j = 0; j < terms; ++j) {
      if (!state.used(j)) here.inverse(j, j) = 0;
    }
    return NewtonSolution{
        {state.coefficients().begin(), state.coefficients().end()},
        {here.inverse.data(), here.inverse.data() + here.inverse.size()},
        {state.used().begin(), state.used().end()},
        {divergence.begin(), divergence.end()}};
  }
  Store(here.inverse.diagonal(), state.mutable_variances());
  if (!stepped) *state.mutable_first_variances() = state.variances();
  *state.mutable_base() = state.coefficients();
  Store(step, state.mutable_step());
  state.set_objective(here.objective);
  state.set_decrement(decrement);
  MoveAlongStep(1, state);
  return std::nullopt;
}

}  // namespace parley
