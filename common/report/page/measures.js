// ----------------------------------------- measures beside loss and accuracy

// By the names that evaluations have for them. Others are clients' own.
const MEASURES = {
  balanced_accuracy: {title: "balanced accuracy", format: "percent"},
  f1: {title: "F1", format: "number"},
  auc: {title: "AUC", format: "number"},
  average_precision: {title: "average precision", format: "number"},
  calibration_error: {title: "calibration error", format: "number"},
  ece: {title: "top-label ECE", format: "number"},
  brier: {title: "Brier score", format: "number"},
  rmse: {title: "RMSE", format: "number"},
  mae: {title: "MAE", format: "number"},
  r2: {title: "R²", format: "number"},
  c_index: {title: "C-index", format: "number"},
  rarest_class_share: {title: "share of the rarest class", format: "percent"},
  event_share: {title: "share of rows with an event", format: "percent"},
};
// The titles of the metrics that Parley's own trainers report. Others keep the names that users gave them.
const METRIC_TITLES = {
  first_loss: "Loss on the first batch of local training",
  final_loss: "Loss of the last model on the training rows",
  final_r2: "R² of the last model on the training rows",
  start_loss: "Loss on the training rows before local training",
  log_loss: "Logarithm of the loss before local training",
  effective_steps: "Effective number of local steps",
  accuracy: "Training accuracy",
  tokens_per_second: "Tokens per second at a site",
  step_seconds: "Seconds per optimizer step",
  idle_share: "Share of the time that a site waits",
  validation_loss: "Sites' validation loss before each round's end",
};
const phaseTitle = (name) => name.replaceAll("_", " ");
// Error bounds and noise levels accompany a measure, and are not measures themselves.
const isCompanion = (name) => /^(auc|average_precision)_error$|_dp_noise$/.test(name);
// With personal.ditto, the personal models' results on held-out rows, beside the shared model's.
const PERSONAL = ["personal_loss", "personal_accuracy"];
const personalColumn = (run, quality) => own(run.held_out_measures, `personal_${quality}`) ?? [];
const hasPersonal = (run) => has(personalColumn(run, "loss"));
const measureOf = (name) => own(MEASURES, name) ?? {title: name, format: "number"};

// With two classes, F1, average precision and the calibration error are about the second one.
function measureTitle(name, runs) {
  const positive = new Set(runs.filter((run) => run.classes.length === 2).map((run) => run.classes[1]));
  const {title} = measureOf(name);
  if (positive.size === 0 || !["f1", "average_precision", "calibration_error"].includes(name)) return title;
  return `${title} (positive: ${shorten([...positive].join(" or "), 30)})`;
}

// The evaluations that a run can have, the most relevant first. `ofResult` is false for those of
// gossip peers' own models. `label` names one for a chart of these runs, and `column` returns its
// "loss", "accuracy" or other measure, or undefined.
const EVALUATIONS = [
  ["test_set", "test set", true], ["held_out", "held-out rows", true],
  ["peers", "test set", false], ["held_out", "held-out rows", false],
].map(([kind, place, ofResult]) => ({
  kind, ofResult, rows: place === "test set" ? "the test set" : place,
  label: (runs) => !ofResult ? `${OWN_MODELS}, ${place}` : allGossip(runs) ? `${resultName(runs)}, ${place}` : place,
  column(run, name) {
    const column = ["loss", "accuracy"].includes(name) ? run[`${kind}_${name}`] : own(run[`${kind}_measures`], name);
    return kind === "held_out" ? heldOut(run, column, ofResult) : column;
  },
}));

