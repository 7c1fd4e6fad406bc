// --------------------------------------------------------------- gossip: charts

// These metrics get no chart of their own: they are in the charts below, or are markers.
const GOSSIP_METRICS = ["consensus", "contraction", "rho", "neighbour_distance",
                        "used_edges", "lost_edges", "mass", "conservation_error", "in_doubt",
                        "written_off", "mass_in_flight", "mass_added", "sum", "sum_written_off",
                        "sum_in_flight", "sum_added", "balance_error", "models", "rows_ratio",
                        "peer_rows", "finished_peers",
                        "held_out_of_average"];
const isGossip = (run) => run.gossip !== null;
const allGossip = (runs) => runs.length > 0 && runs.every(isGossip);

const OWN_MODELS = "peers' own models";

// Names the model that gossip runs deliver. With clipped_gossip, the peers take no average.
function resultName(runs) {
  const names = new Set(runs.map(({gossip}) => gossip.robust ? "first peer's model" : "peers' average"));
  return names.size === 1 ? [...names][0] : "run's model";
}

// Returns a column of results on held-out rows, with only the rounds that describe the run's
// model (`ofResult`) or only those that describe the peers' own models.
function heldOut(run, column, ofResult) {
  if (!isGossip(run)) return ofResult ? column : undefined;
  const marks = own(run.metrics, "held_out_of_average") ?? [];
  return column?.map((value, i) => (marks[i] === 1) === ofResult ? value : null);
}

// Says what the per-peer charts show. They never mix two models, so they leave out the average
// if the peers' own models were scored on the same rows. `only` filters a column accordingly.
function byPeer(run) {
  if (has(run.peers_loss)) return {what: "each peer's own model on the test set", only: (column) => column};
  const ofResult = !has(heldOut(run, run.spread_50, false));
  return {what: ofResult ? `the ${resultName([run])} on each peer's held-out rows`
                         : "each peer's own model on its held-out rows",
          only: (column) => heldOut(run, column, ofResult)};
}

// The indices of the rounds that have this evaluation.
const scoredAt = (run, evaluation) => run.round.map((_, i) => i).filter((i) =>
    ["loss", "accuracy"].some((name) => (evaluation.column(run, name)?.[i] ?? null) !== null));

// The evaluation that a gossip run's summary shows; undefined if there is none.
const headline = (run) => EVALUATIONS.find((evaluation) => scoredAt(run, evaluation).length > 0);

