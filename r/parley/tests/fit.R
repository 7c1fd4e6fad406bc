# Compares parley_fit with lm, glm and coxph. It needs the program parley.
library(parley)
library(survival)

same <- function(ours, theirs) {
  difference <- all.equal(ours, theirs, tolerance = 1e-6)
  if (!isTRUE(difference)) stop(deparse(substitute(ours)), ": ", toString(difference))
}
same_fit <- function(ours, theirs, intervals = confint.default) {
  same(coef(ours), coef(theirs))
  same(vcov(ours), vcov(theirs))
  same(confint(ours), intervals(theirs))
  same(confint(ours, 2, level = 0.9), intervals(theirs, 2, level = 0.9))
  same(c(logLik(ours), AIC(ours), BIC(ours), nobs(ours)),
       c(logLik(theirs), AIC(theirs), BIC(theirs), nobs(theirs)))
}
error_of <- function(code) tryCatch({code; ""}, error = conditionMessage)

# Factors keep their levels, even if these look like numbers, or like commands to a shell.
births <- transform(MASS::birthwt, site = rep_len(c("a", "b", "c", "d"), 189),
                    low = factor(low, labels = c("normal", "low")), race = factor(race, 3:1),
                    smoke = factor(smoke, labels = c("won't \"say\"", "$(exit 1) `x` \\")),
                    ui = as.character(ui))
sites <- split(births, births$site)
ours <- parley_fit(low ~ kg * smoke + race + ui, sites, binomial, where = ~ age >= 16L,
                   derive = list(kg = ~ lwt / 2.2))
theirs <- glm(low ~ kg * smoke + race + ui, binomial, transform(births, kg = lwt / 2.2),
              subset = age >= 16, control = glm.control(1e-14))
same_fit(ours, theirs)
same(coef(summary(ours)), coef(summary(theirs)))
stopifnot(any(grepl("age >= 16", capture.output(print(ours)))),
          any(grepl("odds ratio", capture.output(print(summary(ours))))))

ours <- parley_fit(bwt ~ age + log(lwt), sites, "gaussian", weights = ~ lwt, term_tests = TRUE)
theirs <- lm(bwt ~ age + log(lwt), births, weights = lwt)
same_fit(ours, theirs, confint)
same(coef(summary(ours)), coef(summary(theirs)))
same(ours$result$term_tests$statistic, drop1(theirs, test = "F")$`F value`[-1])

# as.numeric() gives the codes of a factor, but the numbers in strings.
births <- transform(births, visits = factor(pmin(ftv, 2), labels = c("None", "1", "2+")),
                    fives = as.character(5 * ptl), grade = ordered(race))
sites <- split(births, births$site)
same_fit(parley_fit(bwt ~ visits + as.numeric(fives), sites,
                    where = ~ as.numeric(race) != 1 | race == 3 & age > 20),
         lm(bwt ~ visits + as.numeric(fives), births,
            subset = as.numeric(race) != 1 | race == 3 & age > 20), confint)
warning_of <- function(code) tryCatch({code; ""}, warning = conditionMessage)
stopifnot(grepl("contrasts", warning_of(parley_fit(bwt ~ grade, sites))),
          grepl("Merged.*ftv", warning_of(parley_fit(bwt ~ factor(ftv), sites,
                                                     set = "data.prepare.min_rows=10"))),
          grepl("NA as a level", error_of(parley_fit(bwt ~ x, cbind(births, x = addNA(NA))))))

# Only one site has a factor, and only it has the first level.
mixed <- list(births, transform(subset(births, race != 3), race = as.character(race)))
same(coef(parley_fit(bwt ~ race, mixed)), coef(lm(bwt ~ race, do.call(rbind, mixed))))

# Every common type of column keeps its meaning.
set.seed(1)
draw <- function(values) sample(values, 240, replace = TRUE)
start <- as.POSIXct("2021-03-27 12:00", tz = "Europe/Berlin")
types <- data.frame(
  y = rnorm(240), code = draw(c("01", "02", "1", NA)), area = draw(c("EU", "NA", "", "?")),
  icd = draw(c("250", "250.0", "250.00")), town = draw(c("Bonn", "K\u00f6ln")),
  level = factor(draw(c("NA", "b", "a")), c("b", "NA", "a"), exclude = NULL),
  flag = draw(c(TRUE, FALSE)), tiny = 1 + draw(1:9) / 1e4 / 3, count = draw(1:3),
  day = as.Date("2020-01-01") + draw(0:400), stay = as.difftime(draw(1:90), units = "hours"),
  admitted = start + draw(0:9) * 3600, left = start + draw(10:40) * 3600)
