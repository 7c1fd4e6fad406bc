// ------------------------------------------- A run's provenance, and its exact fit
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

// Returns a table of `lines`, of which the first is the head. Unless it is null, `estimates` has
// {coefficient, low, high, shape, size} or null for each other line, and gets a column with its plot.
function fitTable(lines, estimates, ratios) {
  const reach = estimates && forestReach(estimates.filter(Boolean), ratios);
  const ticks = estimates ? forestTicks(reach, ratios) : [];
  const percent = (x) => 50 + 50 * Math.max(-1, Math.min(1, x / reach));
  const mark = (className, x, textContent = "") => {
    const made = element("span", {className, textContent});
    made.style.left = `${percent(x)}%`;
    return made;
  };
  const marksOf = (estimate) => {
    const marks = ticks.map(([x]) => mark(x === 0 ? "rule none" : "rule", x));
    if (!estimate) return marks;
    const bar = mark(estimate.shape ?? "bar", estimate.low);
    bar.style.width = `${percent(estimate.high) - percent(estimate.low)}%`;
    marks.push(bar);
    if (!estimate.shape && Math.abs(estimate.coefficient) <= reach) {
      marks.push(mark("point", estimate.coefficient));
      if (estimate.size) marks.at(-1).style.width = marks.at(-1).style.height = `${estimate.size}px`;
    }
    if (estimate.low < -reach) marks.push(mark("beyond left", -reach));
    if (estimate.high > reach) marks.push(mark("beyond", reach));
    return marks;
  };
  const table = element("table", {className: estimates ? "" : "tests"});
  const addLine = (line, tag, marks) => {
    const [name, ...numbers] = line.map((textContent, column) =>
        element(tag, {textContent, className: column > 0 ? "number" : "wide"}));
    if (line.length === lines[0].length) {
      numbers.forEach((cell, i) => { cell.dataset.label = lines[0][i + 1]; });
    } else if (line.length < lines[0].length) {
      Object.assign(numbers.at(-1), {colSpan: lines[0].length - line.length + 1, className: "quiet"});
    }
    table.insertRow().append(
        name, ...estimates ? [element(tag, {className: "forest"}, ...marks)] : [], ...numbers);
  };
  lines.slice(1).forEach((line, i) => {
    if (i % 30 === 0) addLine(lines[0], "th", ticks.map(([x, label]) => mark("tick", x, label)));
    addLine(line, "td", marksOf(estimates?.[i]));
  });
  return element("div", {className: "scroll"}, table);
}

function fitCard(fit) {
  const ratios = fit.ratio_name !== null;
  const plot = `The plot shows each ${ratios ? `${fit.ratio_name} on a logarithmic axis,` : "coefficient"} ` +
      "with its interval. An arrow marks an interval that runs off the axis.";
  return element("article", {className: "card"},
      element("h2", {textContent: fit.heading[0]}), element("p", {textContent: fit.heading[1]}),
      fitTable(fit.table, fit.terms.map((term) => term.intercept || term.failure ? null : term), ratios),
      ...noteLines([plot, ...fit.notes]));
}

// A table of tests, or a term's estimates by site with their meta-analysis.
function sectionCard(fit, section) {
  const term = fit.terms[section.term];
  const estimates = term ? [
    ...term.by_site.map((site) => site.failure ? null : {...site, size: 4 + 12 * Math.sqrt(site.weight)}),
    ...term.meta_analysis ? [{...term.meta_analysis, shape: "diamond"}] : []] : null;
  const plot = "A square's size shows the site's weight, and the diamond spans the combined interval.";
  return element("article", {className: term ? "card" : "card half"},
      element("h2", {textContent: section.title}),
      fitTable(section.table, estimates, fit.ratio_name !== null),
      ...noteLines([section.note + (term?.meta_analysis ? ` ${plot}` : "")]));
}

// The page shows the warnings at its top.
function provenanceCard(provenance) {
  const list = element("dl", {className: "provenance"});
  for (const line of provenance.text) {
    const [, label, text] = line.match(/^(.*?): (.*)$/s);
    if (label === "Warning") continue;
    list.append(element("dt", {textContent: label}), element("dd", {textContent: text}));
  }
  const counts = ["offered", "filtered_out", "incomplete", "held_out", "used"];
  const sites = provenance.sites.filter((site) => site.flow).slice(0, 100);
  const bySite = [["site", ...counts.map((name) => name.replace("_", " "))],
                  ...sites.map((site) => [site.name, ...counts.map((name) => String(site.flow[name]))])];
  return element("article", {className: "card"}, element("h2", {textContent: "Question and rows"}), list,
      ...sites.length > 1 ? [element("details", {}, element("summary", {
        textContent: sites.length < provenance.sites.length ? `Rows of ${sites.length} of the sites` : "Rows by site",
      }), fitTable(bySite, null, false))] : []);
}

function showFit({fit, provenance, round}) {
  const known = provenance && (round.length > 0 || provenance.flow);
  byId("provenance").replaceChildren(...known ? [provenanceCard(provenance)] : []);
  byId(fit ? "fit" : "charts").after(byId("provenance"));  // It follows the results.
  byId("fit").replaceChildren(
      ...fit ? [fitCard(fit), ...fit.sections.map((section) => sectionCard(fit, section))] : []);
}

moduleViews.push(showFit);
