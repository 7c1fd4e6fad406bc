# Draws results with base graphics, so any device such as svg() can save them.

# Breaks texts into lines that are about `inches` wide at most, if possible between words.
wrap_text <- function(texts, inches, cex = 1) {
  vapply(texts, function(text) {
    width <- graphics::strwidth(text, "inches", cex = cex)
    if (width <= inches) return(text)
    most <- max(1, floor(0.9 * nchar(text) * inches / width) - 1)
    trimws(gsub(sprintf("(.{1,%d}([ _:]|$)|.{%1$d})", most), "\\1\n", text, perl = TRUE))
  }, "", USE.NAMES = FALSE)
}

line_count <- function(texts) 1 + nchar(gsub("[^\n]", "", texts))

line_height <- function() graphics::par("cin")[2] * graphics::par("cex")

# draw_plots restores the margins.
set_margin <- function(side, lines) graphics::par(mar = replace(graphics::par("mar"), side, lines))

# Unlike axis(), this drops no label. `cex` is relative to that of the panel.
margin_text <- function(..., cex = 1) graphics::mtext(..., cex = cex * graphics::par("cex"))

# Starts an empty plot. The user's arguments in `...` override the list `defaults`. Returns the
# first free line below it.
start_plot <- function(defaults, ...) {
  given <- utils::modifyList(c(defaults, las = 1), list(...))
  ticks <- max(graphics::strwidth(format(pretty(given$ylim)), "inches")) / line_height()
  set_margin(2, max(graphics::par("mar")[2], ticks + 3))
  do.call(graphics::plot, c(list(NA), utils::modifyList(given, list(xlab = "", ylab = ""))))
  graphics::title(ylab = given$ylab, line = ticks + 1.6, cex.lab = given$cex.lab)
  lines <- given$xlab
  if (is.character(lines)) {
    width <- graphics::par("pin")[1] + 2 * graphics::par("mai")[4]
    lines <- unlist(strsplit(wrap_text(lines, width), "\n"))
  }
  lines <- as.expression(as.list(c(lines)))
  for (i in seq_along(lines)) graphics::title(xlab = lines[[i]], line = 1.1 + i, cex.lab = given$cex.lab)
  2.3 + length(lines)
}

# Starts a plot with a labelled line for each item, the first at the top. Returns the lines' heights.
start_lines <- function(labels, defaults, ...) {
  room <- graphics::par("pin")[2] / line_height()
  for (cex in 0.95^(0:30)) {
    wrapped <- wrap_text(labels, 0.42 * graphics::par("fin")[1], cex)
    heights <- line_count(wrapped)
    if (sum(heights) * cex * 1.1 <= room) break
  }
  at <- sum(heights) - cumsum(heights) + (heights + 1) / 2
  set_margin(2, max(graphics::strwidth(wrapped, "inches", cex = cex)) / line_height() + 1.2)
  start_plot(c(defaults, list(ylim = c(0.5, sum(heights) + 0.5), yaxt = "n")), ...)
  margin_text(wrapped, 2, 0.5, at = at, las = 1, cex = cex)
  at
}

plot.parley_fit <- function(x, ...) draw_plots(list(draw_terms), NULL, x, ...)

draw_terms <- function(x, ...) {
  terms <- x$result$terms
  terms$coefficient <- coef(x)
  if (!all(terms$intercept)) terms <- terms[!terms$intercept, ]
  # A logarithmic axis cannot reach 0 or Inf.
  scale <- if (is_linear(x)) as.double else function(b) exp(pmax(-30, pmin(b, 30)))
  at <- start_lines(paste0(terms$r_name, ifelse(is.na(terms$coefficient), " (no estimate)", "")), list(
    xlim = scale(range(0, terms$low, terms$high, na.rm = TRUE)), log = if (is_linear(x)) "" else "x",
    xlab = sprintf("%s (%g %% interval)", if (is_linear(x)) "coefficient" else x$result$ratio_name,
                   100 * x$result$level)), ...)
  graphics::abline(v = scale(0), lty = 2, col = "grey50")
  graphics::segments(scale(terms$low), at, scale(terms$high))
  graphics::points(scale(terms$coefficient), at, pch = 15)
}

