// -------------------------------------------------------------------- the page

const view = {
  axis: Object.hasOwn(AXES, query.get("axis")) ? query.get("axis") : "rounds",
  logX: false,
  logY: new Set(),
  hidden: new Set(),
  theme: query.get("theme") || "auto",
  off: new Set(),  // indices of runs
  run: 0,          // whose details are shown
  brief: false,    // Fits and descriptions come without the charts of their rounds,
  more: query.has("charts"),  // unless the reader has asked for these.
  audit: null,     // Whether the reader has opened or closed the audit of sums.
  redraw: () => {},
};

const canBeBrief = (run) => view.brief && Boolean(run.fit || (run.description && run.round.length === 0));
const isBrief = (run) => canBeBrief(run) && !view.more;

// A measure of the chosen round, or else of the latest evaluation, the best place first; null: none.
function latestOf(run, name) {
  if (run.chosen) return own(run.chosen.numbers, name) ?? null;
  // The evaluations of a gossip run differ in their model, so all its figures come from one.
  return (isGossip(run) ? [headline(run)] : EVALUATIONS).map((one) => last(one?.column(run, name) ?? []))
      .find((value) => value !== null) ?? null;
}

// Returns two standard deviations of the noise that privacy.dp has added to a
// result on held-out rows, as text. It is empty if the result shown is exact.
function noiseMargin(run, name, format) {
  const noise = has(run[`test_set_${name}`]) ? null : latestOf(run, `${name}_dp_noise`);
  return noise === null ? "" : ` ± ${format(2 * noise)}`;
}

// The numbers that a run ended with, as text; "–" where there is none.
function outcome(run, runs) {
  const text = (value, format) => value === null ? "–" : format(value);
  const loss = latestOf(run, "loss") ?? (run.chosen ? null : last(run.train_loss));
  const accuracy = latestOf(run, "accuracy");
  return {
    Rounds: `${run.rounds_run.toLocaleString("en")} / ${Math.max(run.planned, run.rounds_run).toLocaleString("en")}`,
    ...runs.some(({chosen}) => chosen)
        ? {"Results of best round": text(run.chosen?.round ?? null, FORMATS.count)} : {},
    Accuracy: text(accuracy, FORMATS.percent) + noiseMargin(run, "accuracy", FORMATS.percent),
    Loss: text(loss, FORMATS.number) + noiseMargin(run, "loss", FORMATS.number),
    ...runs.some((one) => has(personalColumn(one, "accuracy")))
        ? {"Personal accuracy": text(last(personalColumn(run, "accuracy")), FORMATS.percent)}
        : runs.some(hasPersonal) ? {"Personal loss": text(last(personalColumn(run, "loss")), FORMATS.number)} : {},
    ...Object.fromEntries(["auc", "r2"].filter((name) => runs.some((one) => latestOf(one, name) !== null))
        .map((name) => [measureOf(name).title, text(latestOf(run, name), FORMATS[measureOf(name).format])])),
    // A bound is rounded up.
    ...runs.some(({epsilon}) => has(epsilon))
        ? {"Privacy loss ε": text(last(run.epsilon), (x) => (Math.ceil(x * 100 - 1e-9) / 100).toFixed(2))} : {},
    ...runs.some(({measured}) => own(measured.numbers, "gap"))
        ? {"Direction gap": text(last(own(run.measured.numbers, "gap") ?? []), FORMATS.number)} : {},
    // Of a gossip run, where its peers ended with several.
    ...runs.some(({metrics}) => own(metrics, "models"))
        ? {"Distinct final models": text(last(own(run.metrics, "models") ?? []), FORMATS.count)} : {},
    Time: text(last(run.elapsed), span),
    Uploaded: text(last(run.bytes_up), FORMATS.bytes),
    Downloaded: text(last(run.bytes_down), FORMATS.bytes),
    Clients: `${run.clients.length.toLocaleString("en")}${run.more_clients ? "+" : ""}`,
  };
}

