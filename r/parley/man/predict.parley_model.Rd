\name{predict.parley_model}
\alias{predict.parley_model}
\title{Predict With a Regression or With Trees}
\description{
  Predicts for rows on this machine. In \code{derive}, the same call without
  \code{newdata} predicts for the sites' own rows.
}
\usage{
\method{predict}{parley_model}(object, newdata, type = NULL, horizon = NULL, site = NULL, ...)
}
\arguments{
  \item{object}{The result of \code{\link{parley_fit}} or \code{\link{parley_trees}}.}
  \item{newdata}{A data frame with the raw columns.}
  \item{type}{\code{"link"} or \code{"lp"}, which is the default for a
    regression, or \code{"response"} or \code{"risk"}, the default for trees. Those
    of a Cox model are relative to an average row of all sites.}
  \item{horizon}{For a Cox model, predict the risk of an event by this time, in
    the row's stratum. The
    model must have been fitted with it too.}
  \item{site}{The name of the rows' site, if the formula has \code{site()} or the
    model has \code{intercept_per_site}.}
  \item{...}{Not used. There are no standard errors or intervals.}
}
\value{
  A vector, or for more than two classes a matrix of probabilities. A regression
  gives \code{NA}, with a warning, for a missing value or an unknown category.
}
