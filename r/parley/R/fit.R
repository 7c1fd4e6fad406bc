# Calls `parley fit`. The arguments are documented in man/parley_fit.Rd.

parley_fit <- function(formula, sites = NULL, family = NULL, dataset = NULL, where = NULL,
                       derive = list(), weights = NULL, robust = FALSE, by_site = FALSE,
                       term_tests = FALSE, hazards_test = NULL, secure_sum = FALSE,
                       only = NULL, clients = NULL, set = NULL, dir = NULL, kit = NULL,
                       flags = NULL) {
  formula <- stats::as.formula(formula)
  if (length(derive) > 0 && (is.null(names(derive)) || any(names(derive) == ""))) {
    stop("derive must be a named list, such as list(bmi = ~ weight / height^2)")
  }
  scratch <- tempfile("parley-")
  dir.create(scratch, mode = "0700")
  on.exit(unlink(scratch, recursive = TRUE))
  where <- expression_text(where)
  derive <- vapply(derive, expression_text, "")
  arguments <- site_arguments(sites, scratch)
  if (is.list(sites)) derive <- c(factor_columns(sites, formula, c(where, derive)), derive)
  switches <- c(robust = robust, "by-site" = by_site, "term-tests" = term_tests,
                "secure-sum" = secure_sum)
  values <- list(
    family = family_name(family), dataset = dataset, where = where,
    derive = sprintf("%s=%s", names(derive), derive), weights = expression_text(weights),
    "hazards-test" = hazards_test, site = only, clients = clients, set = set,
    dir = path.expand(as.character(dir)), kit = path.expand(as.character(kit)))
  words <- c(sprintf("--%s=%s", rep(names(values), lengths(values)), unlist(values)),
             sprintf("--%s", names(switches)[switches]), flags)

  json <- file.path(scratch, "summary.json")
  text <- file.path(scratch, "summary.txt")
  run_parley(c("fit", "--json", words, "--", r_text(formula), arguments), json)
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

# A CSV file cannot say that a column is a factor, or how its levels are ordered. Returns derived
# columns that do, for the factors that the formula and the `expressions` (strings) use.
factor_columns <- function(frames, formula, expressions) {
  if (is.data.frame(frames)) frames <- list(frames)
  others <- lapply(expressions, function(text) {
    # Only Parley can parse an expression in the style of pandas.
    tryCatch(all.vars(str2lang(text)), error = function(e) strsplit(text, "[^[:alnum:]._]")[[1]])
  })
  derive <- character()
  for (name in unique(c(all.vars(formula), unlist(others)))) {
    columns <- lapply(frames, `[[`, name)
    any_is <- function(test) any(vapply(columns, test, TRUE))
    # These convert the strings of a character column, but the codes of a factor.
    conversions <- sprintf("as.%s(%s)", c("numeric", "Date"), r_text(as.name(name)))
    is_category <- any_is(is.character) && name %in% all.vars(formula) &&
      !any(vapply(conversions, function(x) any(grepl(x, c(r_text(formula), expressions),
                                                     fixed = TRUE)), TRUE))
    if (!is_category && !any_is(is.factor)) next
    if (any_is(function(x) anyNA(levels(x)))) {
      stop(name, " has NA as a level; give that level a name, such as \"unknown\"", call. = FALSE)
    }
    if (name %in% all.vars(formula[[length(formula)]]) &&
        any_is(function(x) !is.null(attr(x, "contrasts")) ||
                 getOption("contrasts")[[1 + is.ordered(x)]] != "contr.treatment")) {
      warning(name, " gets treatment contrasts, so its coefficients differ from those of R; ",
              "they compare each level with the first", call. = FALSE)
    }
    # If only some are factors, unlist would take their codes for their values.
    if (any_is(is.factor)) columns <- lapply(columns, as.factor)
    levels <- levels(as.factor(unlist(columns)))
    derive[name] <- r_text(call("factor", as.name(name), levels = levels))
  }
  derive
}

# Returns the command's arguments for the sites.
site_arguments <- function(sites, scratch) {
  if (is.null(sites) || is.character(sites)) return(path.expand(as.character(sites)))
  if (is.data.frame(sites)) sites <- list(sites)
  if (!is.list(sites) || !all(vapply(sites, is.data.frame, TRUE))) {
    stop("sites must be an address, the names of CSV files, or a list of data frames",
         call. = FALSE)
  }
  if (is.null(names(sites))) names(sites) <- paste0("site-", seq_along(sites))
  paths <- file.path(scratch, seq_along(sites),
                     paste0(gsub("[^[:alnum:]._-]", "-", names(sites)), ".csv"))
  for (i in seq_along(sites)) {
    dir.create(dirname(paths[i]))
    utils::write.csv(sites[[i]], paths[i], row.names = FALSE, fileEncoding = "UTF-8")
  }
  sprintf("csv:%s,header=yes,separator=comma,decimal_comma=no", paths)
}

# Runs the program with its output in the file `output`, and passes on its messages as they come.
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
    if (startsWith(line, "warning: ")) {
      warning(substring(line, nchar("warning: ") + 1), call. = FALSE)
    } else if (startsWith(line, "waiting: ")) {
      message(line)
    } else if (!startsWith(line, "submitted run ")) {
      errors <- c(errors, line)
    }
  }
  on.exit()
  if (close(messages) != 0) {
    stop(if (length(errors) > 0) paste(errors, collapse = "\n") else "parley was killed",
         call. = FALSE, domain = NA)
  }
}
