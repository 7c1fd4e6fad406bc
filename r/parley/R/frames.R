# Passes data frames to the program as CSV files, without losing what the frames know.

# Tells the program that a field is text, whatever it looks like. It is U+2060 in UTF-8; see
# common/base/text_mark.h.
text_mark <- function() rawToChar(as.raw(c(0xe2, 0x81, 0xa0)))

# Returns strings in UTF-8 that R does not translate again, whatever the locale.
utf8_bytes <- function(x) {
  x <- ifelse(Encoding(x) == "unknown" & validUTF8(x), x, enc2utf8(x))
  x <- as.character(x)
  Encoding(x) <- "unknown"
  x
}

# Marks the strings in expressions that would otherwise stand for missing values; see
# IsMissingMark in common/data/csv/csv_number.cc.
mark_strings <- function(expressions) {
  if (length(expressions) == 0) return(expressions)
  expressions[] <- utf8_bytes(expressions)
  found <- gregexpr("([\"'`])(?:\\\\.|[^\\\\])*?\\1", expressions, perl = TRUE)
  regmatches(expressions, found) <- lapply(regmatches(expressions, found), function(strings) {
    sub("^([\"'])(?=\\s*(|\\?|\\.|#?N/?A|<NA>|-?NaN|null|none)\\s*\\1$)", paste0("\\1", text_mark()),
        strings, ignore.case = TRUE, perl = TRUE)
  })
  expressions
}

named_frames <- function(sites) {
  if (is.data.frame(sites)) sites <- list(sites)
  if (!is.list(sites) || !all(vapply(sites, is.data.frame, TRUE))) {
    stop("sites must be an address, the names of CSV files, or a list of data frames",
         call. = FALSE)
  }
  if (is.null(names(sites))) names(sites) <- paste0("site-", seq_along(sites))
  sites
}

# Returns the data frames with only plain vectors, factors and times as their columns.
site_frames <- function(sites) {
  # As rbind does, this gives all sites' durations the units of the first.
  units <- list()
  for (frame in rev(sites)) {
    durations <- Filter(function(x) inherits(x, "difftime"), frame)
    units[names(durations)] <- lapply(durations, attr, "units")
  }
  lapply(sites, function(frame) {
    columns <- list()
    for (i in seq_along(frame)) {
      name <- names(frame)[i]
      x <- frame[[i]]
      if (inherits(x, "POSIXlt")) x <- as.POSIXct(x)
      if (inherits(x, "difftime")) x <- as.double(x, units = units[[name]])
      if (is.list(x)) next
      # The columns of a matrix get the names that write.csv gives them.
      parts <- if (NCOL(x) > 1) as.data.frame(unclass(x)) else list(plain_column(x))
      suffixes <- if (is.null(colnames(x))) seq_len(NCOL(x)) else colnames(x)
      names(parts) <- if (NCOL(x) > 1) paste0(name, ".", suffixes) else name
      columns <- c(columns, parts)
    }
    list2DF(columns, nrow(frame))
  })
}

# Removes classes such as haven's labelled vectors, which may declare values to be missing.
plain_column <- function(x) {
  if (is.factor(x) || inherits(x, c("Date", "POSIXct"))) return(x)
  plain <- if (inherits(x, "integer64")) as.double(x) else as.vector(unclass(x))
  replace(plain, as.vector(is.na(x)), NA)
}

# Returns the fewest digits that give the same numbers. They need no quotes.
number_fields <- function(x) {
  distinct <- unique(x[!is.na(x)])
  digits <- sprintf("%.15g", distinct)
  inexact <- as.double(digits) != distinct
  digits[inexact] <- sprintf("%.17g", distinct[inexact])
  c(digits, "")[match(x, distinct, nomatch = length(distinct) + 1)]
}

csv_fields <- function(x, is_text) {
  if (is.numeric(x) && !is.object(x) && !is_text) return(number_fields(as.double(x)))
  fields <- if (inherits(x, "POSIXct")) {
    # R cuts off the digits of a second instead of rounding them.
    format(x + 0.0005, "%Y-%m-%d %H:%M:%OS3%z")
  } else {
    utf8_bytes(as.character(x))
  }
  ifelse(is.na(x), "", quoted_field(paste0(if (is_text) text_mark(), fields)))
}

