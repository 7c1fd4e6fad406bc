# Compares the methods, descriptions, trees and validations with R on the pooled rows.
library(parley)
library(survival)

same <- function(ours, theirs) {
  difference <- all.equal(ours, theirs, tolerance = 1e-6, check.attributes = FALSE)
  if (!isTRUE(difference)) stop(deparse(substitute(ours)), ": ", toString(difference))
}
same_table <- function(ours, theirs) {
  same(as.data.frame(ours), as.data.frame(theirs)[names(ours)])
}
error_of <- function(code) tryCatch({code; ""}, error = conditionMessage)
exact <- glm.control(1e-14)
pdf(NULL)

births <- transform(MASS::birthwt, site = rep_len(c("a", "b", "c"), 189),
                    race = factor(race, 3:1, c("NA", "black", "white")),
                    low = factor(low, labels = c("normal", "low")))
births$lwt[1:3] <- NA
sites <- split(births, births$site)
complete <- na.omit(births)

ours <- parley_fit(low ~ race + smoke + log(lwt), sites, binomial, where = ~ age > 15)
theirs <- glm(formula(ours), binomial, complete, subset = age > 15, control = exact)
same(c(deviance(ours), df.residual(ours)), c(deviance(theirs), df.residual(theirs)))
same_table(anova(ours), anova(theirs, test = "Chisq"))
stopifnot(grepl("differ in their rows", error_of(anova(update(ours, . ~ race), ours))),
          grepl("robust", error_of(anova(update(ours, robust = TRUE)))))
saveRDS(ours, saved <- tempfile())
same(suppressWarnings(predict(readRDS(saved), births)), predict(theirs, births))
same(predict(ours, droplevels(complete[1, ]), "response"),
     predict(theirs, complete[1, ], "response"))
plot(ours)

# The model's filter applies, and its outcome keeps its levels.
check <- parley_validate(ours, sites, thresholds = 0.3)
measure <- function(check, name) check$measures$estimate[check$measures$name == name]
stopifnot(abs(measure(check, "auc") - concordance(theirs)$concordance) < 0.0005)
same(check$thresholds$sensitivity, mean(fitted(theirs)[theirs$y == 1] >= 0.3))
same(measure(parley_validate(low == "low" ~ 1 - 0.9^(age / 10), sites), "predicted"),
     mean(1 - 0.9^(births$age / 10)))
plot(check)

# At the sites too, a regression predicts on the scale of its link by default.
same(coef(parley_fit(low ~ score, sites, binomial, where = ~ age > 15,
                     derive = list(score = ~ predict(ours) / 2))) + 1, c(1, 3))

linear <- parley_fit(bwt ~ age + race, sites, weights = ~ age)
pooled <- lm(bwt ~ age + race, births, weights = age)
same_table(anova(linear), anova(pooled))
fits <- list()
for (k in 0:1) fits[[k + 1]] <- parley_fit(bwt ~ age + ui, sites, where = paste("smoke ==", k))
same_table(anova(fits[[1]]), anova(lm(bwt ~ age + ui, births, subset = smoke == 0)))
stopifnot(grepl("have changed", error_of(anova(linear, sites = lapply(sites, transform, age = age + 1)))),
          grepl("one value", error_of(predict(linear, births, site = births$site))))
same_table(anova(update(linear, . ~ age), linear), anova(update(pooled, . ~ age), pooled))

warnings_of <- function(code) {
  said <- character()
  withCallingHandlers(code, warning = function(w) {
    said <<- c(said, conditionMessage(w))
    invokeRestart("muffleWarning")
  })
  said
}

# A factor may be replaced, and new data may lack its levels, reorder them or add to them.
wards <- transform(complete, ward = factor(site))
turned <- parley_fit(low ~ race + age, wards, binomial, where = ~ ward != "a",
                     derive = list(race = ~ stats::relevel(race, "white")))
reference <- glm(low ~ race + age, binomial, transform(wards, race = relevel(race, "white")),
                 subset = ward != "a", control = exact)
same(coef(turned), coef(reference))
new <- transform(subset(wards, race != "white"), race = factor(race, c("black", "NA")), ward = "d")
same(measure(parley_validate(turned, new), "predicted"), mean(predict(reference, new, "response")))
said <- warnings_of(updated <- parley_fit(low ~ race + offset(lp), new, binomial, where = ~ race != "white",
                                          derive = list(lp = ~ stats::predict(turned))))
same(coef(updated), coef(glm(low ~ race, binomial, new, offset = predict(reference, new))))
renamed <- transform(new, low = sub("low", "small", low))
stopifnot(sum(grepl("no site has the level white", said)) == 1,
          grepl("small", error_of(parley_validate(turned, renamed))),
          grepl("small", error_of(parley_validate(update(turned, low == "low" ~ .), renamed))))

