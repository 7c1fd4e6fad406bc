// ------------------------------------------------- the live pages' table of sites
//
// The list of runs shows all sites (SiteStatus in admin.proto), and a run's page those of the run.

const MOST_ROWS = 200;      // are drawn until the reader asks for all
const FILTER_FROM = 11;     // rows
const STATE_TONES = {
  refused: "bad", lost: "bad", failed: "bad", disconnected: "warn", left: "warn", stalled: "bad",
  "waiting for approval": "warn", "outside hours": "warn", active: "good",
  running: "good", finished: "good", stopped: "warn", paused: "warn"};
const toneOf = (state) => own(STATE_TONES, state) ?? "";

// Rounds down to a whole unit, as `parley sites` does.
function roughly(seconds) {
  const [size, unit] = [[86400, "days"], [3600, "h"], [60, "min"]]
      .find(([size]) => seconds >= 2 * size) ?? [1, "s"];
  return `${Math.floor(Math.max(seconds, 0) / size)} ${unit}`;
}

const utcText = (time) => `${new Date(time * 1000).toISOString().slice(0, 16).replace("T", " ")} UTC`;

// A cell is {text, className, title, href}; only the text is required.
const nameCell = (name) => ({text: shorten(name, 128), title: name, className: "name"});
const stateCell = (state) => ({text: state, className: `state ${toneOf(state)}`});
const contactCell = (site, now) => site.connected ? {text: "now"}
    : {text: `${roughly(now - site.last_contact)} ago`, title: utcText(site.last_contact)};
const longCell = (text) => ({text: shorten(text, 180), title: text, className: "long"});

function certificateCell(site, now) {
  const end = Number(site.certificate_end);
  if (end === 0) return {text: ""};
  const title = utcText(end);
  if (end <= now) return {text: `expired ${roughly(now - end)} ago`, title, className: "bad"};
  return site.certificate_expiring ? {text: `expires in ${roughly(end - now)}`, title, className: "warn"}
                                   : {text: `until ${title.slice(0, 10)}`, title};
}

// Returns the site's detail and last error, without saying anything twice.
function problemOf(site, now) {
  if (site.last_error === "") return site.detail;
  const error = `${roughly(now - site.last_error_time)} ago: ${site.last_error}`;
  return error.endsWith(site.detail) ? error : `${site.detail}; last error ${error}`;
}

// Fills `section` with a card that has counts, a filter and a scrolling table. Updates change cells
// in place, so that the scroll position and selected text survive them. Empty columns are hidden.
class SiteTable {
  constructor(section, columns, empty, heading = "Sites") {
    Object.assign(this, {columns, noun: heading.toLowerCase(), rows: [], most: MOST_ROWS, filterFrom: FILTER_FROM});
    this.counts = element("div", {className: "counts"});
    this.filter = element("input", {type: "search", placeholder: "Filter", ariaLabel: `Filter the ${this.noun}`,
                                    oninput: () => this.draw()});
    const table = element("table");
    this.heads = columns.map((name) => element("th", {textContent: name}));
    table.createTHead().insertRow().append(...this.heads);
    this.body = table.createTBody();
    this.box = element("div", {className: "scroll"}, table);
    this.empty = element("p", {className: "quiet", textContent: empty});
    this.shown = element("span");
    this.all = element("button", {textContent: "Show all", className: "toggle", onclick: () => {
      this.most = Infinity;
      this.draw();
    }});
    this.footer = element("p", {className: "quiet"}, this.shown, " ", this.all);
    this.card = element("article", {className: "card site-table", hidden: true},
        element("header", {}, element("h2", {textContent: heading}), this.counts, this.filter),
        this.box, this.empty, this.footer);
    section.append(this.card);
  }

  // `rows` are arrays of cells. `counts` maps each state to its number of sites.
  update(rows, counts) {
    this.rows = rows;
    this.counts.replaceChildren(...[...counts].map(([state, count]) => element("span", {
      textContent: `${count.toLocaleString("en")} ${state}`, className: toneOf(state)})));
    this.draw();
  }

  draw() {
    const wanted = this.filter.value.trim().toLowerCase();
    const found = this.rows.filter((cells) =>
        cells.some(({text, title = ""}) => `${text} ${title}`.toLowerCase().includes(wanted)));
    const drawn = found.slice(0, this.most);
    while (this.body.rows.length > drawn.length) this.body.deleteRow(-1);
    this.heads.forEach((head, k) => { head.hidden = drawn.every((cells) => cells[k].text === ""); });
    drawn.forEach((cells, i) => {
      const row = this.body.rows[i] ?? this.body.insertRow();
      cells.forEach(({text, className = "", title = "", href}, k) => {
        const cell = row.cells[k] ?? row.insertCell();
        if (cell.textContent !== text) cell.replaceChildren(href ? element("a", {href}, text) : text);
        if (href) cell.firstChild.href = href;  // Two runs may have the same question.
        Object.assign(cell, {className, title, hidden: this.heads[k].hidden}).dataset.label = this.columns[k];
      });
    });
    this.card.hidden = this.rows.length === 0 && this.empty.textContent === "";
    this.filter.hidden = this.rows.length < this.filterFrom && wanted === "";
    this.box.hidden = drawn.length === 0;
    this.empty.hidden = this.rows.length > 0;
    this.footer.hidden = drawn.length === this.rows.length;
    this.all.hidden = drawn.length === found.length;
    this.shown.textContent =
        `Showing ${drawn.length.toLocaleString("en")} of ${this.rows.length.toLocaleString("en")} ${this.noun}.`;
  }
}