function showSummary(runs) {
  const summary = byId("summary");
  if (runs.length === 1) {
    const tiles = Object.entries(outcome(runs[0], runs)).filter(([, value]) => value !== "–")
        .map(([name, value]) => element("div", {}, element("span", {textContent: name}), element("b", {textContent: value})));
    summary.replaceChildren(element("div", {className: "tiles"}, ...tiles));
    summary.hidden = runs[0].round.length === 0 || isBrief(runs[0]);
    byId("title").textContent = runs[0].name;
    byId("reason").replaceChildren(
        stateOf(runs[0]), runs[0].reason === "" ? "" : `  ·  ${runs[0].reason}`);
    return;
  }
  byId("title").textContent = `${runs.length} runs`;
  byId("reason").replaceChildren();
  const table = element("table");
  const head = table.insertRow();
  for (const name of ["Run", "State", ...Object.keys(outcome(runs[0], runs))]) {
    const number = name !== "Run" && name !== "State";
    head.append(element("th", {textContent: name, className: number ? "number" : ""}));
  }
  runs.forEach((run, i) => {
    const row = table.insertRow();
    row.className = view.off.has(i) ? "off" : "";
    const box = element("input", {type: "checkbox", checked: !view.off.has(i)});
    box.onchange = () => {
      if (!view.off.delete(i)) view.off.add(i);
      view.redraw();
    };
    const swatch = element("i", {className: "swatch"});
    swatch.style.background = css(`--c${i % 8}`);
    row.insertCell().append(element("label", {title: run.name}, box, swatch, shorten(run.name, 60)));
    row.insertCell().append(element("span", {title: run.reason}, stateOf(run)));
    for (const value of Object.values(outcome(run, runs))) {
      Object.assign(row.insertCell(), {className: "number", textContent: value});
    }
  });
  summary.replaceChildren(element("div", {className: "runs scroll"}, table));
}

// The line charts of these runs; `runs` keeps their indices for their colours.
function lineSpecs(runs) {
  if (isBrief(runs[0])) return [];
  const shown = runs.map((run, index) => ({run, index}))
      .filter(({run, index}) => !view.off.has(index) && run.round.length > 0);
  const several = runs.length > 1;
  const dashes = [[], [6, 4], [2, 3], [9, 3, 2, 3], [1, 2]];
  // kinds: [key, run -> column]
  const lines = (kinds) => shown.flatMap(({run, index}) => kinds.map(([key, column], k) => ({
    key, run, column: column(run),
    label: several ? `${run.name}  ${key}` : key,
    color: css(`--c${(several ? index : k) % 8}`),
    dash: several ? dashes[k % dashes.length] : [],
  })).filter((line) => line.column && has(line.column)));
  const names = (member) => [...new Set(shown.flatMap(({run}) => Object.keys(run[member])))];

  const all = shown.map(({run}) => run), gossip = allGossip(all);
  const into = gossip ? "lead" : undefined;
  // A line's position sets its colour, so only gossip runs get the last evaluation.
  const scores = (name) => EVALUATIONS.slice(0, all.some(isGossip) ? undefined : -1)
      .map(({label, column}) => [label(all), (run) => column(run, name)]);
  const personal = "personal models, held-out rows";
  const specs = [
    {id: "loss", title: "Loss", format: "number", into, always: gossip, lines: lines([
      ...scores("loss"), [gossip ? `${OWN_MODELS}, training` : "training", (run) => run.train_loss],
      [personal, (run) => personalColumn(run, "loss")]])},
    {id: "accuracy", title: "Accuracy", format: "percent", into, always: gossip, lines: lines([
      ...scores("accuracy"), [personal, (run) => personalColumn(run, "accuracy")]])},
    {id: "epsilon", title: "Privacy loss ε", format: "number", zero: true,
     lines: lines([["used so far", (run) => run.epsilon]])},
    ...measureSpecs(lines, all),
    ...directionSpecs(lines),
    ...disagreementSpecs(lines, all),
    ...gossipSpecs(lines).filter((spec) => spec.into !== "audit-charts" || auditIsOpen(runs))
        .map((spec) => spec.into === "lead" ? {...spec, into} : spec),
    spreadSpec(shown, several),
    several
        ? {id: "seconds", title: "Time per round", format: "seconds", zero: true,
           lines: lines([["all phases", totalSeconds]])}
        : {id: "seconds", title: "Time per round, by phase", format: "seconds", zero: true,
           stacked: true, always: true, lines: lines(names("seconds").map((name) =>
               [phaseTitle(name), (run) => own(run.seconds, name)?.map((value) => value ?? 0)]))},
    {id: "bytes", title: "Total bytes transferred", format: "bytes", zero: true, lines: lines([
      ["uploaded", (run) => run.bytes_up], ["downloaded", (run) => run.bytes_down]])},
    {id: "clients", title: "Number of clients", format: "count", zero: true, stepped: true, lines: lines([
      ["connected", (run) => run.connected], ["selected", (run) => run.asked],
      ["update aggregated", (run) => run.counted]])},
    ...names("metrics").filter((name) => !shown.every(({run}) => isReportedOnce(run, name)) &&
      !(GOSSIP_METRICS.includes(name) && shown.some(({run}) => isGossip(run)))).map((name) => (
      {id: `metric/${name}`,
       title: `${own(METRIC_TITLES, name) ?? shorten(name, 40)}, mean over the ${gossip ? OWN_MODELS : "clients"}`,
       format: "number", lines: lines([["mean", (run) => own(run.metrics, name)]])})),
  ];
  const filled = specs.filter((spec) => spec.lines.length > 0);
  for (const spec of filled) if (spec.stacked) spec.lines[0].first = true;
  return filled;
}

