\name{parley_fit}
\alias{parley_fit}
\title{Fit a Regression to the Rows of Several Sites}
\description{
  Fits a linear, logistic, Poisson or Cox regression with the program
  \command{parley}. The result equals that of \code{lm}, \code{glm} or
  \code{coxph} on the pooled rows, but the sites send only sums. A Cox model is
  stratified by site.
}
\usage{
parley_fit(formula, sites = NULL, family = NULL, dataset = NULL, where = NULL,
           derive = list(), weights = NULL, robust = FALSE, by_site = FALSE,
           term_tests = FALSE, hazards_test = NULL, secure_sum = FALSE,
           only = NULL, clients = NULL, set = NULL, dir = NULL, kit = NULL,
           flags = NULL, study = NULL, cluster = NULL, horizon = NULL,
           lacking = NULL, folds = NULL, tune = list(),
           intercept_per_site = FALSE, ...)
}
\arguments{
  \item{formula}{The model. With \code{Surv()}, it is a Cox regression.}
  \item{sites}{The address of a queue, the names of files (CSV, Parquet,
    Excel, SQLite, SPSS, Stata or SAS), or a list of data
    frames such as \code{split(data, data$site)}. The default is the address in
    \code{kit}.}
  \item{family}{\code{gaussian} (the default), \code{binomial} or
    \code{poisson}, with its default link, in any form that \code{glm} takes.}
  \item{study}{The file with the plan of the study that the fit belongs to.}
  \item{dataset}{The name of the data set that a queue's sites offer.}
  \item{where}{The rows to use, as a one-sided formula such as
    \code{~ age >= 18}, or as a string.}
  \item{derive}{A named list of new or replaced columns, each in the form of \code{where}.
    They may use an earlier model, as in
    \code{list(ps = ~ predict(fit, type = "response"))}.}
  \item{weights}{The column with the rows' weights, as \code{w}, \code{~ w} or
    \code{"w"}.}
  \item{robust}{Whether to use sandwich standard errors.}
  \item{cluster}{A column, such as a patient ID, for sandwich standard errors
    that allow for the rows which share it.}
  \item{horizon}{The times at which a Cox model can then predict absolute risks.}
  \item{lacking}{With \code{by_site}, what to do if a site lacks a covariate:
    \code{"omit-term"} or \code{"omit-site"}. By default, the fit fails.}
  \item{folds}{The number of folds of a cross-validation, or \code{"site"} to
    leave out each site in turn.}
  \item{tune}{With \code{folds}, a named list of values to choose from, such as
    \code{list(local.newton.ridge = c(0, 0.1))}.}
  \item{intercept_per_site}{Whether each site has its own intercept, which its
    predictions use too.}
  \item{...}{Not used. For the \code{data} and \code{subset} of \code{glm}, write
    \code{sites} and \code{where}.}
  \item{by_site}{Whether to add each site's estimates and their meta-analysis.}
  \item{term_tests}{Whether to test each term, as \code{drop1} does.}
  \item{hazards_test}{\code{"identity"} or \code{"log"}, to test for
    proportional hazards as \code{cox.zph} does with that \code{transform}.}
  \item{secure_sum}{Whether the coordinator sees only the sums over all sites.}
  \item{only}{The names of the queue's sites to use. The default is all
    connected sites that offer the data.}
  \item{clients}{The least number of the queue's sites to wait for.}
  \item{set}{Fields of the run file, such as \code{"local.newton.ridge=0.01"}.}
  \item{dir}{With files or data frames, a new folder in which to keep the run
    and its report.}
  \item{kit}{A credentials file from \command{parley certs kit}.}
  \item{flags}{Further arguments of \command{parley fit}, such as
    \code{"--tls-ca=ca.pem"}.}
}
\details{
  The program must be on the \env{PATH}, or in the folder \env{PARLEY_BIN}.

  The sites evaluate the formula and the expressions, in a subset of R. These
  can name only the sites' columns, and no variables or functions of the R
  session, except in \code{predict()}. Rows that lack a variable of the formula are left out. All factors
  get treatment contrasts, with a warning if R would use others, as it does for
  an ordered factor. All warnings and cautions of the program are warnings too.
  The prefixes \code{base::}, \code{splines::}, \code{stats::} and
  \code{survival::} are ignored.

  Data frames keep their types, missing values and levels. A \code{Date} or
  \code{POSIXct} counts in days, and so does the difference of two; write
  \code{difftime(a, b, units = "hours")} for another unit. A \code{difftime}
  column keeps its units. List columns cannot be used.
}
\value{
  An object of class \code{parley_fit}, with methods for \code{print},
  \code{summary}, \code{coef}, \code{vcov}, \code{confint}, \code{logLik},
  \code{AIC}, \code{nobs}, \code{deviance}, \code{df.residual}, \code{anova},
  \code{\link[=predict.parley_model]{predict}}, \code{plot}, and \code{tidy} and
  \code{glance} of \pkg{broom}. Given one model, \code{anova} asks the sites for
  a fit of it and of each smaller one; if it cannot find the data frames, give
  them as \code{sites}. The intervals are Wald's, as in
  \code{confint.default}; those of a linear model use Student's t. A coefficient
  that only a ridge penalty determines is \code{NA}. With a penalty, robust errors
  or weights that are not frequencies, \code{anova} refuses the fit, and
  \code{logLik}, \code{AIC} and \code{glance} warn.

  Its element \code{result} has the output of \command{parley fit --json},
  including \code{term_tests}, \code{hazards_tests}, \code{terms$by_site},
  \code{terms$meta_analysis}, \code{cross_validation} and \code{provenance}.
}
\examples{
if (nzchar(Sys.which("parley"))) {
  fit <- parley_fit(case ~ spontaneous + induced, family = binomial,
                    sites = split(infert, infert$stratum \%\% 3),
                    where = ~ age < 40)
  print(summary(fit))
  exp(confint(fit))
}
}
