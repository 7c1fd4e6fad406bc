// ------------------------------------------------- Table 1 and survival curves
//
// run.description is description.json (server/store/SCHEMA.md), or null.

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

const noteLines = (notes) => notes.map((textContent) => element("p", {className: "quiet", textContent}));

// The overall column of Table 1, and those of one kind.
function tableOneCard(description, kind, title) {
  const columns = description.strata.flatMap((stratum, i) => i === 0 || stratum.kind === kind ? [i + 2] : []);
  const lines = [], classes = [];
  description.table.forEach((line, i) => {
    if (i === 2 || (i > 2 && line[0] !== description.table[i - 1][0])) {
      lines.push([line[0], ...columns.map(() => "")]);
      classes.push("variable");
    }
    lines.push([i === 0 ? "" : i === 1 ? line[0] : line[1], ...columns.map((column) => line[column])]);
    classes.push(i < 2 ? "variable" : "level");
  });
  return element("article", {className: "card"}, element("h2", {textContent: title}),
                 textTable(lines, (i) => classes[i]), ...noteLines(description.notes));
}

// Adds the card to `into`, and returns its chart.
function survivalChart(into, survival) {
  const title = "Kaplan-Meier survival" + (survival.by === "" ? "" : ` by ${survival.by}`);
  const {box, canvas, keys} = card(title);
  const times = survival.curves[0]?.steps.map((step) => step.time) ?? [];
  const datasets = survival.curves.flatMap(({group, steps}, i) => {
    const color = css(`--c${i % 8}`), borderDash = i < 8 ? [] : [6, 4];
    keys.append(element("span", {}, dash(color, borderDash, 0), shorten(group, 40)));
    const line = (name, more) => ({
      label: group, stepped: "before", pointRadius: 0, borderColor: color, borderWidth: 0,
      data: [{x: 0, y: 1}, ...steps.filter((step) => step[name] !== null)
          .map((step) => ({x: step.time, y: step[name]}))], ...more});
    return [line("survival", {borderWidth: 2, borderDash, pointRadius: times.length > 40 ? 0 : 2, backgroundColor: color}),
            line("low", {fill: "+1", backgroundColor: `rgba(${rgb(color).join()}, 0.14)`}), line("high")];
  });
  const every = Math.ceil(times.length / 12);
  const some = (list) => list.filter((_, i) => i % every === 0);
  box.append(
      textTable([[`At risk after ${survival.time}`, ...some([0, ...times]).map(String)],
                 ...survival.curves.map(({group, steps}) => {
                   const end = steps.at(-1);
                   return [group, ...some([...steps.map((step) => step.at_risk),
                                           end.at_risk - end.events - end.censored]).map(String)];
                 })]),
      ...noteLines([...survival.notes, "The bands are 95 % intervals."]),
      element("details", {}, element("summary", {textContent: "All numbers"}), textTable(survival.table)));
  into.append(box);
  return new Chart(canvas, {
    type: "line", data: {datasets},
    options: {
      animation: false, maintainAspectRatio: false, parsing: false, events: [],
      plugins: {legend: {display: false}},
      scales: {x: {...scale({format: FORMATS.number, title: survival.time}), min: 0, max: times.at(-1)},
               y: {...scale({format: FORMATS.percent, title: ""}), max: 1}},
    },
  });
}

// Returns the charts that it has drawn.
function showDescription(description) {
  const box = byId("description");
  box.replaceChildren();
  if (!description) return [];
  const kinds = ["outcome", "site"].filter((kind) => description.strata.some((one) => one.kind === kind));
  if (kinds.length === 0) box.append(tableOneCard(description, "", "Table 1"));
  box.append(...kinds.map((kind) => tableOneCard(description, kind, `Table 1, by ${kind}`)));
  return description.survival ? [{chart: survivalChart(box, description.survival)}] : [];
}
