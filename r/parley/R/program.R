# Runs the program parley.

# Asks the sites a question with `parley COMMAND`, whose own flags are the named list `values`.
# `model` is a formula, a fitted model, the name of a run, or NULL. Of the columns in the frames,
# `formula` and `used` say which must keep their levels. The arguments from `sites` on are
# documented in man/parley_fit.Rd.
ask_sites <- function(command, model, values, formula = ~ 1, used = character(), sites = NULL,
                      dataset = NULL, where = NULL, derive = list(), secure_sum = FALSE,
                      only = NULL, clients = NULL, set = NULL, dir = NULL, kit = NULL,
                      flags = NULL, study = NULL, ...) {
  refuse_arguments(...)
  # R takes `data =` for an abbreviation of `dataset =`.
  if (is.list(dataset) || is.null(sites) && any(grepl("[.]csv$", dataset))) {
    stop("instead of data = d, write sites = split(d, d$site), or sites = d for one site",
         call. = FALSE)
  }
  if (length(derive) > 0 && (is.null(names(derive)) || any(names(derive) == ""))) {
    stop("derive must be a named list, such as list(bmi = ~ weight / height^2)", call. = FALSE)
  }
  scratch <- make_scratch()
  on.exit(unlink(scratch, recursive = TRUE))
  where <- expression_text(tryCatch(where, error = function(e) {
    stop(conditionMessage(e), "; a filter needs a tilde, as in where = ~ age >= 18", call. = FALSE)
  }))
  derive <- vapply(derive, function(x) {
    expression_text(with_saved_models(without_packages(x), scratch))
  }, "")
  is_formula <- inherits(model, "formula")
  if (is_formula) model <- r_text(with_saved_models(model, scratch))
  if (inherits(model, "parley_model")) model <- write_model(model, scratch)
  if (is.null(sites) || is.character(sites)) {
    places <- path.expand(as.character(sites))
  } else {
    sites <- named_frames(sites)
    check_frames(sites, formula, derive, where)
    sites <- site_frames(sites)
    places <- write_frames(sites, scratch)
    has_contrasts <- command == "fit" && is_formula && is.null(values$trees)
    values$factors <- write_factors(sites, formula, c(where, derive), used, has_contrasts, scratch)
    derive <- mark_strings(derive)
    where <- mark_strings(where)
    if (is_formula) model <- mark_strings(model)
  }
  are_files <- length(places) > 1 || any(utils::file_test("-f", places) | !is.character(sites) |
                                           grepl("^(csv|table):", places))
  dir <- path.expand(as.character(dir))
  if (command == "fit" && are_files && length(dir) == 0) dir <- file.path(scratch, "run")
  kit <- flag_words(list(kit = path.expand(as.character(kit))))
  words <- c(flag_words(c(values, list(
    dataset = dataset, where = where, derive = sprintf("%s=%s", names(derive), derive),
    "secure-sum" = as.logical(secure_sum), site = only, "min-sites" = clients, set = set,
    study = path.expand(as.character(study)), dir = dir))), kit, flags)

  json <- file.path(scratch, "description.json")
  run <- run_parley(c(command, "--json", "--events", words, "--", model, places), json)
  answer <- list(result = jsonlite::read_json(json, simplifyVector = TRUE), run = run)
  if (command == "fit") {
    source <- if (is.null(run)) dir else c(kit, connection_flags(flags), "--run", run, places)
    answer$saved <- read_model(source, json, scratch)
    answer$text <- strsplit(answer$result$text, "\n")[[1]]
  } else {
    suppressWarnings(run_parley(c("describe", scratch), text <- file.path(scratch, "text")))
    answer$text <- readLines(text, encoding = "UTF-8")
  }
  answer
}

# Says what to write for the arguments of glm and coxph that this package lacks.
refuse_arguments <- function(...) {
  if (...length() == 0) return()
  given <- as.list(substitute(list(...)))[-1]
  name <- c(names(given), "")[1]
  value <- r_text(given[[1]])
  advice <- switch(name, subset = paste("; write where = ~", value),
                   data = , newdata = paste("; write sites =", value),
                   offset = sprintf("; add offset(%s) to the formula", value),
                   na.action = "; incomplete rows are always left out")
  stop("unused argument ", if (nzchar(name)) name else value, advice, call. = FALSE)
}

# Removes prefixes such as survival:: from the functions that the sites have built in.
without_packages <- function(x) {
  if (!is.call(x)) return(x)
  if (identical(x[[1]], quote(`::`)) &&
      as.character(x[[2]]) %in% c("base", "splines", "stats", "survival")) return(x[[3]])
  for (i in seq_along(x)) if (is.call(x[[i]])) x[[i]] <- without_packages(x[[i]])
  x
}

make_scratch <- function() {
  scratch <- tempfile("parley-")
  dir.create(scratch, mode = "0700")
  scratch
}

# A vector repeats its flag, TRUE is a flag without a value, and FALSE and NULL are left out.
flag_words <- function(values) {
  unlist(Map(function(name, value) {
    if (is.logical(value)) paste0("--", name)[value] else sprintf("--%s=%s", name, value)
  }, names(values), lapply(values, function(x) if (is.null(x)) character() else x)),
  use.names = FALSE)
}

