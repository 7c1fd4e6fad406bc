// ------------------------------------------------- diagnostics.average_direction

// Title, format, axes that are logarithmic, lines: [key, name of the number].
const DISAGREEMENT_CHARTS = [
  ["loss", "Loss on the measured rows", "number", "x", [
    ["average model", "loss"], ["mean over the peers' models", "peers_loss"]]],
  ["accuracy", "Accuracy on the measured rows", "percent", "x", [
    ["average model", "accuracy"], ["mean over the peers' models", "peers_accuracy"]]],
  ["gap", "Loss added by the peers' disagreement", "number", "x", [
    ["measured at the peers", "gap_peers"], ["with random perturbations", "gap_sampled"],
    ["predicted by curvature, ½ Tr(HΞ)", "gap_hessian"]]],
  ["gradient", "Effect of disagreement on the gradient", "number", "xy", [
    ["gradient norm", "gradient_norm"], ["change due to disagreement", "gradient_shift"],
    ["not explained by random perturbations", "gradient_residual"]]],
  ["sharpness", "Sharpness at the average model", "number", "xy", [
    ["sharpest direction, λ₁", "largest_eigenvalue"], ["all directions, Tr H", "hessian_trace"],
    ["scaled by layer norms", "scale_free_sharpness"]]],
  ["path", "Change of the gradient, per distance moved", "number", "xy", [
    ["at the average model", "gradient_change"], ["mean over the peers", "peers_gradient_change"]]],
];

// Specs for lineChart; `lines` makes lines of kinds [key, run -> column].
function disagreementSpecs(lines, runs) {
  const layers = [...new Set(runs.flatMap((run) => Object.keys(run.measured.numbers)))]
      .filter((name) => name.startsWith("peers/layer/"))
      .map((name) => [name.slice("peers/layer/".length), name.slice("peers/".length)]);
  const all = [...DISAGREEMENT_CHARTS];
  all.splice(2, 0, ["layers", "Disagreement Tr Ξ, by layer", "number", "xy",
                    [["all", "consensus"], ...layers]]);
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
    const title = `Effects of the peers' disagreement after round ${FORMATS.count(round)}`;
    return element("article", {className: "card"},
        element("h2", {textContent: runs.length > 1 ? `${run.name}: ${title}` : title}),
        ...findings.map(([topic, sentence]) =>
            element("p", {}, element("b", {textContent: `${topic}. `}), sentence)));
  });
  byId("disagreement").replaceChildren(...cards);
}
