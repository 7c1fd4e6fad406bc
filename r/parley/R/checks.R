# Finds what the program would misread in data frames, because a CSV file cannot express it.

# `derive` and `where` are strings. Those that R cannot parse are left to the program.
check_frames <- function(frames, formula, derive, where) {
  parse <- function(text) tryCatch(str2lang(text), error = function(e) NULL)
  derive <- lapply(derive, parse)
  expressions <- c(as.list(attr(stats::terms(formula, allowDotAsName = TRUE), "variables"))[-1],
                   lapply(where, parse))
  units <- list()
  for (name in unique(unlist(lapply(c(derive, expressions), all.vars)))) {
    columns <- Filter(Negate(is.null), lapply(frames, `[[`, name))
    if (length(columns) == 0) next
    first <- columns[[1]]
    units[[name]] <- if (inherits(first, "difftime")) attr(first, "units") else
      if (inherits(first, c("Date", "POSIXt"))) "days"
    check_labels(name, columns)
    converted <- grepl(sprintf("as.numeric(%s)", r_text(as.name(name))),
                       vapply(c(derive, expressions), r_text, ""), fixed = TRUE)
    if (any(converted) && length(unique(vapply(columns, is.factor, TRUE))) > 1) {
      stop(name, " is a factor at only some sites, so as.numeric() would give codes at some ",
           "and values at others; give it one type", call. = FALSE)
    }
  }
  for (name in names(derive)) units[[name]] <- time_unit(derive[[name]], units)
  for (x in expressions) time_unit(x, units)
}

# Returns the unit of time of an expression, or NULL if it is a plain number. The program gets
# durations as plain numbers, so it is an error to combine different units.
time_unit <- function(x, units) {
  if (is.name(x)) return(if (nzchar(as.character(x))) units[[as.character(x)]])
  if (!is.call(x)) return(NULL)
  found <- unique(unlist(lapply(as.list(x)[-1], time_unit, units)))
  name <- as.character(x[[1]])[1]
  if (name %in% c("as.Date", "as.POSIXct")) return("days")
  if (name == "difftime") return(Find(is.character, as.list(x)[-(1:3)]))
  keeps_unit <- name %in% c("(", "I", "+", "-", "*", "/", "abs", "round", "floor", "ceiling",
                            "pmin", "pmax", "ifelse")
  if (length(found) > 1 &&
      (keeps_unit || name %in% c("<", "<=", ">", ">=", "==", "!=", "Surv"))) {
    stop(r_text(x), " combines times in ", paste(found, collapse = " and "),
         "; convert the durations in the frames with as.numeric(x, units = \"days\")",
         call. = FALSE)
  }
  if (keeps_unit) found
}

# Warns if haven's labels give one value different meanings at different sites.
check_labels <- function(name, columns) {
  labels <- unlist(unname(lapply(columns, attr, "labels", exact = TRUE)))
  pairs <- unique(data.frame(value = unname(labels), label = names(labels)))
  if (anyDuplicated(stats::na.omit(pairs$value)) > 0) {
    warning("the sites label the values of ", name, " differently, but the values are used; ",
            "haven::as_factor makes the labels count", call. = FALSE)
  }
}