// The classes' shares and the losses of the first and the last model make no curve.
function isReportedOnce(run, name) {
  return /^(start_loss|final_(loss|r2)|class_share\.\d+)$/.test(name) &&
    (own(run.metrics, name) ?? []).filter((value) => value !== null).length < 2;
}

function totalSeconds(run) {
  return run.round.map((_, i) => Object.values(run.seconds)
      .reduce((sum, column) => sum + (column[i] ?? 0), 0));
}

// How the clients' own qualities spread: bands for one run, half and least
// for several.
function spreadSpec(shown, several) {
  const with_it = shown.filter(({run}) => has(run.spread_50));
  const quality = with_it.length > 0 ? with_it[0].run.quality : "accuracy";
  const whose = !allGossip(with_it.map(({run}) => run)) ? "by client"
      : `of ${[...new Set(with_it.map(({run}) => byPeer(run).what))].join(", or of ")}`;
  const lines = [];
  for (const {run, index} of with_it) {
    if (run.quality !== quality) continue;
    const color = css(`--c${(several ? index : 0) % 8}`);
    const add = (key, column, more = {}) => lines.push(
        {key, run, column: isGossip(run) ? byPeer(run).only(column) : column, color,
         label: several ? `${run.name}  ${key}` : key, ...more});
    const name = (key) => several ? `${run.name}  ${key}` : key;
    add("median", run.spread_50);
    if (several) {
      add(quality === "accuracy" ? "worst client" : "largest loss",
          quality === "accuracy" ? run.spread_0 : run.spread_100, {dash: [2, 3]});
    } else {
      add("10th to 90th percentile", run.spread_10, {faint: 0.4, fill: "+1", label: name("10th percentile")});
      add("10th to 90th percentile", run.spread_90, {faint: 0.4, label: name("90th percentile")});
      add("min to max", run.spread_0, {faint: 0.2, fill: "+1", label: name("min")});
      add("min to max", run.spread_100, {faint: 0.2, label: name("max")});
    }
  }
  return {id: "spread", title: `${quality === "accuracy" ? "Accuracy" : "Loss"} ${whose}`,
          format: quality === "accuracy" ? "percent" : "number", lines};
}

function participation(run, order) {
  if (run.clients.length === 0) return [];
  const colors = [null, rgb(css("--counted")), rgb(css("--unheard")), rgb(css("--refused"))];
  const states = cellsOf(run, 1, 0);
  return [{
    title: "Client participation by round", values: order.map((i) => states[i]), merge: "most",
    rowNames: order.map((i) => run.clients[i].name), columnNames: run.round.map(String),
    xTitle: "round", color: (state) => colors[Math.min(3, Math.ceil(state))],
    tell: (row, column) => {
      const client = run.clients[order[row]], state = states[order[row]][column];
      const what = state === null ? "not selected" : state === 1 ? "aggregated"
          : state === 2 ? "selected, not aggregated" : `not aggregated: ${run.refusals[state - 3].reason}`;
      return `${client.name}, round ${run.round[column]}: ${what}\n` +
          `in total: selected ${client.asked} times, aggregated ${client.counted} times`;
    },
    keys: [colorKey(css("--counted"), "aggregated"), colorKey(css("--refused"), "failed or refused"),
           colorKey(css("--unheard"), "selected, not aggregated"), colorKey(css("--absent"), "not selected")],
  }];
}

