# The methods of a fit. coef(), AIC() and BIC() work through their defaults.

is_linear <- function(fit) fit$result$model == "linear_regression"

is_cox <- function(fit) fit$result$model == "cox"

# Returns why the likelihood of a fit cannot compare models, or NULL if it can.
likelihood_problem <- function(fit) {
  result <- fit$result
  cause <- if (isTRUE(result$ridge > 0)) {
    "a ridge penalty; compare such models with folds"
  } else if (isTRUE(result$robust)) {
    "robust errors or clusters; use the Wald tests of summary()"
  } else if (isTRUE(result$sampling_weights)) {
    "weights that are not frequencies; use robust = TRUE and the Wald tests of summary()"
  }
  if (!is.null(cause)) paste("likelihood-ratio tests, F tests, AIC and BIC do not hold with", cause)
}

check_likelihood <- function(fit, signal) {
  if (!is.null(problem <- likelihood_problem(fit))) signal(problem, call. = FALSE)
}

vcov.parley_fit <- function(object, ...) object$covariance

# As in the survival package, the observations of a Cox model are its events.
nobs.parley_fit <- function(object, ...) {
  if (is_cox(object)) object$result$events else object$result$rows
}

# As with coxph, these two are NULL for a Cox model.
deviance.parley_fit <- function(object, ...) {
  if (is.null(object$result$deviance) && !is_cox(object)) {
    stop("the deviance is unknown, because Parley 0.4 or earlier made the fit",
         call. = FALSE)
  }
  object$result$deviance
}

df.residual.parley_fit <- function(object, ...) {
  if (!is_cox(object)) object$result$residual_degrees
}

fitted.parley_model <- function(object, ...) {
  stop("the rows stay at the sites; use predict() in derive, or parley_validate", call. = FALSE)
}

residuals.parley_model <- fitted.parley_model

drop1.parley_fit <- function(object, scope, ...) {
  check_likelihood(object, stop)
  stop("fit the model with term_tests = TRUE to get the tests of drop1", call. = FALSE)
}

logLik.parley_fit <- function(object, ...) {
  check_likelihood(object, warning)
  result <- object$result
  # The residual variance of a linear model is a parameter too.
  parameters <- result$rows - result$residual_degrees + is_linear(object)
  structure(if (is.null(result$log_likelihood)) NA_real_ else result$log_likelihood,
            df = parameters, nobs = nobs(object), class = "logLik")
}

confint.parley_fit <- function(object, parm, level = 0.95, ...) {
  if (!(length(level) == 1 && level > 0 && level < 1)) {
    stop("level must be between 0 and 1, such as 0.95")
  }
  tails <- (1 + c(-1, 1) * level) / 2
  degrees <- if (is_linear(object)) object$result$residual_degrees else Inf
  limits <- coef(object) + sqrt(diag(vcov(object))) %o% stats::qt(tails, degrees)
  colnames(limits) <- paste(format(100 * tails, trim = TRUE, scientific = FALSE, digits = 3), "%")
  if (missing(parm)) limits else limits[parm, , drop = FALSE]
}

print.parley_fit <- function(x, digits = max(3, getOption("digits") - 3), ...) {
  cat(x$text[seq_len(match("", x$text))], "Coefficients:", sep = "\n")
  print(coef(x), digits = digits)
  folds <- grep("^Cross-validation", x$text)
  if (length(folds) > 0) writeLines(c("", x$text[folds[1]:length(x$text)]))
  invisible(x)
}

summary.parley_fit <- function(object, ...) {
  terms <- object$result$terms
  test <- if (is_linear(object)) "t" else "z"
  table <- cbind(coef(object), terms$standard_error, terms$statistic, terms$p_value)
  dimnames(table) <- list(terms$r_name, c("Estimate", "Std. Error", paste(test, "value"),
                                          sprintf("Pr(>|%s|)", test)))
  structure(list(coefficients = table, text = object$text), class = "summary.parley_fit")
}

print.summary.parley_fit <- function(x, ...) {
  writeLines(x$text)
  invisible(x)
}
