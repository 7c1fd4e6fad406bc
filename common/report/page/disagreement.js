// ------------------------------------------------- diagnostics.average_direction

// Title, format, axes that are logarithmic, lines: [key, name of the number].
const DISAGREEMENT_CHARTS = [
  ["loss", "Loss on the diagnostics' sample of the data", "number", "x", [
    ["one model with averaged weights", "loss"], ["each peer's own model (mean loss)", "peers_loss"]]],
  ["accuracy", "Accuracy on the diagnostics' sample of the data", "percent", "x", [
    ["one model with averaged weights", "accuracy"],
    ["each peer's own model (mean accuracy)", "peers_accuracy"]]],
  ["gap", "Extra loss of the peers' own models over the averaged model", "number", "x", [
    ["measured on the peers' models", "gap_peers"], ["simulated with random weight noise", "gap_sampled"],
    ["predicted from the loss's curvature", "gap_hessian"]]],
  ["gradient", "Effect of differences between the peers' models on the gradient", "number", "xy", [
    ["gradient norm at the averaged model", "gradient_norm"],
    ["its distance from the peers' mean gradient", "gradient_shift"],
    ["part of the distance not explained by noise", "gradient_residual"]]],
  ["sharpness", "Sharpness (curvature of the loss) at the averaged model", "number", "xy", [
    ["largest Hessian eigenvalue", "largest_eigenvalue"], ["Hessian trace", "hessian_trace"],
    ["sharpness scaled by layer norms", "scale_free_sharpness"]]],
  ["path", "Gradient change per unit of weight change (lower is smoother)", "number", "xy", [
    ["gradient of the averaged model", "gradient_change"],
    ["mean of the peers' gradients", "peers_gradient_change"]]],
];

// Specs for lineChart; `lines` makes lines of kinds [key, run -> column].
function disagreementSpecs(lines, runs) {
  const layers = [...new Set(runs.flatMap((run) => Object.keys(run.measured.numbers)))]
      .filter((name) => name.startsWith("peers/layer/"))
      .map((name) => [name.slice("peers/layer/".length), name.slice("peers/".length)]);
  const all = [...DISAGREEMENT_CHARTS];
  all.splice(2, 0, ["layers", "Variance of the weights across peers, by layer", "number", "xy",
                    [["all layers", "consensus"], ...layers]]);
  return all.map(([id, title, format, log, kinds]) => ({
    id: `disagreement/${id}`, title, format, log,
    lines: lines(kinds.map(([key, name]) => [key, (run) => own(run.measured.numbers, `peers/${name}`)]))
        .filter(({column}) => log === "x" || column.some((value) => value > 0))
        .map((line) => ({...line, run: line.run.measured})),
  }));
}

// The latest measurement of each run, in words.
function showDisagreement(runs) {
  const cards = runs.filter((run) => run.disagreement.findings.length > 0).map((run) => {
    const {round, findings} = run.disagreement;
    const title = `Effects of differences between the peers' models after round ${FORMATS.count(round)}`;
    return element("article", {className: "card"},
        element("h2", {textContent: runs.length > 1 ? `${run.name}: ${title}` : title}),
        ...findings.map(([topic, sentence]) =>
            element("p", {}, element("b", {textContent: `${topic}. `}), sentence)));
  });
  byId("disagreement").replaceChildren(...cards);
}