function qualities(run, order) {
  const rounds = [];  // that have any
  let least = Infinity, most = -Infinity;
  (isGossip(run) ? byPeer(run).only(run.cells) : run.cells).forEach((cells, i) => {
    for (const value of cells?.[2] ?? []) {
      if (value === null) continue;
      if (rounds.at(-1) !== i) rounds.push(i);
      if (value < least) least = value;
      if (value > most) most = value;
    }
  });
  if (rounds.length === 0) return [];
  const rows = cellsOf(run, 2);
  const values = rounds.length === run.round.length ? rows
      : rows.map((row) => rounds.map((i) => row[i]));
  const color = ramp(), format = FORMATS[run.quality === "accuracy" ? "percent" : "number"];
  return [{
    title: (run.quality === "accuracy" ? "Accuracy" : "Loss") +
        ` of ${isGossip(run) ? byPeer(run).what : "each client on its held-out rows"}`,
    values: order.map((i) => values[i]), merge: "mean",
    rowNames: order.map((i) => run.clients[i].name),
    columnNames: rounds.map((i) => String(run.round[i])), xTitle: "round",
    color: (value) => color(most > least ? (value - least) / (most - least) : 1),
    tell: (row, column) => {
      const value = values[order[row]][column];
      return `${run.clients[order[row]].name}, round ${run.round[rounds[column]]}: ` +
          (value === null ? "not evaluated" : format(value));
    },
    keys: [rampKey(format(least), format(most))],
  }];
}

function labelHistogram(run) {
  const {names, counts, parts} = run.labels;
  if (counts.length === 0) return [];
  const most = counts.reduce((a, row) => row.reduce((b, c) => Math.max(b, c), a), 1);
  const color = ramp();
  const total = counts.map((row) => row.reduce((a, b) => a + b, 0));
  const of_all = parts > counts.length ? `, the first ${counts.length} of ${parts} partitions` : "";
  return [{
    title: `Rows by label and partition${of_all}`,
    values: names.map((_, label) => counts.map((row) => row[label] || null)), merge: "mean",
    rowNames: names.map((name) => `label ${name}`),
    columnNames: counts.map((_, part) => String(part)), xTitle: "partition of the training data",
    color: (count) => color(count / most), write: (count) => String(count),
    tell: (row, column) => `partition ${column}, label ${names[row]}: ${counts[column][row]} of ` +
        `${total[column]} rows`,
    keys: [rampKey("1", FORMATS.count(most)), colorKey(css("--absent"), "none")],
  }];
}

function matrixSpecs(run) {
  if (isBrief(run)) return [];
  const order = clientOrder(run);
  return [...confusionMatrices(run), ...trafficMatrix(run), ...labelHistogram(run),
          ...participation(run, order),
          ...qualities(run, order)];
}

function showLoop({loop}) {
  byId("loop").replaceChildren();
  if (!loop?.table.length) return;
  const table = element("table");
  loop.table.forEach((row, r) => table.insertRow().append(...row.map((textContent, c) =>
      element(r === 0 ? "th" : "td", {textContent, className: c > 0 ? "number" : ""}))));
  byId("loop").append(element("article", {className: "card"},
      element("h2", {textContent: "Latest figures from each site's loop"}),
      element("div", {className: "scroll"}, table),
      ...loop.advice ? noteLines([`Advice: ${loop.advice}.`]) : []));
}

function showRefusals(run) {
  const box = byId("refusals");
  box.replaceChildren();
  if (run.refusals.length === 0) return;
  const table = element("table");
  const head = table.insertRow();
  for (const name of ["Reason", "Times", "Rounds", "Clients"]) {
    head.append(element("th", {textContent: name, className: name === "Times" ? "number" : ""}));
  }
  for (const refusal of [...run.refusals].sort((a, b) => b.times - a.times)) {
    const row = table.insertRow();
    const names = refusal.clients.map((name) => shorten(name, 40)).join(", ");
    const rounds = refusal.first === refusal.last ? `${refusal.first}`
        : `${refusal.first} to ${refusal.last}`;
    [["wide", refusal.reason], ["number", refusal.times.toLocaleString("en")], ["", rounds],
     ["wide", names + (refusal.more_clients ? ", …" : "")]].forEach(([className, textContent]) =>
        Object.assign(row.insertCell(), {className, textContent}));
  }
  box.append(element("article", {className: "card"},
      element("h2", {textContent: "Why updates were not aggregated"}),
      element("div", {className: "scroll"}, table)));
}

