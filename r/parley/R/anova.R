# Compares nested regressions, with the tables of anova.lm, anova.glm and anova.coxph.

anova.parley_fit <- function(object, ..., test = NULL, sites = NULL) {
  fits <- list(object, ...)
  if (!all(vapply(fits, inherits, TRUE, "parley_fit"))) {
    stop("anova compares models from parley_fit", call. = FALSE)
  }
  tests <- if (is_linear(object)) "F" else c("Chisq", "LRT")
  if (!is.null(test) && !test %in% tests) {
    stop("the test for this model is ", tests[1], call. = FALSE)
  }
  for (fit in fits) check_likelihood(fit, stop)
  env <- parent.frame()
  table <- if (length(fits) > 1) compare_fits(fits) else
    each_warning_once(add_terms_in_turn(object, refitter(object, sites, env)))
  class(table) <- c("anova", "data.frame")
  table
}

each_warning_once <- function(code) {
  seen <- character()
  withCallingHandlers(code, warning = function(w) {
    if (conditionMessage(w) %in% seen) invokeRestart("muffleWarning")
    seen <<- c(seen, conditionMessage(w))
  })
}

# The deviance, or for a Cox model its equivalent: -2 times the partial log-likelihood.
lack_of_fit <- function(fit) {
  if (is_cox(fit)) -2 * fit$result$log_likelihood else stats::deviance(fit)
}

check_same_rows <- function(fits) {
  facts <- lapply(fits, function(fit) {
    labels <- attr(stats::terms(fit$formula), "term.labels")
    c(fit$result, list(strata = sort(labels[startsWith(labels, "strata(")]),
                       dataset = fit$result$provenance$dataset))
  })
  for (key in c("model", "dataset", "target", "time", "strata", "weights", "rows", "events",
                "sites")) {
    if (length(unique(lapply(facts, `[[`, key))) > 1) {
      stop("the models differ in their ", key, ", so they cannot be compared",
           if (key == "rows") "; leave out incomplete rows with where", call. = FALSE)
    }
  }
}

# Returns the tests of each model against the one before it.
nested_tests <- function(fit, lack, residual) {
  degrees <- c(NA, -diff(residual))
  change <- c(NA, -diff(lack))
  usable <- ifelse(degrees == 0 | change * degrees < 0, NA, abs(degrees))
  if (!is_linear(fit)) {
    return(list(degrees = degrees, change = change,
                p = stats::pchisq(abs(change), usable, lower.tail = FALSE)))
  }
  largest <- which.min(residual)
  f <- abs(change) / usable / (lack[largest] / residual[largest])
  list(degrees = degrees, change = change, f = f,
       p = stats::pf(f, usable, residual[largest], lower.tail = FALSE))
}

cox_table <- function(lack, tests) {
  data.frame(loglik = -lack / 2, Chisq = abs(tests$change), Df = abs(tests$degrees),
             `Pr(>|Chi|)` = tests$p, check.names = FALSE)
}

compare_fits <- function(fits) {
  check_same_rows(fits)
  if (length(unique(lapply(fits, function(fit) fit$result$provenance$where))) > 1) {
    warning("the models have different filters; the tests hold only if they select the same rows",
            call. = FALSE)
  }
  lack <- vapply(fits, lack_of_fit, 0)
  residual <- vapply(fits, function(fit) fit$result$residual_degrees, 0)
  tests <- nested_tests(fits[[1]], lack, residual)
  table <- if (is_cox(fits[[1]])) {
    cox_table(lack, tests)
  } else if (is_linear(fits[[1]])) {
    data.frame(Res.Df = residual, RSS = lack, Df = tests$degrees, `Sum of Sq` = tests$change,
               F = tests$f, `Pr(>F)` = tests$p, check.names = FALSE)
  } else {
    data.frame(`Resid. Df` = residual, `Resid. Dev` = lack, Df = tests$degrees,
               Deviance = tests$change, `Pr(>Chi)` = tests$p, check.names = FALSE)
  }
  formulas <- vapply(fits, function(fit) r_text(fit$formula), "")
  structure(table, heading = sprintf("Model %d: %s", seq_along(fits), formulas))
}

# Returns a function that fits another formula to the rows of `fit`. Without `sites`, any data
# frames are those that the call of `fit` names in `env`.
refitter <- function(fit, sites, env) {
  arguments <- fit$arguments
  if (is.null(sites) && !"sites" %in% names(arguments)) {
    sites <- tryCatch(eval(fit$call$sites, env), error = function(e) {
      stop("cannot find the model's data frames; give them as anova(fit, sites = ...)", call. = FALSE)
    })
  }
  if (!is.null(sites)) arguments$sites <- sites
  if (!identical(fit$result$provenance$flow$incomplete, 0L)) {
    variables <- vapply(as.list(attr(stats::terms(fit$formula), "variables"))[-(1:2)], function(x) {
      r_text(if (is.call(x) && identical(x[[1]], quote(ns))) x[[2]] else x)
    }, "")
    variables <- grep("^(offset|strata|site)[(]", variables, value = TRUE, invert = TRUE)
    arguments$where <- paste(c(sprintf("(%s)", expression_text(arguments$where)),
                               sprintf("!is.na(%s)", variables)), collapse = " & ")
  }
  function(formula) do.call(parley_fit, c(list(formula), arguments))
}

add_terms_in_turn <- function(fit, refit) {
  labels <- attr(stats::terms(fit$formula), "term.labels")
  labels <- labels[!startsWith(labels, "strata(")]
  if (length(labels) == 0) stop("the model has no term to test", call. = FALSE)
  if (length(labels) > 1 && !isTRUE(all.equal(coef(refit(fit$formula)), coef(fit)))) {
    stop("the data have changed since the model was fitted; fit it again, or give its data frames ",
         "as anova(fit, sites = ...)", call. = FALSE)
  }
  fits <- c(lapply(seq_along(labels)[-1], function(i) {
    dropped <- paste(labels[i:length(labels)], collapse = " - ")
    refit(stats::update(fit$formula, paste(". ~ . -", dropped)))
  }), list(fit))
  check_same_rows(fits)
  result <- fit$result
  lack <- c(if (is_cox(fit)) -2 * result$null_log_likelihood else result$null_deviance,
            vapply(fits, lack_of_fit, 0))
  residual <- c(result$residual_degrees + result$model_degrees,
                vapply(fits, function(fit) fit$result$residual_degrees, 0))
  tests <- nested_tests(fit, lack, residual)
  table <- if (is_cox(fit)) {
    cox_table(lack, tests)
  } else if (is_linear(fit)) {
    degrees <- c(tests$degrees[-1], result$residual_degrees)
    squares <- c(tests$change[-1], result$deviance)
    data.frame(Df = degrees, `Sum Sq` = squares, `Mean Sq` = squares / degrees,
               `F value` = c(tests$f[-1], NA), `Pr(>F)` = c(tests$p[-1], NA), check.names = FALSE)
  } else {
    data.frame(Df = tests$degrees, Deviance = tests$change, `Resid. Df` = residual,
               `Resid. Dev` = lack, `Pr(>Chi)` = tests$p, check.names = FALSE)
  }
  rownames(table) <- if (is_linear(fit)) c(labels, "Residuals") else c("NULL", labels)
  structure(table, heading = paste("Terms added sequentially to", r_text(fit$formula[[2]])))
}