connection_flags <- function(flags) {
  own <- grepl("^--(tls-|kit|insecure)", flags)
  flags[own | c(FALSE, utils::head(grepl("^--(tls-[a-z]+|kit)$", flags), -1))]
}

# Without `control`, an integer would keep its suffix L.
r_text <- function(x) {
  # In the C locale, deparse would escape the letters outside ASCII, which then match no level.
  if (Sys.getlocale("LC_CTYPE") == "C") {
    on.exit(Sys.setlocale("LC_CTYPE", "C"))
    suppressWarnings(Sys.setlocale("LC_CTYPE", "C.UTF-8"))
  }
  paste(trimws(deparse(x, width.cutoff = 500L, backtick = TRUE, control = NULL)), collapse = " ")
}

expression_text <- function(x) {
  if (is.null(x) || (is.character(x) && length(x) == 1 && !is.na(x))) return(x)
  if (inherits(x, "formula") && length(x) == 2) return(r_text(without_packages(x[[2]])))
  stop("where and each of derive must be a string or a one-sided formula, ",
       "such as ~ age >= 18", call. = FALSE)
}

# Returns the columns that a character vector or a formula such as ~ age + sex names.
column_names <- function(x) {
  if (is.null(x) || is.character(x)) return(x)
  if (!inherits(x, "formula") || length(x) != 2 || !all(all.names(x) %in% c("~", "+", all.vars(x)))) {
    stop("name columns as \"age\" or ~ age; to compute one, use derive", call. = FALSE)
  }
  all.vars(x)
}

# `x` must be an argument of the caller. As in glm, it may also be a column's name without quotes.
column_name <- function(x) {
  argument <- substitute(x)
  written <- eval.parent(call("substitute", argument))
  x <- tryCatch(x, error = identity)
  if (!is.null(x) && !is.character(x) && !inherits(x, "formula")) {
    if (is.name(written)) return(as.character(written))
    stop(sprintf("%s names a column of the sites: write %1$s = ~ x, ", r_text(argument)),
         "and to compute it, add derive = list(x = ~ ...)",
         if (inherits(x, "error")) sprintf(" (%s)", conditionMessage(x)), call. = FALSE)
  }
  name <- column_names(x)
  if (length(name) > 1) stop("expected one column, but got ", toString(name), call. = FALSE)
  name
}

# Runs the program with its output in the file `output`, and passes on its events. Its other
# messages are the error, or warnings if it succeeds. Warnings wait until it has ended, because a
# handler may leave this function. Returns the name of the last run that it submitted, or NULL.
run_parley <- function(words, output) {
  folder <- Sys.getenv("PARLEY_BIN")
  program <- if (nzchar(folder)) file.path(folder, "parley") else Sys.which("parley")
  if (!file.exists(program)) {
    stop("cannot find the program parley; put it on the PATH, or set PARLEY_BIN to its folder",
         call. = FALSE)
  }
  command <- paste(shQuote(c(program, words)), collapse = " ")
  messages <- pipe(paste("exec", command, "2>&1 </dev/null >", shQuote(output)), "r")
  on.exit(close(messages))
  errors <- character()
  warnings <- list()
  run <- NULL
  while (length(line <- readLines(messages, 1, encoding = "UTF-8")) > 0) {
    event <- parse_event(line)
    if (is.null(event)) {
      errors <- c(errors, line)
    } else if (event$event == "warning") {
      warnings <- c(warnings, list(run_warning(event$message, event$code, event$subject)))
    } else if (event$event == "submitted") {
      run <- event$run
    } else {
      message(event$event, ": ", event$message)
    }
  }
  on.exit()
  failed <- close(messages) != 0
  if (!failed) warnings <- c(warnings, lapply(plain_warnings(errors), run_warning))
  for (one in warnings[!duplicated(vapply(warnings, conditionMessage, ""))]) warning(one)
  if (failed) {
    stop(if (length(errors) > 0) paste(errors, collapse = "\n") else "parley was killed",
         call. = FALSE, domain = NA)
  }
  invisible(run)
}

# Returns a condition whose code and subject a handler can read.
run_warning <- function(text, code = "", subject = "") {
  warningCondition(text, code = code, subject = subject, class = "parley_warning")
}

# Returns the warnings in lines of standard error, without the log's times and temporary paths.
plain_warnings <- function(lines) {
  lines <- grep("^([0-9-]+ [0-9:.]+ I |$)", lines, value = TRUE, invert = TRUE)
  lines <- sub("csv:FILE,site=NAME", "site = \"NAME\"", lines, fixed = TRUE)
  sub("^([0-9-]+ [0-9:.]+ W |[Ww]arning: )?(.*/newdata[.]csv: )?", "", lines)
}

# Returns the event in a line of `--events`, or NULL if the line is plain text.
parse_event <- function(line) {
  event <- tryCatch(jsonlite::parse_json(line), error = function(error) NULL)
  if (all(c("event", "message") %in% names(event))) event
}
