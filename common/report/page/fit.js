// ------------------------------------------- The table and forest plot of a fit
//
// run.fit is what `parley summary --json` prints, or null. The plot shows the
// coefficients, which for ratios amounts to a logarithmic axis.

// Returns the axis's reach on either side of "no effect". A few very wide
// intervals run off the axis, so that the others remain visible.
function forestReach(terms, ratios) {
  const ends = terms.map((term) => Math.max(-term.low, term.high)).sort((a, b) => a - b);
  const usual = 8 * ends[Math.floor((ends.length - 1) / 2)];
  const reach = ends.filter((end) => end <= (ratios ? Math.log(100) : usual)).at(-1) ?? Math.log(100);
  return 1.08 * reach || 1;
}

// Returns [coefficient, label] for 0 and for round values on either side.
function forestTicks(reach, ratios) {
  const round = (most) => {
    const power = 10 ** Math.floor(Math.log10(most));
    return Number(([5, 2, 1].find((m) => m * power <= most) * power).toPrecision(1));
  };
  if (!ratios) return [-1, 0, 1].map((sign) => sign * round(0.9 * reach)).map((x) => [x, String(x)]);
  const most = Math.exp(0.9 * reach), step = round(Math.min(0.5, 1 - 1 / most));
  const ticks = most >= 2 ? [1 / round(most), 1, round(most)] : [1 - step, 1, 1 + step];
  return ticks.map((ratio) => [Math.log(ratio), String(Number(ratio.toPrecision(12)))]);
}

function fitCard(fit) {
  const ratios = fit.ratio_name !== null;
  const reach = forestReach(fit.terms.filter((term) => !term.intercept), ratios);
  const ticks = forestTicks(reach, ratios);
  const percent = (x) => 50 + 50 * Math.max(-1, Math.min(1, x / reach));
  const mark = (className, x, textContent = "") => {
    const made = element("span", {className, textContent});
    made.style.left = `${percent(x)}%`;
    return made;
  };
  const marksOf = (term) => {
    const marks = ticks.map(([x]) => mark(x === 0 ? "rule none" : "rule", x));
    if (term.intercept) return marks;
    const bar = mark("bar", term.low);
    bar.style.width = `${percent(term.high) - percent(term.low)}%`;
    marks.push(bar);
    if (Math.abs(term.coefficient) <= reach) marks.push(mark("point", term.coefficient));
    if (term.low < -reach) marks.push(mark("beyond left", -reach));
    if (term.high > reach) marks.push(mark("beyond", reach));
    return marks;
  };
  const table = element("table");
  const addLine = (line, tag, marks) => {
    const [name, ...numbers] = line.map((textContent, column) =>
        element(tag, {textContent, className: column > 0 ? "number" : "wide"}));
    table.insertRow().append(name, element(tag, {className: "forest"}, ...marks), ...numbers);
  };
  const addHead = () => addLine(fit.table[0], "th", ticks.map(([x, label]) => mark("tick", x, label)));
  addHead();
  fit.terms.forEach((term, i) => {
    if (i > 0 && i % 30 === 0) addHead();
    addLine(fit.table[i + 1], "td", marksOf(term));
  });
  const plot = `The plot shows each ${ratios ? `${fit.ratio_name} on a logarithmic axis,` : "coefficient"} ` +
      "with its interval. An arrow marks an interval that runs off the axis.";
  return element("article", {className: "card"},
      element("h2", {textContent: fit.heading[0]}), element("p", {textContent: fit.heading[1]}),
      element("div", {className: "scroll"}, table),
      ...[plot, ...fit.notes].map((textContent) =>
          element("p", {textContent, className: textContent.startsWith("Caution") ? "caution" : "quiet"})));
}

function showFit(fit) {
  byId("fit").replaceChildren(...fit ? [fitCard(fit)] : []);
}
