// --------------------------------------------------------------- the live pages
//
// / lists the sites and the runs, /run/NAME shows one. The coordinator sends (server/http):
//   runs: of all runs their RunStatus (admin.proto), to the list;
//   report: what data.js tells of, then rounds: updates to it (append);
//   status: the run's RunStatus, whenever it changes;
//   sites: ListSitesReply, to both pages, every second or less often.

const ONE_RUN = location.pathname.startsWith("/run/");

const stateName = (status) => status.state.toLowerCase();
const hasEnded = (status) => ["finished", "stopped", "failed"].includes(stateName(status));

// What goes on: the phase, or why it waits or ended.
function doing(status) {
  const parts = [];
  if (status.detail !== "") parts.push(status.detail);
  if (status.phase !== "" && !hasEnded(status)) {
    parts.push(`round ${Number(status.round).toLocaleString("en")}: ${status.phase}` +
               (status.phase === "aggregate" ? "" : ` ${status.done}/${status.asked}`));
  }
  if (status.eta_seconds !== undefined && !hasEnded(status)) {
    parts.push(`${span(status.eta_seconds)} remaining`);
  }
  return parts.join("  ·  ");
}

const DAY = 86400, SOON = 30 * DAY, MOST_CERTIFICATES = 10;  // that are told of

// What to say of certificates that end soon, or have ended, the first one first.
function certificateWarnings(statuses, now) {
  const ends = new Map();  // by whose it is
  const add = (whose, end) => {
    if (Number(end) > 0 && end - now < SOON) ends.set(whose, Math.min(end, ends.get(whose) ?? end));
  };
  add("The coordinator's", live.sites?.certificate_end);
  for (const status of statuses.filter((status) => !hasEnded(status))) {
    add("The coordinator's", status.certificate_end);
    for (const client of status.client) add(`${shorten(client.name, 60)}'s`, client.certificate_end);
  }
  const count = (number, unit) => `${number} ${unit}${number === 1 ? "" : "s"}`;
  const said = [...ends].sort((a, b) => a[1] - b[1]).map(([whose, end]) => {
    const left = end - now;
    return `${whose} certificate ` + (left <= 0 ? "has expired"
        : `expires in ${left >= DAY ? count(Math.floor(left / DAY), "day") : count(Math.ceil(left / 3600), "hour")}`);
  });
  const more = said.length - MOST_CERTIFICATES;
  return [...said.slice(0, MOST_CERTIFICATES), ...more > 0 ? [`and ${more} more`] : []];
}

function showCertificates(statuses) {
  byId("certificates").replaceChildren(...certificateWarnings(statuses, Date.now() / 1000)
      .map((text) => element("p", {textContent: text})));
}

function showRuns(statuses) {
  const table = element("table"), head = table.insertRow();
  for (const name of ["Run", "State", "", "Round", "Loss", "Accuracy", "Clients", "Uploaded", "Downloaded", "Time"]) {
    const number = name !== "Run" && name !== "State" && name !== "";
    head.append(element("th", {textContent: name, className: number ? "number" : ""}));
  }
  for (const status of statuses) {
    const row = table.insertRow();
    row.insertCell().append(element("a", {
      textContent: status.run, href: `/run/${encodeURIComponent(status.run)}${location.search}`}));
    row.insertCell().append(element("span", {textContent: stateName(status),
                                             className: `state ${stateName(status)}`}));
    Object.assign(row.insertCell(), {className: "wide", textContent: doing(status)});
    const text = (value, format) => value === undefined ? "–" : format(Number(value));
    for (const value of [
      `${Number(status.round).toLocaleString("en")} / ${Number(status.rounds).toLocaleString("en")}`,
      text(status.loss, FORMATS.number), text(status.accuracy, FORMATS.percent),
      text(status.clients, FORMATS.count) + (status.lost > 0 ? ` (+${status.lost} lost)` : ""),
      text(status.bytes_up, FORMATS.bytes),
      text(status.bytes_down, FORMATS.bytes), text(status.seconds, span),
    ]) Object.assign(row.insertCell(), {className: "number", textContent: value});
  }
  byId("summary").replaceChildren(element("article", {className: "card"},
      element("h2", {textContent: "Runs"}),
      statuses.length === 0 ? element("p", {className: "quiet", textContent: "No runs. Add one with parley submit."})
                            : element("div", {className: "runs scroll"}, table)));
}

