// ------------------------------------------------------ The validation of predictions
//
// The figures are self-contained SVG on white, so that they can go into a paper as they are.

const FIGURE = {size: 376, left: 72, top: 30, side: 280, ink: "#2463b8", grey: "#777"};

function svgElement(tag, attributes, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children);
  return made;
}

// Returns round numbers that span the values.
function figureTicks(values) {
  const known = values.filter(Number.isFinite);
  const low = Math.min(...known), high = Math.max(...known);
  const least = (high - low || Math.abs(high) || 1) / 6, power = 10 ** Math.floor(Math.log10(least));
  const step = power * [1, 2, 5, 10].find((factor) => factor * power >= least);
  const first = Math.floor(low / step + 1e-9), count = Math.max(Math.ceil(high / step - 1e-9) - first, 1);
  return Array.from({length: count + 1}, (_, i) => Number(((first + i) * step).toPrecision(12)));
}

// An axis is [title, ticks]. A line is {name, points, color, dash}, and a bar is [x, y, low, high].
function figureCard(title, [xTitle, xTicks], [yTitle, yTicks], lines, bars = [], note = "") {
  const {size, left, top, side, ink} = FIGURE;
  const along = (ticks, value) => Number((side * (value - ticks[0]) / (ticks.at(-1) - ticks[0])).toFixed(2));
  const x = (value) => along(xTicks, value), y = (value) => side - along(yTicks, value);
  const path = (points, stroke, more) => svgElement("polyline", {points: points.join(" "), fill: "none", stroke, ...more});
  const styled = (points, {color = ink, dash = "none"}) =>
      path(points, color, {"stroke-width": color === ink ? 2 : 1.2, "stroke-dasharray": dash});
  const text = (words, at, anchor, turn = 0) =>
      svgElement("text", {transform: `translate(${at}) rotate(${turn})`, "text-anchor": anchor}, String(words));
  const crowded = xTicks.some((tick) => 8 * String(tick).length > x(xTicks[1]));
  const plot = svgElement("g", {transform: `translate(${left},${top})`},
      ...xTicks.flatMap((tick, i) => [path([[x(tick), 0], [x(tick), side]], "#e4e4e4"),
                                      text(crowded && i % 2 ? "" : tick, [x(tick), side + 16], "middle")]),
      ...yTicks.flatMap((tick) => [path([[0, y(tick)], [side, y(tick)]], "#e4e4e4"), text(tick, [-6, y(tick) + 4], "end")]),
      text(xTitle, [side / 2, side + 36], "middle"), text(yTitle, [14 - left, side / 2], "middle", -90),
      text(note, [side / 2, side + 54], "middle"),
      ...lines.flatMap((line, i) => [styled([[96 * i, -16], [96 * i + 20, -16]], line), text(line.name, [96 * i + 25, -12], "start")]),
      // A nested picture clips the lines to the axes.
      svgElement("svg", {x: -1, y: -1, width: side + 2, height: side + 2, viewBox: `-1 -1 ${side + 2} ${side + 2}`},
          ...lines.map((line) => styled(line.points.map(([a, b]) => [x(a), y(b)]), line))),
      ...bars.flatMap(([at, mean, low, high]) => [
        path([[x(at), y(low ?? mean)], [x(at), y(high ?? mean)]], "#222"), svgElement("circle", {cx: x(at), cy: y(mean), r: 3})]));
  const svg = svgElement("svg", {
    width: size, height: size, viewBox: `0 0 ${size} ${size}`, role: "img", "aria-label": title,
    "font-family": "sans-serif", "font-size": 12, fill: "#222",
  }, svgElement("rect", {width: size, height: size, fill: "#fff"}), plot);
  const save = element("a", {
    textContent: "Save as SVG", download: `${title.toLowerCase().replace(" ", "-")}.svg`,
    href: "data:image/svg+xml," + encodeURIComponent(new XMLSerializer().serializeToString(svg))});
  return element("article", {className: "card"}, element("header", {}, element("h2", {textContent: title}), save), svg);
}

function validationFigures({roc, calibration, smooth_calibration: smooth = [], decision = [], thresholds = [], measures, horizon}) {
  const reference = (name, points, dash = "4 3") => ({name, points, color: FIGURE.grey, dash});
  const figures = [];
  if (roc?.length > 0) {
    const ticks = figureTicks([0, 1]);
    const points = roc.map((at) => [1 - at.specificity, at.sensitivity]);
    figures.push(figureCard("ROC curve", ["1 − specificity", ticks], ["Sensitivity", ticks],
        [{name: "Model", points}, reference("Chance", [[0, 0], [1, 1]])], points.length <= 12 ? points : []));
  }
  const bars = calibration.filter((at) => at.observed !== null)
      .map((at) => [at.predicted, at.observed, at.observed_low, at.observed_high]);
  if (bars.length > 0) {
    const ticks = figureTicks([...bars.flat(), ...roc ? [0] : []]);
    const atRisk = measures.find(({name}) => name === "at_risk")?.estimate ?? null;
    const what = !roc ? "mean" : horizon ? `risk by time ${horizon}` : "risk";
    figures.push(figureCard("Calibration", [`Predicted ${what}`, ticks], [`Observed ${what}`, ticks], [
      ...smooth.length > 0 ? [{name: "Loess", points: smooth.map((at) => [at.predicted, at.observed])}] : [],
      reference("Ideal", ticks.map((tick) => [tick, tick]))], bars,
      atRisk === null ? "" : `${atRisk} at risk at time ${horizon}`));
  }
  const most = Math.max(...decision.flatMap((at) => [at.net_benefit, at.treat_all]));
  if (most > 0) {
    // The axis ends soon after the benefit does, but includes the chosen thresholds near there.
    const last = decision.findLast((at) => Math.max(at.net_benefit, at.treat_all) >= most / 20).threshold;
    const end = Math.min(1, Math.max(1.5 * last, ...thresholds.map((at) => at.threshold).filter((at) => at <= 4 * last)));
    const curve = (name) => decision.map((at) => [at.threshold, at[name]]);
    figures.push(figureCard("Decision curve", ["Threshold", figureTicks([0, end])], ["Net benefit", figureTicks([-most / 10, most])], [
      {name: "Model", points: curve("net_benefit")}, reference("Treat all", curve("treat_all")),
      reference("Treat none", [[0, 0], [1, 0]], "none")]));
  }
  return figures;
}

// `validation` is specified in modules/statistics/validation/README.md.
function validationCards(validation) {
  const cards = validation.sections.map(({title, table}) =>
      element("article", {className: "card"}, element("h2", {textContent: title}), textTable(table)));
  cards[0].append(...noteLines(validation.notes));
  return [element("div", {className: "figures"}, ...validationFigures(validation)), ...cards];
}