// Says whose model the summary describes, and how to get a curve of the average.
function gossipNotes(run) {
  const shown = headline(run);
  if (shown === undefined) {
    return has(run.train_loss) ? [`The loss above is the mean training loss of the ${OWN_MODELS}.`] : [];
  }
  const scored = scoredAt(run, shown), round = run.chosen?.round ?? run.round[scored.at(-1)];
  const notes = [`The scores above are those of the ${shown.ofResult ? resultName([run]) : OWN_MODELS} ` +
                 `on ${shown.rows} after round ${FORMATS.count(round)}${run.chosen ? ", the best round" : ""}.`];
  const lacksCurve = !shown.ofResult ||
      (scored.length === 1 && EVALUATIONS.some((other) => scoredAt(run, other)[0] < scored[0]));
  if (lacksCurve && !run.gossip.robust) {
    notes.push("The average, which is the run's result, is scored only at the end" +
        (!run.run_file || /^ +ad_psgd \{/m.test(run.run_file) ? "." : "; gossip.evaluate_average scores it during the run."));
  }
  return notes;
}

// ρ of each round's graph; null where it has none.
function rhosOf(run) {
  const told = own(run.metrics, "rho");
  return told !== undefined ? told : run.round.map(() => run.gossip.rho);
}

// The first rounds whose graph is not that of the rounds before, as far as ρ
// tells.
function otherGraphs(run) {
  const rhos = rhosOf(run), begun = rhos.findIndex((rho) => rho !== null);
  return run.round.filter((round, i) =>
      begun >= 0 && i > begun && rhos[i] !== null && rhos[i - 1] !== null &&
      Math.abs(rhos[i] - rhos[i - 1]) > 1e-9);
}

// What mixing alone, by ρ a round, would leave of the first distance that there
// was to shrink, as far down as a tenth of the least that was measured.
function mixedAlone(run) {
  const distance = own(run.metrics, "consensus"), rhos = rhosOf(run);
  const first = distance === undefined ? -1 : distance.findIndex((value) => value > 0);
  if (first < 0 || rhos.every((rho) => rho === null)) return undefined;
  const least = distance.reduce((a, b) => b > 0 && b < a ? b : a, Infinity);
  let left = distance[first];
  return run.round.map((round, i) => {
    if (i < first || left === null) return null;
    if (i > first) {
      left = rhos[i] === null ? null : left * rhos[i] ** (2 * (round - run.round[i - 1]));
    }
    return left >= least / 10 ? left : null;
  });
}

// Specs for lineChart; `lines` makes lines of kinds [key, run -> column].
function gossipSpecs(lines) {
  const metric = (name) => (run) => isGossip(run) ? own(run.metrics, name) : undefined;
  const ofGossip = (column) => (run) => isGossip(run) ? column(run) : undefined;
  return [
    {id: "consensus", into: "lead",
     title: "Consensus distance: mean squared distance of the peers' models from their average",
     format: "number", log: "y",
     note: "Measured after each round. In runs with a coordinator it is an estimate, with a standard deviation of up to 4.4 %.",
     lines: lines([["measured", metric("consensus")],
                   ["predicted for averaging without training", ofGossip(mixedAlone)]])},
    {id: "contraction", into: "lead",
     title: "Fraction of the distance between the peers' models left after one round of averaging",
     format: "number",
     zero: true, lines: lines([
       ["measured", metric("contraction")],
       ["upper bound for this topology (ρ)", ofGossip(rhosOf)]])},
    {id: "edges", title: "Model exchanges between neighbours (each counts twice, once per peer)", format: "count", zero: true, lines: lines([
      ["completed", metric("used_edges")], ["abandoned", metric("lost_edges")],
      ["unconfirmed", metricThatMoves("in_doubt")]])},
    {id: "conservation", into: "audit-charts",
     title: "Relative error in the sum of all models, which averaging should preserve", format: "number",
     log: "y", lines: lines([["between pairs of neighbours", metricThatMoves("conservation_error")],
                             ["over all peers", metricThatMoves("balance_error")]])},
    {id: "mass", into: "audit-charts", title: "Sum of the peers' averaging weights, which averaging should preserve",
     format: "number", zero: true, lines: lines([
      ["held by the peers that reported this round", metricThatMoves("mass")],
      ["lost with peers that dropped out", metricThatMoves("written_off")]])},
    {id: "sum", into: "audit-charts", title: "Sum of all peers' parameters, which averaging should preserve",
     format: "number", lines: lines([
      ["held by the peers that reported this round", metric("sum")],
      ["lost with peers that dropped out", metricThatMoves("sum_written_off")],
      ["expected: initial sum plus local training updates", metric("sum_added")]])},
  ];
}

// A metric, but where it is the same in all rounds: the words below say that.
function metricThatMoves(name) {
  return (run) => {
    const column = isGossip(run) ? own(run.metrics, name) : undefined;
    const first = column?.find((value) => value !== null);
    return column?.some((value) => value !== null && Math.abs(value - first) > 1e-9 * Math.abs(first))
        ? column : undefined;
  };
}

// A bound on the relative rounding error of one round. Such errors add up like a random walk.
const ROUNDING = 1e-6;

// What the audit of sums says: {words, found (anything wrong)}; null if there was none.
function auditOf(run) {
  if (!isGossip(run)) return null;
  const errors = ["conservation_error", "balance_error"].map((name) => own(run.metrics, name))
      .filter((error) => error !== undefined).flat();
  if (errors.length === 0) return null;
  if (run.gossip.robust) return {words: "Clipping is not meant to preserve the sum of the peers' models.", found: false};
  const lastOf = (name) => own(run.metrics, name)?.filter((value) => value !== null).at(-1) ?? 0;
  const most = errors.reduce((most, value) => Math.max(most, value ?? 0), 0);
  const doubts = run.state === "running" ? 0 : lastOf("in_doubt"), off = lastOf("written_off");
  const errs = most > ROUNDING * Math.sqrt(run.round.at(-1));
  const parts = [errs
      ? `The sum of the peers' models has a relative error of up to ${most.toExponential(0)}, which rounding does not explain`
      : `Averaging preserved the sum of the peers' models ${most > 0 ? `to within ${most.toExponential(0)}` : "exactly"}`];
  if (doubts > 0) parts.push(`${doubts} ${doubts === 1 ? "model exchange was" : "model exchanges were"} unconfirmed at the end`);
  if (own(run.metrics, "written_off") !== undefined) {  // else one peer tells for itself
    parts.push(off > ROUNDING ? `peers that dropped out took with them an averaging weight of ${FORMATS.number(off)} ` +
        `and parameters summing to ${FORMATS.number(lastOf("sum_written_off"))}` : "nothing was lost to dropouts");
  }
  return {words: `${parts.join("; ")}.`, found: errs || doubts > 0 || off > ROUNDING};
}

const auditIsOpen = (runs) => view.audit ?? runs.some((run) => auditOf(run)?.found);

function showAudit(runs) {
  const box = byId("audit"), [summary, words] = box.children, audited = runs.filter(auditOf);
  const found = audited.some((run) => auditOf(run).found);
  box.hidden = audited.length === 0;
  box.open = auditIsOpen(runs);
  if (box.hidden) return;
  summary.textContent = `Audit of the sums that averaging should preserve${found ? ": see the findings" : ""}`;
  summary.className = found ? "warning" : "";
  summary.onclick = (event) => {  // Its charts are drawn only while it is open.
    event.preventDefault();
    view.audit = !box.open;
    view.redraw();
  };
  words.replaceChildren(...audited.map((run) =>
      element("p", {textContent: (runs.length > 1 ? `${run.name}: ` : "") + auditOf(run).words})));
  const before = byId(found ? "graph" : "refusals");
  if (before.nextElementSibling !== box) before.after(box);
}

// Who sent how much to whom.
function trafficMatrix(run) {
  if (run.traffic.length === 0) return [];
  const peers = Math.max(...run.traffic.map(([from, to]) => Math.max(from, to))) + 1;
  const values = Array.from({length: peers}, () => new Array(peers).fill(null));
  for (const [from, to, bytes] of run.traffic) values[from][to] = bytes;
  const most = run.traffic.reduce((a, [, , bytes]) => Math.max(a, bytes), 1);
  const color = ramp(), name = (peer) => run.clients[peer]?.name ?? String(peer);
  return [{
    title: "Bytes sent from peer to peer", values, merge: "mean",
    into: run.gossip?.graph === "" ? "graph" : undefined,  // It then stands in for the drawing.
    rowNames: values.map((_, peer) => name(peer)),
    columnNames: values.map((_, peer) => String(peer)), xTitle: "to peer",
    color: (bytes) => color(bytes / most), write: FORMATS.bytes,
    tell: (from, to) => `from ${name(from)} to ${name(to)}: ` +
        (values[from][to] === null ? "nothing" : FORMATS.bytes(values[from][to])),
    keys: [rampKey("0 B", FORMATS.bytes(most)), colorKey(css("--absent"), "nothing")],
  }];
}

// The graph, in the page's colours. That of a single run follows the consensus.
function showGraph(run, alone) {
  const place = byId("graph");
  if (!isGossip(run)) return;
  if (alone && byId("lead").nextElementSibling !== place) byId("lead").after(place);
  if (run.gossip.graph === "") return;
  const others = otherGraphs(run);
  const note = others.length === 0 ? [] : [element("p", {className: "quiet", textContent:
      `This is the initial topology. It changed as peers left or joined, in round ${
          others.slice(0, 5).join(", ")}${others.length > 5 ? ", …" : ""}.`})];
  // Even parsing its own style is against the live page's security policy.
  const bare = run.gossip.graph.replace(/<style>.*?<\/style>/gs, "");
  const svg = new DOMParser().parseFromString(bare, "image/svg+xml").documentElement;
  svg.setAttribute("role", "img");
  svg.setAttribute("aria-label", "Topology");
  place.replaceChildren(element("article", {className: "card"},
      element("header", {}, element("h2", {textContent: "Topology"})),
      element("div", {className: "scroll"}, document.importNode(svg, true)), ...note));
}