// Specs for lineChart; `lines` makes lines of kinds [key, run -> column].
function measureSpecs(lines, runs) {
  const known = new Set(EVALUATIONS.flatMap(({kind}) =>
      runs.flatMap((run) => Object.keys(run[`${kind}_measures`]))));
  const charts = [
    ["classes", "Balanced accuracy, F1, AUC, average precision",
     ["balanced_accuracy", "f1", "auc", "average_precision"]],
    ["calibration", "Calibration error and Brier score", ["calibration_error", "ece", "brier"]],
    ["errors", "RMSE and MAE", ["rmse", "mae"]],
    ["r2", "R²", ["r2"]],
    ["c_index", "C-index", ["c_index"]],
    ["shares", "Shares of the rows", ["rarest_class_share", "event_share"]],
    // What clients of a custom model tell; errors of bins are for people who read
    // the numbers.
    ...[...known].filter((name) => !own(MEASURES, name) && !PERSONAL.includes(name) && !isCompanion(name))
        .map((name) => [`measure/${name}`, `${shorten(name, 40)} (custom measure)`, [name]]),
  ];
  // A chart for each place, or there would be too many lines.
  return EVALUATIONS.flatMap(({label, column}, i) => charts.map(([id, title, names]) => ({
    id: `${i}/${id}`, title: `${title}: ${label(runs)}`, format: "number",
    lines: lines(names.map((name) =>
        [measureTitle(name, runs), (run) => column(run, name)])),
  })));
}

// Specs for matrixChart: what became of each class.
function confusionMatrices(run) {
  return EVALUATIONS.flatMap(({kind, ofResult, label}) => {
    const latest = own((run.chosen ?? run).confusion, kind);
    if (latest === undefined) return [];
    if (kind === "held_out" && ofResult !== (!isGossip(run) || latest.of_average === true)) return [];
    const classes = Math.round(Math.sqrt(latest.counts.length));
    const name = (c) => run.classes[c] ?? String(c);
    const values = Array.from({length: classes}, (_, c) =>
        latest.counts.slice(c * classes, (c + 1) * classes));
    const rows = values.map((row) => row.reduce((a, b) => a + b, 0));
    const all = [...Array(classes).keys()], color = ramp();
    // Shares of a class's rows, or those of a rare one would not be seen.
    return [{
      title: `Confusion matrix: ${label([run])}`, merge: "mean",
      values: values.map((row, c) => row.map((count) => rows[c] === 0 ? null : count / rows[c])),
      rowNames: all.map((c) => `actual ${name(c)}`), columnNames: all.map(name),
      xTitle: `predicted class, round ${latest.round}`,
      color, write: (share, c, said) => String(values[c][said]),
      tell: (c, said) => `${values[c][said]} of ${rows[c]} rows of class ${name(c)} are predicted as ` +
          `${name(said)}: ${rows[c] === 0 ? "none" : FORMATS.percent(values[c][said] / rows[c])}`,
      keys: [rampKey("0 %", "100 % of a class")],
    }];
  });
}

// Returns a card that compares the personal models with the shared one, overall and at each site.
function personalCard(run) {
  const {round, measures, rows} = run.sites;
  const quality = has(personalColumn(run, "accuracy")) ? "accuracy" : "loss";
  const of = (row, name) => row[measures.indexOf(`personal_${name}`) + 4];
  const order = new Intl.Collator("en", {numeric: true});
  const sites = !measures.includes(`personal_${quality}`) ? [] : rows
      .filter((row) => of(row, quality) !== null).sort((a, b) => order.compare(a[0], b[0]))
      .map((row) => ({name: row[0], rows: FORMATS.count(row[1]), loss: [row[2], of(row, "loss")],
                      accuracy: [row[3], of(row, "accuracy")]}));
  const overall = {name: "all clients", rows: "", className: "all",
                   loss: [last(run.held_out_loss), last(personalColumn(run, "loss"))],
                   accuracy: [last(run.held_out_accuracy), last(personalColumn(run, "accuracy"))]};
  const signed = (x, text) => `${x > 0 ? "+" : x < 0 ? "−" : ""}${text}`;
  const qualities = [
    ["accuracy", FORMATS.percent, (x) => signed(x, `${Math.abs(100 * x).toFixed(1)} points`)],
    ["loss", FORMATS.number, (x) => signed(x, FORMATS.number(Math.abs(x)))],
  ].slice(quality === "accuracy" ? 0 : 1);
  const table = element("table");
  table.insertRow().append(element("th", {textContent: "Client"}),
      ...["Rows", ...qualities.flatMap(([name]) => [`Shared ${name}`, `Personal ${name}`, "Difference"])]
          .map((textContent) => element("th", {textContent, className: "number"})));
  for (const site of [overall, ...sites]) {
    const row = Object.assign(table.insertRow(), {className: site.className ?? ""});
    row.insertCell().append(element("span", {textContent: shorten(site.name, 60), title: site.name}));
    const texts = qualities.flatMap(([name, format, difference]) => {
      const [shared, personal] = site[name];
      return shared === null || personal === null ? ["–", "–", "–"]
          : [format(shared), format(personal), difference(personal - shared)];
    });
    for (const textContent of [site.rows, ...texts]) {
      Object.assign(row.insertCell(), {className: "number", textContent});
    }
  }
  const sign = quality === "accuracy" ? 1 : -1;
  const count = (wanted) => sites.filter(({[quality]: [shared, personal]}) =>
      Math.sign(sign * (personal - shared)) === wanted).length;
  const verdict = sites.length === 0 ? "The results of single clients are not known."
      : `In round ${round}, the personal model has a better ${quality} at ${count(1)} of ${sites.length} ` +
        `clients, and a worse one at ${count(-1)}.`;
  return element("article", {className: "card"},
      element("h2", {textContent: "Personal models and the shared model on held-out rows"}),
      element("p", {className: "quiet", textContent: verdict}), element("div", {className: "scroll"}, table));
}