function notesOf(runs) {
  const notes = [];
  for (const run of runs) {
    const whose = runs.length > 1 ? `${run.name}: ` : "";
    if (run.round.length === 0 && run.planned > 0) {
      notes.push(whose + (["queued", "waiting", "running"].includes(run.state)
          ? "The results will appear after the first round." : "No round was completed, so there are no curves."));
    }
    if (isGossip(run) && run.round.length > 0) notes.push(whose + gossipNotes(run).join(" "));
    if (run.stride > 1) {
      notes.push(`${whose}The charts show one round in every ${run.stride}, and the last of the ` +
                 `${run.rounds_run.toLocaleString("en")} rounds.`);
    }
    if (/^personal \{\n +(tensors|batch_norm):/m.test(run.run_file)) {
      notes.push(`${whose}The run has personal layers, so the results on held-out rows are those of each ` +
                 "client's own model. There is no whole shared model to compare them with.");
    }
    if (run.more_clients) {
      notes.push(`${whose}Only the first ${run.clients.length} selected clients are listed by name; ` +
                 "counts and ranges cover all clients.");
    }
    if (run.metrics_left_out) notes.push(`${whose}Some client metrics are omitted because there are too many.`);
  }
  return notes.join(" ");
}

function draw(data) {
  view.redraw = () => draw(data);
  const runs = data.runs;
  applyTheme();
  for (const {chart} of charts) chart.destroy();
  charts = [];
  for (const id of ["lead", "graph", "charts", "run-charts", "audit-charts"]) byId(id).replaceChildren();

  document.title = runs.length === 1 ? `${runs[0].name} · Parley` : `${runs.length} runs · Parley`;
  choose(byId("against"), Object.keys(AXES).map((axis) => [axis, axis]), view.axis,
         (axis) => { view.axis = axis; });
  choose(byId("theme"), [["auto", "auto"], ["light", "light"], ["dark", "dark"]], view.theme,
         (theme) => { view.theme = theme; });
  byId("log-x").setAttribute("aria-pressed", view.logX);
  byId("log-x").title = `Use a logarithmic x axis (${view.axis})`;
  byId("log-x").onclick = () => {
    view.logX = !view.logX;
    view.redraw();
  };
  byId("which").hidden = runs.length === 1;
  choose(byId("which"), runs.map((run, i) => [i, run.name]), view.run, (i) => { view.run = i; });
  const run = runs[view.run];
  showTexts(data, run);
  byId("more").hidden = !canBeBrief(run) || run.round.length === 0;
  byId("more").setAttribute("aria-pressed", view.more);
  byId("more").onclick = () => {
    view.more = !view.more;
    view.redraw();
  };
  charts = lineSpecs(runs).map((spec) => lineChart(byId(spec.into ?? "charts"), spec, view));
  byId("against").hidden = byId("log-x").hidden = charts.length === 0;
  charts.push(...matrixSpecs(run).map((spec) => matrixChart(byId(spec.into ?? "run-charts"), spec)));
  if (run.labels.why !== "") byId("run-charts").append(...noteLines([run.labels.why]));
  charts.push(...moduleViews.flatMap((show) => show(run) ?? []));
}

// Shows what has come to `data` since it was drawn. Charts stay where they are,
// unless there are others now.
function refresh(data) {
  view.redraw = () => draw(data);
  const lines = lineSpecs(data.runs), matrices = matrixSpecs(data.runs[view.run]);
  const shapes = [...lines.map(lineShape), ...matrices.map((spec) => spec.title)];
  // Survival curves have no shape, as they do not change with the rounds.
  if (shapes.join() !== charts.flatMap((chart) => chart.shape ?? []).join()) return draw(data);
  showTexts(data, data.runs[view.run]);
  [...lines, ...matrices].forEach((spec, i) => charts[i].take(spec));
}

function showTexts(data, run) {
  showSummary(data.runs);
  // The results that a site has saved from Parley 0.6 have only the texts.
  byId("warnings").replaceChildren(...data.runs.flatMap((one) => (one.warnings ?? []).map(
      (warning) => element("p", {textContent: `${data.runs.length > 1 ? one.name : "Warning"}: ${warning.text ?? warning}`}))));
  byId("privacy").replaceChildren(...data.runs.filter((one) => one.privacy.length > 0).map((one) =>
      element("p", {textContent: (data.runs.length > 1 ? `${one.name}: ` : "") + one.privacy.join(" ")})));
  // The scores are indented below the sentence that introduces them.
  byId("findings").replaceChildren(...data.runs.length > 1 || !run.findings?.length ? [] : [
    element("article", {className: "card"}, element("h2", {textContent: "The choice of the model"}),
        ...run.findings.map((line) => element(line.startsWith(" ") ? "li" : "p", {textContent: line})))]);
  byId("notes").textContent = notesOf(data.runs);
  showDirection(data.runs);
  showDisagreement(data.runs);
  showGraph(run, data.runs.length === 1);
  showAudit(data.runs);
  showLoop(run);
  showSites(run);
  showRefusals(run);
  byId("run-file").hidden = run.run_file === "";
  byId("run-file").querySelector("pre").textContent = run.run_file;
  document.querySelector("footer").textContent = `Parley ${data.version}`;
}
