# The methods for broom's tidy() and glance(), with broom's names for the columns.

as_tibble <- function(frame) {
  rownames(frame) <- NULL
  if (requireNamespace("tibble", quietly = TRUE)) tibble::as_tibble(frame) else frame
}

tidy.parley_fit <- function(x, conf.int = FALSE, conf.level = 0.95, exponentiate = FALSE, ...) {
  terms <- x$result$terms
  scale <- if (exponentiate) exp else identity
  table <- data.frame(term = terms$r_name, estimate = scale(unname(coef(x))),
                      std.error = terms$standard_error, statistic = terms$statistic,
                      p.value = terms$p_value)
  if (conf.int) table[c("conf.low", "conf.high")] <- scale(confint(x, level = conf.level))
  as_tibble(table)
}

glance.parley_fit <- function(x, ...) {
  result <- x$result
  likelihood <- logLik(x)
  has_test <- is.null(likelihood_problem(x))
  own <- if (is_cox(x)) {
    statistic <- if (has_test) 2 * (result$log_likelihood - result$null_log_likelihood) else NA_real_
    list(n = result$rows, nevent = result$events, statistic.log = statistic,
         p.value.log = stats::pchisq(statistic, result$model_degrees, lower.tail = FALSE))
  } else if (is_linear(x)) {
    degrees <- result$model_degrees
    left <- result$deviance / result$null_deviance
    f <- if (degrees == 0 || !has_test) NA_real_ else
      (result$null_deviance - result$deviance) / degrees / result$residual_variance
    list(r.squared = 1 - left, adj.r.squared = 1 - left * (1 + degrees / result$residual_degrees),
         sigma = sqrt(result$residual_variance), statistic = f,
         p.value = stats::pf(f, degrees, result$residual_degrees, lower.tail = FALSE), df = degrees)
  } else {
    list(null.deviance = result$null_deviance,
         df.null = result$residual_degrees + result$model_degrees)
  }
  common <- list(logLik = as.numeric(likelihood), AIC = stats::AIC(likelihood),
                 BIC = stats::BIC(likelihood), deviance = result$deviance,
                 df.residual = stats::df.residual(x), nobs = nobs(x))
  as_tibble(as.data.frame(Filter(Negate(is.null), c(own, common))))
}

tidy.parley_validation <- function(x, ...) {
  as_tibble(stats::setNames(x$measures[c("name", "estimate", "standard_error", "low", "high")],
                            c("term", "estimate", "std.error", "conf.low", "conf.high")))
}
