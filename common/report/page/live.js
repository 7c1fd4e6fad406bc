// --------------------------------------------------------------- the live pages
//
// / lists the sites and the runs, /run/NAME shows one. The coordinator sends (server/http):
//   runs: of all runs their RunStatus (admin.proto), to the list;
//   report: what data.js tells of, again whenever the results change; rounds: updates to it (append);
//   downloads: [{name, title, allowed}], the files of a queue's run that has ended;
//   status: the run's RunStatus, whenever it changes;
//   sites: ListSitesReply, to both pages, every second or less often.

// The path of the first page, which a reverse proxy may have moved.
const ROOT_PATH = new URL(".", document.currentScript.src).pathname;
const ONE_RUN = location.pathname.startsWith(`${ROOT_PATH}run/`);

const stateName = (status) => status.state.toLowerCase();
const hasEnded = (status) => ["finished", "stopped", "failed"].includes(stateName(status));

// What goes on: the phase, or why it waits or ended.
function doing(status) {
  const parts = [];
  if (status.detail !== "") parts.push(status.detail);
  if (status.phase !== "" && !hasEnded(status)) {
    parts.push(`round ${Number(status.round).toLocaleString("en")}: ${phaseTitle(status.phase)}` +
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

const runsTable = (section) => new SiteTable(section,
    ["Run", "State", "Submitted", "By", "Ended", "Round", "Loss", "Accuracy", "Sites", "Time", "Detail"],
    "No run has been submitted yet. Add one with parley submit or parley fit. " +
    "A study's runs appear only if you log in as one of its analysts.", "Runs");

const dateText = (time) => Number(time) > 0 ? utcText(time) : "";

const linkTo = (status) => `${ROOT_PATH}run/${encodeURIComponent(status.run)}${location.search}`;

const studyTables = new Map();  // By the study's name.

function showStudies(statuses) {
  for (const {study: {name}} of statuses) {
    if (studyTables.has(name)) continue;
    const table = new SiteTable(
        byId("summary"), ["Question", "State", "Where", "Run", "Submitted", "By", "Detail"], "", `Study ${name}`);
    Object.assign(table.filter, {placeholder: "Search", ariaLabel: `Search the study ${name}`});
    runTable.card.before(table.card);
    studyTables.set(name, Object.assign(table, {noun: "runs", filterFrom: 0}));
  }
  for (const [name, table] of studyTables) {
    const runs = statuses.filter(({study}) => study.name === name).reverse();
    table.update(
        runs.map(
            (status) =>
                [{
                  ...longCell(status.study.question || status.run),
                  href: linkTo(status)
                },
                 stateCell(stateName(status)),
                 {...longCell(status.study.where), className: 'task'},
                 nameCell(status.run),
                 {text: dateText(status.submit_time)},
                 nameCell(status.submitted_by),
                 {
                   text: stateName(status) === 'finished' ?
                       '' :
                       shorten(doing(status), 50),
                   title: doing(status),
                   className: 'task'
                 },
    ]),
        countStates(runs.map(stateName)));
  }
}

// The newest run comes first.
function showRuns(all) {
  showStudies(all.filter(({study}) => study));
  const statuses = all.filter(({study}) => !study);
  const number = (value, format) => ({text: value === undefined ? "" : format(Number(value)), className: "number"});
  runTable.update([...statuses].reverse().map((status) => [
    {...nameCell(status.run), href: linkTo(status)},
    stateCell(stateName(status)), {text: dateText(status.submit_time)}, nameCell(status.submitted_by),
    {text: dateText(status.end_time)},
    {text: status.round > 0 ? `${FORMATS.count(status.round)} / ${FORMATS.count(status.rounds)}` : ""},
    number(status.loss, FORMATS.number), number(status.accuracy, FORMATS.percent),
    {text: (status.clients || "") + (status.lost > 0 ? ` (+${status.lost} lost)` : "")},
    number(status.seconds || undefined, span), longCell(doing(status)),
  ]), countStates(statuses.map(stateName)));
  runTable.card.hidden = statuses.length === 0 && all.length > 0;
}

// `files` is null if the coordinator has no queue, and so exits when the run has ended.
function showDownloads(status, files) {
  const parts = !hasEnded(status) ? []
      : files === null ? [`The run's files are in ${status.folder} on the coordinator's machine.`]
      : files.map(({name, title, allowed}) => allowed
          ? element("a", {href: `${location.pathname}/${name}`, download: `${status.run}-${name}`},
                    `Download the ${title}`)
          : element("span", {}, `Downloading the ${title} requires a login; use parley model export.`));
  downloads.replaceChildren(...parts);
}

function showListTitle() {
  const count = (number, noun) => `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;
  byId("title").textContent =
      [...live.sites === null ? [] : [count(live.sites.site.length, "site")], count(live.runs.length, "run")].join(", ");
}

// What the page knows. What comes while nobody looks is shown once somebody does.
const live = {data: null, status: null, runs: [], sites: null, files: null, drawn: false, stale: false, updates: 0};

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
    byId("details").hidden = byId("theme").hidden = false;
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
    byId("reason").replaceChildren(stateOf({state: stateName(live.status)}), `  ·  ${doing(live.status)}`);
    showRunTable();
  }
  tell();
}

// Draws once for all events that have arrived. Drawing after each of them would leave a browser
// ever further behind if it took longer than the interval between them.
let showTimer = null;
function showSoon() {
  showTimer ??= setTimeout(() => {
    showTimer = null;
    show();
  });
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
  const submitted = [dateText(status.submit_time), status.submitted_by && `by ${shorten(status.submitted_by, 60)}`];
  dates.replaceChildren(...[["Study", status.study?.name], ["Submitted", ...submitted],
                            ["Ended", dateText(status.end_time)]]
      .map((words) => words.filter(Boolean)).filter((words) => words.length > 1)
      .map((words) => element("span", {}, words.join(" "))));
  showDownloads(status, live.files);
  // While the run goes on, its sites matter more than its charts.
  if (hasEnded(status)) byId("details").before(siteSection);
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
  const source = new EventSource(ONE_RUN ? `${location.pathname}/events` : `${ROOT_PATH}events`);
  const on = (name, take) => source.addEventListener(name, (event) => {
    if (name === "report" || name === "rounds") byId("connection").textContent = "";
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
    live.drawn = false;
    show();
  });
  on("downloads", (files) => {
    live.files = files;
  });
  on("rounds", (update) => {
    append(live.data.runs[0], update);
    showSoon();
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
  source.onopen = () => {
    byId("connection").textContent = "";
  };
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
const runTable = ONE_RUN ? null : runsTable(byId("summary"));
const dates = element("p", {id: "dates"}), downloads = element("p", {id: "downloads"});
byId("warnings").before(...notices);
byId("notes").after(siteSection);
for (const id of ["against", "log-x", "theme", "details"]) byId(id).hidden = true;
if (ONE_RUN) {
  byId("title").before(element("a", {textContent: "‹ all sites and runs", href: ROOT_PATH + location.search}));
  byId("reason").after(dates, downloads);
}
document.addEventListener("visibilitychange", () => {
  if (!document.hidden && live.stale) show();
});
view.brief = true;
view.redraw = show;
applyTheme();
connect();