plot.parley_trees <- function(x, ...) {
  draw_plots(list(if (is.data.frame(x$importance)) draw_importance), NULL, x, ...)
}

draw_importance <- function(x, ...) {
  top <- utils::head(x$importance[order(-x$importance$gain), ], 20)
  at <- start_lines(top$column, list(xlim = c(0, max(top$gain)), xlab = "gain"), ...)
  graphics::rect(0, at - 0.35, top$gain, at + 0.35, col = "grey60", border = NA)
}

# Draws those of `plots` that `which` names, or else all that are not NULL side by side.
draw_plots <- function(plots, which, x, ...) {
  plots <- Filter(Negate(is.null), plots)
  if (length(plots) == 0) stop("this result has nothing to plot", call. = FALSE)
  if (!is.null(which)) plots <- plots[match.arg(which, names(plots), several.ok = TRUE)]
  if (length(plots) > 1 && all(graphics::par("mfrow") == 1)) {
    former <- graphics::par(mfrow = c(1, length(plots)))
    on.exit(graphics::par(former))
  }
  margins <- graphics::par("mar")
  notation <- options(scipen = max(2, getOption("scipen")))
  on.exit(options(notation), add = TRUE)
  for (draw in plots) tryCatch(draw(x, ...), finally = graphics::par(mar = margins))
  invisible(x)
}

plot.parley_validation <- function(x, which = NULL, ...) {
  draw_plots(list(roc = if (!is.null(x$roc)) draw_roc,
                  calibration = if (!is.null(x$calibration)) draw_calibration,
                  decision = if (!is.null(x$decision)) draw_decision), which, x, ...)
}

draw_roc <- function(x, ...) {
  start_plot(list(xlim = 0:1, ylim = 0:1, xlab = "1 - specificity", ylab = "sensitivity"), ...)
  graphics::abline(0, 1, lty = 2, col = "grey50")
  graphics::lines(1 - x$roc$specificity, x$roc$sensitivity, lwd = 2, pch = 16,
                  type = if (nrow(x$roc) <= 12) "o" else "l")
}

draw_calibration <- function(x, ...) {
  groups <- x$calibration
  limits <- range(unlist(groups[c("predicted", "observed", "observed_low", "observed_high")]),
                  if (!is.null(x$roc)) 0, na.rm = TRUE)
  at_risk <- stats::na.omit(x$measures$estimate[x$measures$name == "at_risk"])
  xlab <- c("predicted", sprintf("%.0f at risk at time %g", at_risk, x$result$validation$horizon))
  start_plot(list(xlim = limits, ylim = limits, xlab = xlab, ylab = "observed"), ...)
  graphics::abline(0, 1, lty = 2, col = "grey50")
  graphics::lines(x$smooth_calibration$predicted, x$smooth_calibration$observed, lwd = 2)
  graphics::segments(groups$predicted, groups$observed_low, y1 = groups$observed_high)
  graphics::points(groups$predicted, groups$observed, pch = 16)
}

draw_decision <- function(x, ...) {
  curve <- x$decision
  best <- pmax(curve$net_benefit, curve$treat_all, 0, na.rm = TRUE)
  # The axis ends soon after the benefit does, but includes the chosen thresholds near there.
  last <- max(curve$threshold[best >= max(best) / 20])
  chosen <- x$thresholds$threshold
  start_plot(list(xlim = c(0, min(1, max(1.5 * last, chosen[chosen <= 4 * last]))),
                  ylim = c(-0.1, 1.2) * if (any(best > 0)) max(best) else 0.01,
                  xlab = "threshold", ylab = "net benefit"), ...)
  graphics::abline(h = 0, col = "grey50")
  graphics::lines(curve$threshold, curve$treat_all, lty = 2, col = "grey50")
  graphics::lines(curve$threshold, curve$net_benefit, lwd = 2)
  graphics::legend("topright", c("model", "treat all", "treat none"), lty = c(1, 2, 1),
                   lwd = c(2, 1, 1), col = c("black", "grey50", "grey50"), bty = "n")
}