function countStates(states) {
  const counts = new Map();
  for (const state of states) counts.set(state, (counts.get(state) ?? 0) + 1);
  return counts;
}

const allSitesTable = (section) => new SiteTable(section,
    ["Site", "State", "Last contact", "Version", "Certificate", "Task", "Detail or last error"],
    "No site has connected yet. A site appears here when its parley-client reaches this coordinator.");

// `reply` is a ListSitesReply.
function showAllSites(table, {site: sites, now}) {
  table.update(sites.map((site) => [
    nameCell(site.name), stateCell(site.state), contactCell(site, now),
    {text: site.software.replace(/^parley-client /, ""), title: site.software, className: "version"},
    certificateCell(site, now), {text: shorten(site.task, 120), title: site.task, className: "task"},
    longCell(problemOf(site, now)),
  ]), countStates(sites.map((site) => site.state)));
}

const datasetsTable = (section) => new SiteTable(section, ["Data set", "Offered by", "Columns"], "", "Data sets");

// Shows a row for each data set and each list of columns that sites offer, as `parley sites` does.
function showDatasets(table, {site: sites}) {
  const offers = new Map();
  for (const site of sites) {
    for (const {name, columns} of site.datasets) {
      const key = JSON.stringify([name, columns]);
      if (!offers.has(key)) offers.set(key, {name, columns: columns.join(", "), names: []});
      offers.get(key).names.push(site.connected ? site.name : `${site.name} (${site.state})`);
    }
  }
  table.update([...offers.keys()].sort().map((key) => offers.get(key)).map(({name, columns, names}) => [
    nameCell(name),
    {...longCell(names.join(", ")), className: "task"},
    {...longCell(columns), text: shorten(columns, 1000)},
  ]), new Map());
}

// The last refusal of each client that has one, by name.
function lastRefusals(run) {
  const found = new Map();
  for (let i = run.round.length - 1; i >= 0; --i) {
    const [clients, states] = run.cells[i];
    clients.forEach((client, k) => {
      const name = run.clients[client].name;
      if (states[k] < 3 || found.has(name)) return;
      found.set(name, `round ${run.round[i]}: ${run.refusals[states[k] - 3].reason}`);
    });
  }
  return found;
}

// A run's status lists only the clients of its current phase. For the others, and for the reason of
// an absence, the table of sites is asked. `row` and `site` may be undefined.
function stateInRun(status, row, site) {
  if (site === undefined) return row?.state ?? "";
  // A phase also calls a client lost that has left, or that holds the run.
  const current = site.state === "disconnected" || (site.connected && row?.state !== "lost");
  if (row !== undefined && current) return row.state;
  if (site.runs.includes(status.run)) return site.state === "active" ? "waiting" : site.state;
  return site.connected ? "left" : site.state;
}

const runSitesTable = (section) => new SiteTable(section,
    ["Site", "State", "Last contact", "Selected", "Aggregated", "Last problem"], "");

// `run` (data.js) and `reply` may be null. Returns the number of lost sites.
function showRunSites(table, status, run, reply) {
  const byName = (list) => new Map(list.map((entry) => [entry.name, entry]));
  const rows = byName(status.client), history = byName(run?.clients ?? []), sites = byName(reply?.site ?? []);
  const refusals = run === null ? new Map() : lastRefusals(run);
  const members = [...sites.values()].filter((site) => site.runs.includes(status.run));
  const names = new Set([...rows.keys(), ...history.keys(), ...members.map((site) => site.name)]);
  const order = new Intl.Collator("en", {numeric: true});
  const rank = ({state}) => ["warn", "bad"].indexOf(toneOf(state));
  const entries = [...names].map((name) => ({name, state: stateInRun(status, rows.get(name), sites.get(name))}))
      .sort((a, b) => rank(b) - rank(a) || order.compare(a.name, b.name));
  const number = (count) => ({text: history.size === 0 ? "" : (count ?? 0).toLocaleString("en"), className: "number"});
  const counts = countStates(entries.filter(({state}) => state !== "")
      .map(({state}) => toneOf(state) === "" ? "connected" : state));
  table.update(entries.map(({name, state}) => {
    const site = sites.get(name), row = rows.get(name);
    const progress = row?.progress === undefined || status.phase === "gossip" ? ""
        : ` ${Math.floor(100 * row.progress)} %`;
    return [nameCell(name), {...stateCell(state), text: state + progress},
            site === undefined ? {text: ""} : contactCell(site, reply.now),
            number(history.get(name)?.asked), number(history.get(name)?.counted),
            longCell(row?.reason || site?.detail || refusals.get(name) || "")];
  }), counts);
  // The run counts those that it has not yet selected; the table, those of an earlier coordinator.
  return Math.max(status.lost, counts.get("lost") ?? 0);
}
