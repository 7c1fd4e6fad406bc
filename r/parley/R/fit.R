# Calls `parley fit`. The arguments are documented in the folder man.

parley_fit <- function(formula, sites = NULL, family = NULL, dataset = NULL, where = NULL,
                       derive = list(), weights = NULL, robust = FALSE, by_site = FALSE,
                       term_tests = FALSE, hazards_test = NULL, secure_sum = FALSE,
                       only = NULL, clients = NULL, set = NULL, dir = NULL, kit = NULL,
                       flags = NULL, study = NULL, cluster = NULL, horizon = NULL,
                       lacking = NULL, folds = NULL, tune = list(), intercept_per_site = FALSE,
                       ...) {
  refuse_arguments(...)
  formula <- without_packages(stats::as.formula(formula, env = parent.frame()))
  if (intercept_per_site) set <- c(set, "local.newton.intercept_per_site=true")
  values <- list(
    family = family_name(family), weights = column_name(weights), robust = as.logical(robust),
    "by-site" = as.logical(by_site), "term-tests" = as.logical(term_tests),
    "hazards-test" = hazards_test, cluster = column_name(cluster), horizon = horizon,
    lacking = lacking, folds = folds, tune = grid_text(tune))
  answer <- ask_sites("fit", formula, values, formula, sites = sites, dataset = dataset,
                      where = where, derive = derive, secure_sum = secure_sum, only = only,
                      clients = clients, set = set, dir = dir, kit = kit, flags = flags,
                      study = study)
  # anova fits smaller models with these. The object must not hold the rows of data frames.
  answer$arguments <- c(values[c("family", "weights")],
                        mget(c("dataset", "where", "derive", "secure_sum", "only", "clients", "set",
                               "kit", "flags", "study", "by_site", "lacking",
                               if (!is.list(sites)) "sites")))
  result <- answer$result
  terms <- result$terms$r_name
  # What only a ridge penalty determines is no estimate.
  estimates <- replace(result$terms$coefficient, which(result$terms$failure != ""), NA_real_)
  structure(c(list(coefficients = stats::setNames(estimates, terms),
                   covariance = matrix(as.double(result$covariance), length(terms),
                                       dimnames = list(terms, terms)),
                   formula = formula, call = match.call()), answer),
            class = c("parley_fit", "parley_model"))
}

parley_trees <- function(formula, sites = NULL, family = NULL, trees = 100, depth = NULL,
                         learning_rate = NULL, patience = NULL, increasing = NULL,
                         decreasing = NULL, weights = NULL, cluster = NULL, folds = NULL,
                         tune = list(), set = NULL, ...) {
  formula <- without_packages(stats::as.formula(formula, env = parent.frame()))
  as_list <- function(x) if (length(x) > 0) as.character(jsonlite::toJSON(column_names(x)))
  if (any(lengths(list(trees, depth, learning_rate, patience)) > 1)) {
    stop("to try several values, give them as in tune = list(depth = 2:4)", call. = FALSE)
  }
  fields <- unlist(list(
    model.trees.depth = depth, model.trees.learning_rate = learning_rate, stop.patience = patience,
    model.trees.increasing = as_list(increasing), model.trees.decreasing = as_list(decreasing)))
  names(tune) <- sub("^([^.]+)$", "model.trees.\\1", names(tune))
  values <- list(family = family_name(family), trees = format(trees, scientific = FALSE),
                 weights = column_name(weights), cluster = column_name(cluster), folds = folds,
                 tune = grid_text(tune))
  answer <- ask_sites("fit", formula, values, formula, sites = sites,
                      set = c(sprintf("%s=%s", names(fields), fields), set), ...)
  structure(c(list(importance = answer$result$trees$importance, formula = formula,
                   call = match.call()), answer),
            class = c("parley_trees", "parley_model", "parley_result"))
}

parley_train <- function(target, sites = NULL, family = NULL, gossip = FALSE, ...) {
  values <- list(target = column_name(target), family = family_name(family),
                 gossip = as.logical(gossip))
  answer <- ask_sites("fit", NULL, values, sites = sites, ...)
  structure(c(list(kind = answer$result$model, scores = answer$result$scores,
                   call = match.call()), answer),
            class = c("parley_train", "parley_model", "parley_result"))
}

grid_text <- function(tune) {
  if (length(tune) > 0 && (!is.list(tune) || length(names(tune)) == 0)) {
    stop("tune must be a named list, such as list(local.newton.ridge = c(0, 0.1))", call. = FALSE)
  }
  sprintf("%s=%s", names(tune), vapply(tune, paste, "", collapse = ","))
}

family_name <- function(family) {
  if (is.function(family)) family <- family()
  if (!inherits(family, "family")) return(family)
  links <- c(gaussian = "identity", binomial = "logit", poisson = "log")
  if (!identical(unname(links[family$family]), family$link)) {
    stop("the family must be gaussian, binomial or poisson with its default link, not ",
         family$family, " with the link ", family$link, call. = FALSE)
  }
  family$family
}
