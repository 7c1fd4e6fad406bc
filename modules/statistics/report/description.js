// ------------------------------------------------- Table 1 and survival curves
//
// run.description is description.json (modules/statistics/FORMAT.md), or null.

// `lines` are lists of texts. The first is the head, and the first column has labels.
function textTable(lines, classOf = () => "") {
  const table = element("table");
  lines.forEach((line, i) => {
    const row = Object.assign(table.insertRow(), {className: classOf(i)});
    line.forEach((textContent, column) => row.append(
        element(i === 0 ? "th" : "td", {textContent, className: column > 0 ? "number" : "wide"})));
  });
  return element("div", {className: "scroll"}, table);
}

// The overall column of Table 1, and those of one kind. The tests follow the last stratum.
function tableOneCard(description, kind, title) {
  const columns = description.strata.flatMap((stratum, i) => i === 0 || stratum.kind === kind ? [i + 2] : []);
  if (kind !== "site") {
    for (let i = description.strata.length + 2; i < description.table[0].length; ++i) columns.push(i);
  }
  return variablesCard(description, columns, title);
}

// Those columns of a table, with each variable's lines below its name.
function variablesCard(description, columns, title) {
  const lines = [], classes = [];
  // Long quartiles go below their median.
  const fold = (text) => text?.length > 28 ? text.replace(" [", "\n[") : text;
  description.table.forEach((line, i) => {
    if (i === 2 || (i > 2 && line[0] !== description.table[i - 1][0])) {
      lines.push([line[0], ...columns.map(() => "")]);
      classes.push("variable");
    }
    lines.push([i === 0 ? "" : i === 1 ? line[0] : line[1], ...columns.map((column) => fold(line[column]))]);
    classes.push(i < 2 ? "variable" : "level");
  });
  return element("article", {className: "card table-one"}, element("h2", {textContent: title}),
                 textTable(lines, (i) => classes[i]), ...noteLines(description.notes));
}

const AT_RISK_LINE = 17;  // pixels

// Breaks a text into lines that fit a phone, if possible between words.
const wrapLines = (text) => text.match(/.{1,44}(\s|$)|.{1,44}/gu) ?? [];

// A chart plugin that writes each curve's name, and then its numbers at risk under the ticks.
// `names` has the lines of each name.
function atRiskPlugin(curves, names, colors) {
  return {
    id: "atRisk",
    afterDraw({ctx, width, scales: {x}}) {
      ctx.save();
      ctx.font = `11px ${Chart.defaults.font.family}`;
      ctx.textBaseline = "top";
      ctx.textAlign = "left";
      ctx.fillStyle = css("--quiet");
      ctx.fillText("At risk", 0, x.bottom);
      let y = x.bottom;
      curves.forEach(({rows, exact, steps, points}, i) => {
        ctx.fillStyle = colors[i];
        ctx.textAlign = "left";
        for (const line of names[i]) ctx.fillText(line, 0, y += AT_RISK_LINE, width);
        y += AT_RISK_LINE;
        ctx.textAlign = "center";
        for (const {value} of x.ticks) {
          const step = steps.find(({time}) => time === value);
          let count = rows ?? steps[0]?.at_risk;
          // With Parley 0.3, there are no points, and only the rows that remain after each time are known.
          if (step) count = points || step.at_risk === null ? step.at_risk_at_time : step.at_risk - step.events - step.censored;
          const mark = (step ? step.exact : exact) === false ? "≥" : "";
          ctx.fillText(count === null || count === undefined ? "-" : mark + count, x.getPixelForValue(value), y);
        }
      });
      ctx.restore();
    },
  };
}