function showListTitle() {
  const count = (number, noun) => `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;
  byId("title").textContent =
      [...live.sites === null ? [] : [count(live.sites.site.length, "site")], count(live.runs.length, "run")].join(", ");
}

// What the page knows. What comes while nobody looks is shown once somebody does.
const live = {data: null, status: null, runs: [], sites: null, drawn: false, stale: false, updates: 0};

function show() {
  if (document.hidden) {
    live.stale = true;
    return;
  }
  live.stale = false;
  if (!ONE_RUN) {
    applyTheme();
    showRuns(live.runs);
    showSiteList();
  } else if (live.data !== null && live.status !== null) {
    const [run] = live.data.runs;
    run.state = stateName(live.status);
    run.reason = doing(live.status);
    if (live.drawn) refresh(live.data);
    else draw(live.data);
    live.drawn = true;
    view.redraw = () => {
      live.drawn = false;
      show();
    };
    showStatus();
  } else if (live.status !== null) {
    byId("title").textContent = live.status.run;
    byId("reason").textContent = `${stateName(live.status)}  ·  ${doing(live.status)}`;
    showRunTable();
  }
  tell();
}

function showSiteList() {
  showListTitle();
  showCertificates([]);  // The table has those of the sites.
  if (live.sites === null) return;
  showAllSites(siteTable, live.sites);
  showDatasets(datasetTable, live.sites);
}

// Returns the number of lost sites.
function showRunTable() {
  const {status} = live;
  showCertificates([status]);
  if (status.submitted_by !== "") byId("reason").append(`  ·  submitted by ${shorten(status.submitted_by, 60)}`);
  return showRunSites(siteTable, status, live.data?.runs[0] ?? null, hasEnded(status) ? null : live.sites);
}

// What changes more often than the charts.
function showStatus() {
  const [run] = live.data.runs;
  run.state = stateName(live.status);
  run.reason = doing(live.status);
  showSummary(live.data.runs);
  const lost = showRunTable();
  // The last tile, which in a report counts all clients that were ever selected.
  const clients = byId("summary").querySelector(".tiles div:last-child b");
  if (!hasEnded(live.status)) clients.textContent = live.status.clients.toLocaleString("en");
  if (lost > 0) clients.append(element("small", {textContent: ` ${lost.toLocaleString("en")} lost`, className: "bad"}));
}

// For tests, as check().
function tell() {
  if (!query.has("check")) return;
  check(performance.now());
  document.documentElement.dataset.live = JSON.stringify({
    updates: ++live.updates, state: live.status === null ? "" : stateName(live.status),
    rounds: live.data === null ? 0 : live.data.runs[0].rounds_run});
}

function connect() {
  const source = new EventSource(ONE_RUN ? `${location.pathname}/events` : "/events");
  const on = (name, take) => source.addEventListener(name, (event) => {
    if (name !== "status" && (name !== "sites" || !ONE_RUN)) byId("connection").textContent = "";
    take(parseData(event.data));
  });
  on("runs", (runs) => {
    live.runs = runs;
    show();
  });
  on("sites", (sites) => {
    live.sites = sites;
    if (document.hidden || (ONE_RUN && !live.drawn)) show();
    else if (ONE_RUN) showStatus();
    else showSiteList();
  });
  on("report", (data) => {
    live.data = data;
    show();
  });
  on("rounds", (update) => {
    append(live.data.runs[0], update);
    show();
  });
  // A file of the run cannot be read.
  source.addEventListener("trouble", (event) => {
    byId("connection").textContent = parseData(event.data);
  });
  on("status", (status) => {
    live.status = status;
    if (!live.drawn || hasEnded(status)) show();
    else if (!document.hidden) showStatus();
    if (hasEnded(status)) source.close();
  });
  source.onerror = () => {
    byId("connection").textContent = "The coordinator is not responding, or has too many " +
        "viewers. This page may be out of date. Retrying …";
    // After an error status the browser does not try again by itself.
    if (source.readyState === EventSource.CLOSED) setTimeout(connect, 3000);
  };
}

const notices = [element("p", {id: "connection"}), element("div", {id: "certificates"})];
const siteSection = element("section", {id: "clients"});
const siteTable = (ONE_RUN ? runSitesTable : allSitesTable)(siteSection);
const datasetTable = ONE_RUN ? null : datasetsTable(siteSection);
if (ONE_RUN) {
  byId("notes").before(...notices);
  byId("notes").after(siteSection);
  byId("title").before(element("a", {textContent: "‹ all sites and runs", href: `/${location.search}`}));
} else {
  byId("summary").before(...notices, siteSection);
  for (const id of ["against", "log-x", "theme", "details"]) byId(id).hidden = true;
}
document.addEventListener("visibilitychange", () => {
  if (!document.hidden && live.stale) show();
});
view.redraw = show;
applyTheme();
connect();