plot.parley_description <- function(x, which = NULL, ...) {
  draw_plots(list(survival = if (any(lengths(x$result$survival$curves$points) > 0)) draw_survival,
                  balance = if (is.data.frame(x$balance)) draw_balance), which, x, ...)
}

draw_survival <- function(x, ...) {
  survival <- x$result$survival
  curves <- survival$curves
  shown <- lengths(curves$points) > 0
  points <- do.call(rbind, curves$points[shown])
  lowest <- min(unlist(points[points$time <= survival$until, c("survival", "low")]), 1, na.rm = TRUE)
  groups <- paste0(survival$by, if (nzchar(survival$by)) ": ", curves$group,
                   ifelse(shown, "", " (withheld)"))
  labels <- wrap_text(c("At risk", groups), graphics::par("pin")[1] - line_height(), 0.8)
  lines <- cumsum(line_count(labels) + c(0.2, rep(1.2, length(groups))))
  cex <- min(0.8, 0.55 * (graphics::par("fin")[2] / line_height() - 8) / max(lines))
  set_margin(c(1, 3), c(5.5 + cex * max(lines), min(graphics::par("mar")[3], 2.5)))
  top <- start_plot(list(
    xlim = c(0, survival$until), ylim = c(if (lowest > 0.8 && lowest < 1) lowest else 0, 1),
    xaxt = "n", xlab = survival$time,
    ylab = if (is.null(survival$weights)) "survival" else "weighted survival"), ...)
  for (i in which(shown)) {
    points <- curves$points[[i]]
    graphics::matlines(points$time, points[c("survival", "low", "high")], type = "s", col = i,
                       lty = c(1, 3, 3), lwd = c(2, 1, 1))
  }
  # The table names the curves too, so a legend that would hide them is left out.
  if (length(groups) %in% 2:6 && max(graphics::strwidth(groups)) < survival$until / 2) {
    graphics::legend("bottomleft", groups, col = seq_along(groups), lwd = 2, bty = "n")
  }
  margin_text(labels, 1, top + cex * (lines - c(1, rep(2, length(groups)))), adj = 0, cex = cex,
              col = c(1, seq_along(groups)))
  draw_at_risk(curves, top + cex * (lines[-1] - 1), cex)
}

# Draws the axis of time, and on the margin's `lines` the curves' numbers at those times that have room.
draw_at_risk <- function(curves, lines, cex) {
  times <- c(0, curves$steps[[1]]$time)
  width <- graphics::strwidth(paste0(">=", max(curves$rows)), cex = cex)
  kept <- integer()
  for (i in which(times >= graphics::par("usr")[1] & times <= graphics::par("usr")[2])) {
    if (all(times[i] - times[kept] >= width)) kept <- c(kept, i)
  }
  graphics::axis(1, times[kept])
  for (i in seq_along(lines)[length(kept) > 0]) {
    counts <- c(curves$rows[i], curves$steps[[i]]$at_risk_at_time)
    marks <- ifelse(c(curves$exact[i], curves$steps[[i]]$exact), "", ">=")
    margin_text(ifelse(is.na(counts), "-", paste0(marks, counts))[kept], 1, lines[i],
                at = times[kept], col = i, cex = cex)
  }
}

draw_balance <- function(x, ...) {
  balance <- x$balance
  labels <- ifelse(is.na(balance$level), balance$name, paste0(balance$name, ": ", balance$level))
  differences <- abs(cbind("before weighting" = balance$before, after = balance$after,
                           "after, within sites" = if (!all(is.na(balance$within))) balance$within))
  at <- start_lines(labels, list(xlim = range(0, 0.1, differences, finite = TRUE),
                                 xlab = "absolute standardized difference"), ...)
  graphics::abline(v = 0.1, lty = 2, col = "grey50")
  marks <- c(1, 16, 4)[seq_len(ncol(differences))]
  graphics::matpoints(differences, at, pch = marks, col = "black")
  graphics::legend("bottomright", colnames(differences), pch = marks, inset = 0:1, xpd = TRUE,
                   bty = "n", cex = 0.8)
}
