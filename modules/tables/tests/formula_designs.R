# Writes rows.csv, and designs.txt with R's design matrix of these rows for many formulas. Each
# takes three lines: the formula, the column names, and the values row by row, separated by tabs.
# usage: Rscript formula_designs.R FOLDER
library(splines)
setwd(commandArgs(TRUE)[1])
set.seed(1)
n <- 48
rows <- data.frame(y = rnorm(n), x = round(rnorm(n, 60, 12), 1), z = round(rexp(n) + 0.1, 2),
                   a = sample(rep_len(c("f", "m"), n)), b = sample(rep_len(c("u", "v", "w"), n)),
                   k = sample(rep_len(c(2, 10, 1.5), n)), l = sample(rep_len(c(TRUE, FALSE), n)),
                   `s t` = sample(rep_len(c("no", "yes"), n)), check.names = FALSE)
write.csv(rows, "rows.csv", row.names = FALSE)
rows <- read.csv("rows.csv", check.names = FALSE)

chosen <- c(
  "x + a * b + log(z) + factor(k)", "0 + x + b + a", "a:b", "a:b - 1", "x:a + b", "x:z + x:z:a",
  "b / x", "(a + b) / x", "x %in% (a + b)", "(x + a + b + l)^3 - a:b", "-1 + l + `s t`", "x - 0",
  "z:`s t`", "x + I(x^2) + I(z > 1) + (x >= 60)", "relevel(factor(b), ref = \"v\") * x",
  "relevel(factor(k), \"10\")", "factor(b, levels = c(\"w\", \"u\", \"v\"))",
  "factor(k, levels = c(10, 2, 1.5), labels = c(\"ten\", \"two\", \"less\"))",
  "cut(x, c(0, 55, 65, 200))", "cut(x, c(0, 1, 55, 65, Inf), right = FALSE)",
  "ifelse(x > 60, \"old\", \"young\")", "ns(x, Boundary.knots = c(45, 75))",
  "ns(x, knots = 60, Boundary.knots = c(45, 75))",
  "ns(x, knots = c(65, 50), Boundary.knots = c(20, 100)) * a",
  "0 + ns(log(z), knots = c(-1, -0.5, 0, 0.1, 0.7), Boundary.knots = c(-1.5, 1))")
random <- function(depth) {
  if (depth == 0) return(sample(c("x", "z", "a", "b", "factor(k)", "l"), 1))
  operator <- sample(c("+", "+", "*", ":", "/", "%in%"), 1)
  text <- paste(random(sample(depth, 1) - 1), operator, random(depth - 1))
  sprintf(sample(c("%s", "(%s)", "(%s)", "(%s + z + b)^2"), 1, prob = c(3, 3, 3, 1)), text)
}
ends <- sample(c("", "", " - 1", " + 0", " + l:x - a"), 120, replace = TRUE)
lines <- lapply(paste("y ~", c(chosen, paste0(replicate(120, random(3)), ends))), function(text) {
  design <- model.matrix(lm(as.formula(text), rows))
  design <- design[, colnames(design) != "(Intercept)", drop = FALSE]
  c(text, paste(colnames(design), collapse = "\t"), paste(t(design), collapse = "\t"))
})
writeLines(unlist(lines), "designs.txt")
