// ------------------------------------------------ The clusters of k-means
//
// run.k_means is the run's k_means.json, or null.

workloadViews.push(({k_means: result}) => {
  if (!result) return [];
  const {features, sizes, centroids, steps, converged, inertia, prepared} = result;
  const table = element("table");
  const addRow = (tag, label, texts) => table.insertRow().append(
      element(tag, {textContent: label}),
      ...texts.map((textContent) => element(tag, {textContent, className: "number"})));
  addRow("th", "", sizes.map((_, k) => `cluster ${k + 1}`));
  addRow("td", "rows", sizes.map((size) => size.toLocaleString("en")));
  features.forEach((name, f) => addRow("td", name, centroids.map((at) => at[f].toPrecision(4))));
  const summary = `${sizes.length} clusters, ${converged ? "converged" : "not converged"} after step ` +
      `${steps}. The sum of the squared distances is ${inertia.toPrecision(6)}.`;
  const note = `The centroids are in the units of the ${prepared ? "prepared " : ""}columns.`;
  return [element("article", {className: "card"},
      element("h2", {textContent: "Clusters"}), element("p", {textContent: summary}), table,
      element("p", {textContent: note, className: "quiet"}))];
});