# Calls in the style of glm work, or say what to write.
weighted <- parley_fit(low ~ splines::ns(age, df = 2), complete, binomial, weights = w,
                       derive = list(w = ~ lwt / 100))
stopifnot(grepl("sites = split", error_of(parley_fit(low ~ age, binomial, data = births))),
          grepl("where = ~ age > 20", error_of(parley_trees(bwt ~ age, sites, subset = age > 20))),
          grepl("derive", error_of(parley_fit(bwt ~ age, sites, weights = 1 / lwt))),
          grepl("robust errors", error_of(anova(weighted))),
          sum(grepl("AIC", warnings_of(AIC(weighted)))) == 1)

# Only the penalty determines the effect of a column that is constant at each site.
said <- warnings_of(ridge <- parley_fit(low ~ age + I(site == "a"), sites, binomial,
                                        intercept_per_site = TRUE, set = "local.newton.ridge=0.01"))
last <- length(coef(ridge))
stopifnot(any(grepl("ridge", said)), !anyDuplicated(said),
          is.na(c(coef(summary(ridge))[last, ], confint(ridge)[last, ])))
own <- parley_fit(low ~ age + smoke, sites, binomial, intercept_per_site = TRUE)
reference <- glm(low ~ site + age + smoke, binomial, births, control = exact)
same(anova(own)[-1, 1:4], anova(reference)[-(1:2), 1:4])
same(predict(own, sites$b, site = "b"), predict(reference, sites$b))

# Returns the lines of a plot's PDF file.
drawn <- function(x) {
  pdf(file <- tempfile(), compress = FALSE, useKerning = FALSE)
  plot(x)
  dev.off()
  readLines(file, encoding = "latin1")
}
rare <- parley_describe(data.frame(days = 1:4000 %% 100 + 1, ill = 1:4000 %% 301 == 0), "days",
                        target = "ill", time = "days", times = 50, min_rows = 1)
ridge$result$terms$r_name[last - 1] <- strrep("long_name_", 12)
stopifnot(sum(grepl("[(](2040|0.9980?)[)]", drawn(rare))) == 2, any(grepl("no estimate", drawn(ridge))),
          !any(grepl(" -[0-9.]+ [0-9.]+ Tm", drawn(ridge))))

lung$site <- rep_len(1:2, nrow(lung))
halves <- split(lung, lung$site)
cox <- parley_fit(survival::Surv(time, status == 2) ~ age + sex, halves, horizon = 365)
stratified <- coxph(Surv(time, status == 2) ~ age + sex + strata(site), lung)
same_table(anova(cox), anova(stratified))
stopifnot(grepl("strata", error_of(anova(update(cox, . ~ age + survival::strata(sex)), cox))))
single <- update(cox, sites = lung)
same(predict(single, lung[1:9, ], horizon = 365),
     1 - c(summary(survfit(update(stratified, . ~ age + sex), lung[1:9, ]), times = 365)$surv))

if (requireNamespace("broom", quietly = TRUE)) {
  same_table(broom::tidy(ours, exponentiate = TRUE), broom::tidy(theirs, exponentiate = TRUE))
  same_table(broom::tidy(linear, conf.int = TRUE), broom::tidy(pooled, conf.int = TRUE))
  same_table(broom::glance(ours), broom::glance(theirs))
  same_table(broom::glance(linear), broom::glance(pooled))
  same_table(broom::glance(cox)[1:7], broom::glance(stratified))
  same(broom::tidy(check)$estimate, check$measures$estimate)
}

table <- parley_describe(sites, ~ age + race + bwt, by = "low", correlations = TRUE,
                         secure_sum = TRUE)
stopifnot(identical(table$table[table$table[[1]] == "race", 2], levels(births$race)))
same(table$correlations$r, cor(births$age, births$bwt))
stopifnot(grepl("nothing to plot", error_of(plot(table))),
          grepl("derive", error_of(parley_describe(sites, ~ log(age)))))

forest <- parley_trees(low ~ age + lwt + race, sites, binomial, trees = 5, decreasing = ~ lwt,
                       depth = 2)
risks <- predict(forest, transform(births[rep(4, 50), ], lwt = 80 + 3 * (1:50)))
stopifnot(all(diff(risks) <= 0), risks[50] < risks[1])
same(measure(parley_validate(forest, sites), "brier"),
     mean((predict(forest, births) - (births$low == "low"))^2))
plot(forest)
flowers <- predict(parley_trees(Species ~ Petal.Length, iris, binomial, trees = 3), iris)
stopifnot(mean(colnames(flowers)[max.col(flowers)] == iris$Species) > 0.9,
          length(list.files(tempdir(), "^parley-")) == 0)
