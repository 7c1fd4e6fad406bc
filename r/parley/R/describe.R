# Calls `parley describe` and `parley validate`. Their pages in man document the arguments.

parley_describe <- function(sites = NULL, columns = NULL, by = NULL, target = NULL, time = NULL,
                            times = NULL, table_by = NULL, weights = NULL, categorical = NULL,
                            correlations = FALSE, min_rows = NULL, ...) {
  values <- list(
    column = column_names(columns), by = column_name(by), target = column_name(target),
    time = column_name(time), times = if (!is.null(times)) paste(times, collapse = ","),
    "table-by" = column_name(table_by), weights = column_name(weights),
    categorical = column_names(categorical), correlations = as.logical(correlations),
    "min-rows" = min_rows)
  used <- unlist(values[c("column", "by", "target", "table-by")])
  if (is.null(columns) && is.list(sites)) used <- unlist(lapply(named_frames(sites), names))
  answer <- ask_sites("describe", NULL, values, used = setdiff(used, ""), sites = sites, ...)
  result <- answer$result
  structure(c(list(table = text_table(result$table), weighted = text_table(result$weighted$table),
                   balance = result$weighted$balance, correlations = result$correlations$pairs),
              answer),
            class = c("parley_description", "parley_result"))
}

parley_validate <- function(model, sites = NULL, thresholds = NULL, horizon = NULL, target = NULL,
                            class = NULL, family = NULL, ...) {
  formula <- ~ 1
  if (inherits(model, "formula")) {
    # The right side is one expression, and not a list of terms.
    formula <- model <- without_packages(model)
    formula[[length(model)]] <- call("I", model[[length(model)]])
  } else if (is.character(model)) {
    model <- path.expand(model)
  } else if (!inherits(model, "parley_model")) {
    stop("model must come from parley_fit or parley_trees, or be a run's name or a formula such ",
         "as died ~ plogis(-5 + 0.06 * age)", call. = FALSE)
  }
  values <- list(threshold = thresholds, horizon = horizon, target = column_name(target),
                 class = if (!is.null(class)) as.character(class), family = family_name(family))
  answer <- ask_sites("validate", model, values, formula, sites = sites, ...)
  tables <- Filter(is.data.frame, answer$result$validation)
  structure(c(tables[names(tables) != "sections"], answer),
            class = c("parley_validation", "parley_result"))
}

print.parley_result <- function(x, ...) {
  writeLines(x$text)
  invisible(x)
}

# Converts a matrix of texts whose first line is its head.
text_table <- function(lines) {
  if (!is.null(lines)) stats::setNames(as.data.frame(lines[-1, , drop = FALSE]), lines[1, ])
}