// Each site's own numbers, and how far apart they are.
function showSites(run) {
  const box = byId("sites"), {round, measures, rows, of_average} = (run.chosen ?? run).sites;
  box.replaceChildren(...hasPersonal(run) ? [personalCard(run)] : []);
  if (rows.length < 2) return;
  const places = Object.keys(MEASURES), place = (name) => (places.indexOf(name) + 99) % 99;
  const columns = [
    {title: "loss", format: FORMATS.number, at: 2}, {title: "accuracy", format: FORMATS.percent, at: 3},
    ...measures.map((name, i) => ({title: measureTitle(name, [run]), name, at: i + 4,
                                   format: FORMATS[measureOf(name).format]}))
        .sort((a, b) => place(a.name) - place(b.name)),
  ].filter(({at, name}) => !PERSONAL.includes(name) && !isCompanion(name) && rows.some((row) => row[at] !== null));
  if (columns.length === 0) return;
  const table = element("table"), head = table.insertRow();
  const title = (text) => text[0].toUpperCase() + text.slice(1);
  const sized = !has(run.peers_loss);  // On the test set, all peers have the same rows.
  for (const name of [isGossip(run) ? "Peer" : "Client", ...sized ? ["Rows"] : [], ...columns.map((c) => title(c.title))]) {
    head.append(element("th", {textContent: name, className: name === "Client" || name === "Peer" ? "" : "number"}));
  }
  const add = (name, examples, values, className) => {
    const row = table.insertRow();
    row.className = className;
    row.insertCell().append(element("span", {textContent: shorten(name, 60), title: name}));
    for (const text of sized ? [examples, ...values] : values) {
      Object.assign(row.insertCell(), {className: "number", textContent: text});
    }
  };
  const sorted = columns.map(({at}) => rows.map((row) => row[at]).filter((value) => value !== null)
      .sort((a, b) => a - b));
  for (const [name, share] of [["min", 0], ["median", 0.5], ["max", 1]]) {
    add(name, "", columns.map(({format}, i) =>
        format(sorted[i][Math.round(share * (sorted[i].length - 1))])), "all");
  }
  const order = new Intl.Collator("en", {numeric: true});
  for (const row of [...rows].sort((a, b) => order.compare(a[0], b[0]))) {
    add(row[0], FORMATS.count(row[1]), columns.map(({format, at}) =>
        row[at] === null ? "–" : format(row[at])), "");
  }
  const what = !isGossip(run) ? `${hasPersonal(run) ? "of the shared model " : ""}by client on held-out rows`
      : of_average ? `of the ${resultName([run])} on each peer's held-out rows`
      : `of each peer's own model on ${has(run.peers_loss) ? "the test set" : "its held-out rows"}`;
  box.append(element("article", {className: "card"},
      element("h2", {textContent: `Results ${what}, round ${round}`}),
      element("div", {className: "scroll"}, table)));
}
