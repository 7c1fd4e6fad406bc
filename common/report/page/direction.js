// ---------------------------------------------- diagnostics.direction_gap: charts

const DIRECTION_GAP = "‖w/‖w‖ − v/‖v‖‖, from 0 to 2";

// Title, axes that are logarithmic, lines: [key, name in run.measured.numbers].
const DIRECTION_CHARTS = [
  ["gap", "Direction gap of the model", "xy", [
    ["to the reference", "gap"], ["to centralized, equal steps", "centralized_steps_gap"],
    ["to centralized, one step per round", "centralized_rounds_gap"]]],
  ["reference", "Direction gap to the reference", "xy", [
    ["model", "gap"], ["centralized, equal steps", "centralized_steps_reference_gap"],
    ["centralized, one step per round", "centralized_rounds_reference_gap"]]],
  ["distance", "Relative distance to the optimum", "xy", [["model", "distance"]]],
  ["margin", "Margin, relative to the maximum margin", "x", [["model", "margin_share"]]],
  ["log-loss", "Logarithm of the loss", "x", [["model", "log_loss"]]],
  ["norm", "Norm of the model", "x", [["model", "norm"]]],
  ["drift", "Client drift, relative to the mean update", "xy", [["drift", "drift_share"]]],
  ["client-gap", "Direction gap of the clients' models to the reference", "xy", [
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
      element("h2", {textContent: runs.length > 1 ? `Direction of ${run.name}` : "Direction"}),
      ...run.direction.map((sentence) => element("p", {textContent: sentence})),
      element("p", {className: "quiet", textContent: `The direction gap between models w and v is ${DIRECTION_GAP}.`}))));
}
