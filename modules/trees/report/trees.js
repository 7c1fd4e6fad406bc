// ------------------------------------------------ The columns that boosted trees use
//
// run.trees is the run's trees.json, or null.

const kShownColumns = 20;

function importanceTable(columns, total, most) {
  const table = element("table", {className: "importance"});
  const cell = (tag, textContent, className) => element(tag, {textContent, className});
  table.insertRow().append(cell("th", "column", ""), cell("th", "", "share"),
                           cell("th", "share of gain", "number"), cell("th", "splits", "number"));
  for (const {column, gain, splits} of columns) {
    const bar = element("div");
    bar.style.width = `${100 * Math.max(gain, 0) / most}%`;
    table.insertRow().append(
        cell("td", column, ""), element("td", {className: "share"}, bar),
        cell("td", `${(100 * Math.max(gain, 0) / total).toFixed(1)} %`, "number"),
        cell("td", String(splits), "number"));
  }
  return table;
}

// Says what the trees were grown from.
function treesOrigin({rounds, trees_per_round: perRound, rows, sites, weights}) {
  const counted = (n, noun) => `${n.toLocaleString("en")} ${noun}${n === 1 ? "" : "s"}`;
  const partly = sites.filter((site) => site.rounds < rounds);
  const named = partly.slice(0, 5).map((site) => `${site.site} missed ${rounds - site.rounds}`);
  return `${counted(rounds * perRound, "tree")} from ${counted(sites.length, "site")}` +
      (rows ? `, with ${counted(rows, "training row")} in the last round.` : ".") +
      (weights ? ` Training is weighted by ${weights}, and evaluation is not. ` +
                 "Rows whose weight is 0 or missing are left out." : "") +
      (partly.length === 0 ? "" : ` Of the ${counted(rounds, "round")}, ` +
          `${named.join(", ")}${partly.length > named.length ? " and others" : ""}.`);
}

function treesCards({trees}) {
  if (!trees) return [];
  const columns = trees.importance;
  const total = columns.reduce((sum, {gain}) => sum + Math.max(gain, 0), 0) || 1;
  const table = (some) => importanceTable(some, total, columns[0].gain > 0 ? columns[0].gain : 1);
  const rest = columns.slice(kShownColumns);
  const note = "A column's gain is the sum of the gains of its splits in all trees, as in XGBoost's " +
      "total_gain. It shows what the trees use, not what causes the outcome." +
      (trees.random_splits ? " With differential privacy, the splits are random and the gains noisy." : "");
  return [element("article", {className: "card"},
      element("h2", {textContent: "Importance of the columns"}),
      element("p", {textContent: treesOrigin(trees)}), table(columns.slice(0, kShownColumns)),
      ...rest.length > 0 ?
          [element("details", {}, element("summary", {textContent: `${rest.length} more`}), table(rest))] : [],
      element("p", {textContent: note, className: "quiet"}))];
}

moduleViews.push((run) => byId("workload").replaceChildren(...treesCards(run)));