// Adds the card to `into`, and returns its chart.
function survivalChart(into, survival) {
  const title = "Kaplan-Meier survival" + (survival.by === "" ? "" : ` by ${survival.by}`) +
      (survival.weights ? `, weighted by ${survival.weights}` : "");
  const {box, canvas, keys} = card(title);
  const {curves} = survival;
  const times = curves[0]?.steps.map((step) => step.time) ?? [];
  const until = survival.until ?? times.at(-1);
  const colors = curves.map((_, i) => css(`--c${i % 8}`));
  const datasets = curves.flatMap(({group, steps, points = steps}, i) => {
    const color = colors[i], borderDash = i < 8 ? [] : [6, 4];
    keys.append(element("span", {}, dash(color, borderDash, 0), group));
    const all = points.filter((point) => point.survival !== null);
    // Chart.js fills a band wrongly if it runs off the axis.
    const known = all.filter((point) => point.time <= until);
    if (known.length < all.length) known.push({survival: 1, low: 1, high: 1, ...known.at(-1), time: until});
    const line = (name, more) => ({
      label: group, stepped: "before", pointRadius: 0, borderColor: color, borderWidth: 0,
      data: [{x: 0, y: 1}, ...known.map((point) => ({x: point.time, y: point[name]}))], ...more});
    return [line("survival", {borderWidth: 2, borderDash}),
            line("low", {fill: "+1", backgroundColor: `rgba(${rgb(color).join()}, 0.14)`}), line("high")];
  });
  const lowest = Math.min(...datasets.flatMap(({data}) => data.map(({y}) => y ?? 1)));
  const names = curves.map(({group}) => wrapLines(survival.by === "" ? group : `${survival.by}: ${group}`));
  const below = (names.flat().length + curves.length + 1) * AT_RISK_LINE;
  canvas.parentElement.style.height = `${320 + below}px`;
  box.append(...survival.medians ? [textTable(survival.medians)] : [],
             ...noteLines([...survival.notes, "The bands are 95 % intervals."]),
             element("details", {}, element("summary", {textContent: "All numbers"}), textTable(survival.table)));
  into.append(box);
  const x = scale({format: String, title: wrapLines(survival.time)});
  // Only ticks with room for a number at risk are kept.
  const afterBuildTicks = (axis) => {
    const least = 48 * until / Math.max(axis.chart.width - 90, 48);
    axis.ticks = [{value: 0}];
    for (const value of times) if (value - axis.ticks.at(-1).value >= least) axis.ticks.push({value});
  };
  return new Chart(canvas, {
    type: "line", data: {datasets}, plugins: [atRiskPlugin(curves, names, colors)],
    options: {
      animation: false, maintainAspectRatio: false, parsing: false, events: [],
      plugins: {legend: {display: false}}, layout: {padding: {bottom: below, right: 24}},
      scales: {x: {...x, ticks: {...x.ticks, autoSkip: false}, afterBuildTicks, min: 0, max: until},
               y: {...scale({format: (share) => `${+(100 * share).toFixed(4)} %`, title: ""}),
                   min: lowest > 0.8 && lowest < 1 ? undefined : 0, max: 1}},
    },
  });
}

// Returns the charts that it has drawn.
function showDescription(description) {
  const box = byId("description");
  box.replaceChildren();
  if (!description) return [];
  const {provenance} = description;
  box.append(...(provenance?.text ?? []).filter((line) => line.startsWith("Warning: "))
      .map((textContent) => element("p", {className: "warning", textContent})));
  if (description.validation) {
    box.append(...validationCards(description.validation), provenanceCard(provenance));
    return [];
  }
  const kinds = [...new Set(description.strata.slice(1).map((one) => one.kind))];
  if (kinds.length === 0) box.append(tableOneCard(description, "", "Table 1"));
  box.append(...kinds.map((kind) =>
      tableOneCard(description, kind, `Table 1, by ${kind === "group" ? description.by : kind}`)));
  const {weighted, correlations} = description;
  if (weighted) {
    box.append(variablesCard(weighted, [...weighted.table[0].keys()].slice(2), `Table 1, weighted by ${weighted.weights}`));
  }
  if (correlations) {
    box.append(element("article", {className: "card"}, element("h2", {textContent: "Pearson correlations"}),
                       textTable(correlations.table), ...noteLines(correlations.notes)));
  }
  const drawn = description.survival ? [{chart: survivalChart(box, description.survival)}] : [];
  if (provenance) box.appendChild(provenanceCard(provenance)).firstChild.textContent = "What is described";
  return drawn;
}

moduleViews.push((run) => showDescription(run.description));