types$scaled <- scale(rnorm(240))
halves <- split(types, rep(1:2, each = 120))
units(halves[[2]]$stay) <- "days"
model <- y ~ code + area + icd + town + level + flag + tiny + count + day + stay + scaled +
  as.numeric(difftime(left, admitted, units = "hours"))
same_numbers <- function(ours, theirs) {
  same(c(unname(coef(ours)), nobs(ours)), c(unname(coef(theirs)), nobs(theirs)))
}
same_numbers(parley_fit(model, halves), lm(model, types))
month <- function(x) as.POSIXlt(x)$mon + 1
dated <- transform(types, day = format(day))
model <- y ~ startsWith(icd, "250.0") + startsWith(area, "NA") + month(day)
same_numbers(parley_fit(model, split(dated, rep(1:2, 120))), lm(model, dated))
same_fit(parley_fit(y ~ level + icd, halves, where = ~ area != "" & area != "NA"),
         lm(y ~ level + icd, types, subset = area != "" & area != "NA"), confint)

# So do the frames that the readers of Stata and SPSS files return.
if (nzchar(Sys.getenv("CI")) || requireNamespace("haven", quietly = TRUE)) {
  stored <- data.frame(score = types$y, code = draw(c("01", "02", "NA")), day = types$day)
  stored$arm <- haven::labelled(draw(c(1, 2, 4)), c(placebo = 1, low = 2, high = 4))
  haven::write_dta(stored, dta <- tempfile(fileext = ".dta"), version = 12)
  stored$pain <- haven::labelled_spss(draw(c(0, 1, 5, 99)), c(unknown = 99), na_values = 99)
  haven::write_sav(stored, sav <- tempfile(fileext = ".sav"))
  for (read in list(haven::read_dta(dta), haven::as_factor(haven::read_sav(sav, user_na = TRUE)),
                    haven::read_sav(sav, user_na = TRUE), foreign::read.dta(dta),
                    foreign::read.spss(sav, to.data.frame = TRUE, use.value.labels = FALSE))) {
    model <- reformulate(setdiff(names(read), "score"), "score")
    same_numbers(parley_fit(model, split(read, rep(1:2, 120))), lm(model, read))
  }
}

# What a CSV file cannot express is refused, unless the result is right without it.
stays <- data.frame(y = types$y, start = types$day, icd = draw(c("250", "250.0", "401")),
                    stay = as.difftime(draw(1:9), units = "weeks"),
                    state = factor(draw(c("alive", "dead")), c("alive", "unknown", "dead")))
two <- split(stays, rep(1:2, 120))
same_numbers(parley_fit(y ~ I(icd == "250") + start + stay, two),
             lm(y ~ I(icd == "250") + start + stay, stays))
same(coef(parley_fit(state ~ y, two, binomial)), coef(glm(state ~ y, binomial, stays)))
stopifnot(grepl("days and weeks", error_of(parley_fit(y ~ end, two,
                                                      derive = list(end = ~ start + round(stay))))))
two[[2]]$state <- as.integer(two[[2]]$state)
stopifnot(grepl("only some sites", error_of(parley_fit(y ~ as.numeric(state), two))))
two[[1]]$state <- structure(draw(1:2)[1:120], labels = c(low = 1, high = 2))
two[[2]]$state <- structure(draw(1:2)[1:120], labels = c(high = 1, low = 2))
stopifnot(grepl("differently", tryCatch(parley_fit(y ~ state, two), warning = conditionMessage)))

lung$site <- rep_len(1:2, nrow(lung))
files <- file.path(tempdir(), c("it's here.csv", "-other.csv"))
for (i in 1:2) write.csv(lung[lung$site == i, ], files[i], row.names = FALSE)
same_fit(parley_fit(Surv(time, status == 2) ~ age + wt.loss, files),
         coxph(Surv(time, status == 2) ~ age + wt.loss + strata(site), lung))

stopifnot(grepl("aeg", error_of(parley_fit(bwt ~ aeg, sites))),
          grepl("probit", error_of(parley_fit(low ~ age, sites, binomial("probit")))),
          grepl("one-sided", error_of(parley_fit(bwt ~ age, sites, where = births$age > 20))),
          length(list.files(tempdir(), "^parley-")) == 0)

# One call chooses a model, which predicts like lm() except for its small penalty.
set.seed(2)
visits <- data.frame(x = rnorm(300), arm = sample(c("a", "b"), 300, replace = TRUE))
visits$y <- visits$x + (visits$arm == "b") + rnorm(300)
chosen <- parley_train("y", split(visits, rep(c("north", "south"), 150)))
stopifnot(chosen$kind == "linear",
          max(abs(predict(chosen, visits) - fitted(lm(y ~ x + arm, visits)))) < 0.05)
