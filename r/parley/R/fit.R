# Calls `parley fit`. The arguments are documented in man/parley_fit.Rd.

parley_fit <- function(formula, sites = NULL, family = NULL, dataset = NULL, where = NULL,
                       derive = list(), weights = NULL, robust = FALSE, by_site = FALSE,
                       term_tests = FALSE, hazards_test = NULL, secure_sum = FALSE,
                       only = NULL, clients = NULL, set = NULL, dir = NULL, kit = NULL,
                       flags = NULL, study = NULL) {
  formula <- stats::as.formula(formula)
  if (length(derive) > 0 && (is.null(names(derive)) || any(names(derive) == ""))) {
    stop("derive must be a named list, such as list(bmi = ~ weight / height^2)")
  }
  scratch <- tempfile("parley-")
  dir.create(scratch, mode = "0700")
  on.exit(unlink(scratch, recursive = TRUE))
  where <- expression_text(where)
  derive <- vapply(derive, expression_text, "")
  formula_text <- r_text(formula)
  if (is.null(sites) || is.character(sites)) {
    arguments <- path.expand(as.character(sites))
  } else {
    sites <- named_frames(sites)
    check_frames(sites, formula, derive, where)
    sites <- site_frames(sites)
    arguments <- write_frames(sites, scratch)
    derive <- mark_strings(c(factor_columns(sites, formula, c(where, derive)), derive))
    where <- mark_strings(where)
    formula_text <- mark_strings(formula_text)
  }
  switches <- c(robust = robust, "by-site" = by_site, "term-tests" = term_tests,
                "secure-sum" = secure_sum)
  values <- list(
    family = family_name(family), dataset = dataset, where = where,
    derive = sprintf("%s=%s", names(derive), derive), weights = expression_text(weights),
    "hazards-test" = hazards_test, site = only, clients = clients, set = set,
    study = path.expand(as.character(study)),
    dir = path.expand(as.character(dir)), kit = path.expand(as.character(kit)))
  words <- c(sprintf("--%s=%s", rep(names(values), lengths(values)), unlist(values)),
             sprintf("--%s", names(switches)[switches]), flags)

  json <- file.path(scratch, "summary.json")
  text <- file.path(scratch, "summary.txt")
  run_parley(c("fit", "--json", "--events", words, "--", formula_text, arguments), json)
  run_parley(c("summary", json), text)
  result <- jsonlite::read_json(json, simplifyVector = TRUE)
  terms <- result$terms$r_name
  structure(list(coefficients = stats::setNames(result$terms$coefficient, terms),
                 covariance = matrix(result$covariance, length(terms),
                                     dimnames = list(terms, terms)),
                 formula = formula, call = match.call(), result = result,
                 text = readLines(text, encoding = "UTF-8")),
            class = "parley_fit")
}

# Without `control`, an integer would keep its suffix L.
r_text <- function(x) {
  paste(trimws(deparse(x, width.cutoff = 500L, backtick = TRUE, control = NULL)), collapse = " ")
}

expression_text <- function(x) {
  if (is.null(x) || (is.character(x) && length(x) == 1 && !is.na(x))) return(x)
  if (inherits(x, "formula") && length(x) == 2) return(r_text(x[[2]]))
  stop("where, weights and each of derive must be a string or a one-sided formula, ",
       "such as ~ age >= 18", call. = FALSE)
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

# Runs the program with its output in the file `output`, and passes on its events as they come.
# Its other messages are the error.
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
  while (length(line <- readLines(messages, 1, encoding = "UTF-8")) > 0) {
    event <- parse_event(line)
    if (is.null(event)) {
      errors <- c(errors, line)
    } else if (event$event == "warning") {
      warning(event$message, call. = FALSE)
    } else if (event$event != "submitted") {
      message(event$event, ": ", event$message)
    }
  }
  on.exit()
  if (close(messages) != 0) {
    stop(if (length(errors) > 0) paste(errors, collapse = "\n") else "parley was killed",
         call. = FALSE, domain = NA)
  }
}

# Returns the event in a line of `parley fit --events`, or NULL if the line is plain text.
parse_event <- function(line) {
  event <- tryCatch(jsonlite::parse_json(line), error = function(error) NULL)
  if (all(c("event", "message") %in% names(event))) event
}