quoted_field <- function(text) paste0('"', gsub('"', '""', text, fixed = TRUE, useBytes = TRUE), '"')

site_name <- function(name) gsub("[^[:alnum:]._-]", "-", name)

# Writes a file for each frame, and returns the command's arguments for them.
write_frames <- function(frames, scratch) {
  texts <- unlist(lapply(frames, function(frame) {
    names(Filter(function(x) is.character(x) || is.factor(x), frame))
  }))
  paths <- file.path(scratch, seq_along(frames), paste0(site_name(names(frames)), ".csv"))
  for (i in seq_along(frames)) {
    frame <- frames[[i]]
    dir.create(dirname(paths[i]))
    # The program skips the unnamed column of row numbers. With it, a row counts even if all its
    # values are missing.
    columns <- unname(Map(csv_fields, frame, names(frame) %in% texts))
    writeLines(c(paste(quoted_field(c("", utf8_bytes(names(frame)))), collapse = ","),
                 do.call(paste, c(list(seq_len(nrow(frame))), columns, sep = ","))),
               paths[i], useBytes = TRUE)
  }
  confirmed <- vapply(frames, function(frame) {
    paste(sprintf(",confirm=%s", attr(frame, "confirm")), collapse = "")
  }, "")
  sprintf("csv:%s,header=yes,separator=comma,decimal_comma=no%s", paths, confirmed)
}

# A CSV file cannot say that a column is a factor, or how its levels are ordered. Returns a file
# that does, for the factors among the columns `used` and in the formula and the `expressions`
# (strings); see modules/statistics/cli/frame_factors.h.
write_factors <- function(frames, formula, expressions, used, has_contrasts, scratch) {
  others <- lapply(expressions, function(text) {
    # Only Parley can parse an expression in the style of pandas.
    tryCatch(all.vars(str2lang(text)), error = function(e) strsplit(text, "[^[:alnum:]._]")[[1]])
  })
  as_utf8 <- function(x) iconv(utf8_bytes(x), "UTF-8", "UTF-8")
  factors <- list()
  for (name in unique(c(all.vars(formula), unlist(others), used))) {
    columns <- lapply(frames, `[[`, name)
    any_is <- function(test) any(vapply(columns, test, TRUE))
    # These convert the strings of a character column, but the codes of a factor.
    conversions <- outer(
      paste0(c("as.numeric(", "as.Date(", "as.POSIXct(", "startsWith(", "year(", "month("),
             r_text(as.name(name))), c(")", ","), paste0)
    is_category <- any_is(is.character) && name %in% all.vars(formula) &&
      !any(vapply(conversions, function(x) any(grepl(x, c(r_text(formula), expressions),
                                                     fixed = TRUE)), TRUE))
    if (!is_category && !any_is(is.factor)) next
    if (any_is(function(x) anyNA(levels(x)))) {
      stop(name, " has NA as a level; give that level a name, such as \"unknown\"", call. = FALSE)
    }
    if (has_contrasts && name %in% all.vars(formula[[length(formula)]]) &&
        any_is(function(x) !is.null(attr(x, "contrasts")) ||
                 getOption("contrasts")[[1 + is.ordered(x)]] != "contr.treatment")) {
      warning(name, " gets treatment contrasts, so its coefficients differ from those of R; ",
              "they compare each level with the first", call. = FALSE)
    }
    # If only some are factors, unlist would take their codes for their values.
    if (any_is(is.factor)) columns <- lapply(Filter(Negate(is.null), columns), as.factor)
    pooled <- as.factor(unlist(columns))
    # As in glm, an outcome has only its used levels.
    if (identical(formula[[2]], as.name(name))) pooled <- droplevels(pooled)
    factors <- c(factors, list(list(name = as_utf8(name), levels = I(as_utf8(levels(pooled))),
                                    declare = if (name %in% c(all.vars(formula), used)) TRUE)))
  }
  path <- file.path(scratch, "factors.json")
  writeLines(jsonlite::toJSON(factors, auto_unbox = TRUE, null = "null"), path, useBytes = TRUE)
  path
}
