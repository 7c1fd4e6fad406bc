\name{parley_train}
\alias{parley_train}
\title{Choose and Train a Model on the Rows of Several Sites}
\description{
  Compares a linear model with boosted trees on held-out rows, and trains the
  better one on all rows.
}
\usage{
parley_train(target, sites = NULL, family = NULL, gossip = FALSE, ...)
}
\arguments{
  \item{target}{The name of the column to predict from the others.}
  \item{family}{\code{gaussian} for a quantity, or \code{binomial} for two or more
    classes. By default, text and up to 20 whole numbers are classes.}
  \item{gossip}{Whether to train the linear model by gossip between the sites.}
  \item{sites, ...}{As for \code{\link{parley_fit}}, also \code{where},
    \code{derive}, \code{secure_sum} and the arguments for a queue.}
}
\value{
  An object with methods for \code{print} and
  \code{\link[=predict.parley_model]{predict}}. Its element \code{kind} is
  \code{"linear"} or \code{"trees"}, and \code{scores} has the measures on the
  held-out rows.
}
\examples{
if (nzchar(Sys.which("parley"))) {
  model <- parley_train("Species", split(iris, 1:2))
  predict(model, head(iris))
}
}
