# A fitted model holds its files, so that it can still predict after saveRDS and readRDS.

# Returns the contents of a model's files, or the reason why the model cannot be read. `source` has
# the arguments that name its run.
read_model <- function(source, json, scratch) {
  model <- file.path(scratch, "model.safetensors")
  tryCatch({
    # The program logs which round it exports.
    suppressWarnings(run_parley(c("model", "export", source, model), nullfile()))
    lapply(c(model.safetensors = model, fit.json = json),
           function(path) readBin(path, "raw", file.size(path)))
  }, error = conditionMessage)
}

# Returns a new folder with the model. Sites see its name in their request, after "the model".
write_model <- function(object, scratch) {
  if (!is.list(object$saved)) {
    stop("this object has no model, so fit it again", sprintf(": %s", object$saved), call. = FALSE)
  }
  name <- if (is.null(object$run)) "of the analyst" else object$run
  folder <- file.path(tempfile(tmpdir = scratch), name)
  dir.create(folder, recursive = TRUE)
  for (file in names(object$saved)) writeBin(object$saved[[file]], file.path(folder, file))
  folder
}

# As in glm and coxph, the default for a regression is the linear predictor.
prediction_type <- function(object, type, horizon) {
  if (is.null(type)) {
    return(if (inherits(object, "parley_fit") && is.null(horizon)) "link" else "response")
  }
  c(link = "link", lp = "link", response = "response", risk = "response")[[
    match.arg(type, c("link", "lp", "response", "risk"))]]
}

# In a formula, replaces the fitted models in calls of predict() by their folders.
with_saved_models <- function(x, scratch, env = environment(x)) {
  if (!is.call(x)) return(x)
  if (!identical(x[[1]], quote(predict))) {
    for (i in seq_along(x)[-1]) {
      if (is.call(x[[i]])) x[[i]] <- with_saved_models(x[[i]], scratch, env)
    }
    return(x)
  }
  call <- match.call(function(object, type, horizon, class) NULL, x)
  arguments <- lapply(as.list(call)[-1], eval, env)
  object <- arguments$object
  if (inherits(object, "parley_model")) {
    arguments$type <- prediction_type(object, arguments$type, arguments$horizon)
    object <- write_model(object, scratch)
  } else if (!is.character(object)) {
    stop("in ", r_text(x), ", the model must come from parley_fit or parley_trees", call. = FALSE)
  }
  as.call(c(quote(predict), object, arguments[names(arguments) != "object"]))
}

predict.parley_model <- function(object, newdata, type = NULL, horizon = NULL, site = NULL, ...) {
  if (missing(newdata) || !is.data.frame(newdata)) {
    stop("newdata must be a data frame, because the sites' rows stay at the sites", call. = FALSE)
  }
  if (...length() > 0) {
    stop("predict takes only newdata, type, horizon and site; it has no standard errors or ",
         "intervals", call. = FALSE)
  }
  if (length(site) > 1 || length(horizon) > 1) {
    stop("site and horizon take one value, so predict for each in turn", call. = FALSE)
  }
  type <- prediction_type(object, type, horizon)
  has_classes <- length(object$result$classes) > 2 && type == "response" && is.null(horizon)
  scratch <- make_scratch()
  on.exit(unlink(scratch, recursive = TRUE))
  data <- write_frames(site_frames(list(newdata = newdata)), scratch)
  output <- file.path(scratch, "predictions.csv")
  run_parley(c("predict", write_model(object, scratch),
               paste(c(data, sprintf("site=%s", site_name(site))), collapse = ","), "--alone",
               flag_words(list(type = if (!has_classes) type, horizon = horizon))), output)
  table <- utils::read.csv(output, check.names = FALSE, encoding = "UTF-8")
  if (!has_classes) return(stats::setNames(as.double(table$prediction), rownames(newdata)))
  matrix(unlist(table[-1]), nrow(table), ncol(table) - 1,
         dimnames = list(rownames(newdata), sub("^p[(](.*)[)]$", "\\1", names(table)[-1])))
}
