// ---------------------------------------------- diagnostics.direction_gap: charts

const DIRECTION_GAP = "‖w/‖w‖ − v/‖v‖‖, from 0 to 2";

// Title, axes that are logarithmic, lines: [key, name in run.measured.numbers].
const DIRECTION_CHARTS = [
  ["gap", "Distance between normalized weight vectors (direction gap)", "xy", [
    ["this run vs. centralized solution", "gap"], ["this run vs. centralized, same number of steps", "centralized_steps_gap"],
    ["this run vs. centralized, one step per round", "centralized_rounds_gap"]]],
  ["reference", "Distance of the normalized weights from the centralized solution", "xy", [
    ["this run's model", "gap"], ["centralized training, same number of steps", "centralized_steps_reference_gap"],
    ["centralized training, one step per round", "centralized_rounds_reference_gap"]]],
  ["distance", "Relative distance of the weights from the optimum", "xy", [["model", "distance"]]],
  ["margin", "Classification margin, as a fraction of the maximum margin", "x",
   [["model", "margin_share"]]],
  ["log-loss", "Logarithm of the loss", "x", [["model", "log_loss"]]],
  ["norm", "Norm of the model's weights", "x", [["model", "norm"]]],
  ["drift", "Client drift: spread of the clients' updates, relative to their mean", "xy",
   [["drift", "drift_share"]]],
  ["client-gap", "Distance of the clients' normalized weights from the centralized solution", "xy", [
    ["median", "client_gap_median"], ["min", "client_gap_min"], ["max", "client_gap_max"]]],
];

// Specs for lineChart; `lines` makes lines of kinds [key, run -> column].
function directionSpecs(lines) {
  return DIRECTION_CHARTS.map(([id, title, log, kinds]) => {
    const of_measured = kinds.map(([key, name]) => [key, (run) => own(run.measured.numbers, name)]);
    const drawn = lines(of_measured)
        .map((line) => ({...line, run: line.run.measured}))
        .filter((line) => !log.includes("y") || line.column.some((value) => value > 0));
    return {id: `direction/${id}`, title, format: "number", log, lines: drawn};
  });
}

// What is known since before the first round, in words.
function showDirection(runs) {
  const told = runs.filter((run) => run.direction.length > 0);
  byId("direction").replaceChildren(...told.map((run) => element("article", {className: "card"},
      element("h2", {textContent: "Comparison with centralized training" +
          (runs.length > 1 ? `: ${run.name}` : "")}),
      ...run.direction.map((sentence) => element("p", {textContent: sentence})),
      element("p", {className: "quiet", textContent: `The direction gap between weight vectors w and v is ${DIRECTION_GAP}.`}))));
}
