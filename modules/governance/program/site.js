// Draws /api/site and sends the administrator's decisions. All text goes into text nodes.
"use strict";

const byId = (id) => document.getElementById(id);
const count = (number, noun, plural = `${noun}s`) =>
  `${number.toLocaleString("en")} ${number === 1 ? noun : plural}`;
const localTime = (time) =>
  new Date(time).toLocaleString(undefined, {dateStyle: "medium", timeStyle: "short"});

function node(tag, className, ...children) {
  const element = document.createElement(tag);
  if (className) element.className = className;
  element.append(...children.filter(Boolean));
  return element;
}

// Keeps the elements of unchanged items, and with them the focus and any selected text.
function showList(id, items, draw, emptyText = "") {
  const parent = byId(id);
  const old = new Map([...parent.children].map((child) => [child.key, child]));
  const element = (key, make) => old.get(key) ?? Object.assign(make(), {key});
  const children = items.map((item) => element(JSON.stringify(item), () => draw(item)));
  if (items.length === 0 && emptyText) {
    children.push(element(emptyText, () => node("p", "quiet", emptyText)));
  }
  for (const child of [...parent.children]) if (!children.includes(child)) child.remove();
  children.forEach((child, i) => {
    if (parent.children[i] !== child) parent.insertBefore(child, parent.children[i] ?? null);
  });
}

// The headings already name the run and the client.
const terms = (pairs, className = "") => node("dl", className, ...pairs.flatMap(([label, text], i) =>
  label === "Run" || label === "Client" ? [] :
  [node("dt", "", (label === "SQL" || label !== pairs[i - 1]?.[0]) && label),
   node("dd", ["Budget", "Cannot work", "Held"].includes(label) ? "bad" : "", text)]));

const folded = (title, pairs) => pairs.length && node("details", "", node("summary", "", title), terms(pairs));

const button = (text, onclick, className = "") => Object.assign(node("button", className, text), {onclick});

// The choices follow the differences that they are about.
function drawText(request) {
  const isDifference = ([label]) => label === "Difference";
  const radio = ([value, consequence]) => node(
      "label", "",
      Object.assign(node("input"), {type: "radio", name: "differences", value,
                                    checked: value === (request.differences ?? "ask")}),
      node("b", "", value.replace("-", " ")), node("span", "", consequence));
  return node("form", "", terms(request.summary, "lead"), terms(request.facts.filter(isDifference)),
              request.choices.length && node("fieldset", "", node("legend", "", "Your choice for these differences"),
                                             ...request.choices.map(radio)),
              terms(request.facts.filter((line) => !isDifference(line))),
              folded("Technical details of what would leave this site", request.leaves));
}

const choiceIn = (form) => form.elements.differences?.value ?? "";

function drawRequest(request) {
  const text = drawText(request);
  const decide = (approves) =>
    button(actionName(request, approves), () => ask(request, approves, choiceIn(text)), approves ? "primary" : "");
  return node("article", "request", node("h3", "", request.plan && "Study plan: ", request.run),
              node("p", "quiet", `Received ${localTime(1000 * request.received)}`), text,
              node("div", "actions", decide(true), decide(false)));
}

function drawStudy(plan) {
  const withdraw = () => confirmAction({
    question: `Withdraw from the study ${plan.study}?`,
    action: 'Withdraw',
    consequence:
        'Its plan will wait for approval again. What has been sent cannot be taken back.',
    route: 'withdraw',
    query: {id: plan.id}
  });
  const text = drawText(plan);
  text.querySelector("fieldset")?.append(node("div", "actions", Object.assign(
      button("Change the choice", () => ask({...plan, plan: true, run: plan.study}, true, choiceIn(text))),
      {type: "button"})));
  const title = node("summary", "", node("b", "", plan.study), node("span", "quiet",
                     `approved by ${plan.approved_by || "unknown"}, ${localTime(1000 * plan.approved)}`));
  return node("div", "entry", node("details", "", title, text), node("div", "actions", button("Withdraw", withdraw)));
}

const fetchFile = (name) => call("GET", `api/file?${new URLSearchParams({name})}`);

// `files` are [name, title]. They are only saved: a report must not open in this page's origin.
function downloadButtons(files) {
  const failure = node("span", "bad");
  const save = async (name) => {
    const href = URL.createObjectURL(await (await fetchFile(name)).blob());
    Object.assign(node("a"), {href, download: name}).click();
    URL.revokeObjectURL(href);
    failure.textContent = "";
  };
  return node("div", "actions", ...files.map(([name, title]) => button(
      `Download ${title}`, () => save(name).catch((error) => { failure.textContent = error.message; }))), failure);
}

function drawResult(result, downloads) {
  const named = (ending) => result.files.filter((name) => name.endsWith(ending));
  const tables = node("div");
  const details = node(
      "details", "entry",
      node("summary", "", node("b", "", result.question), result.filter && node("span", "", `where ${result.filter}`),
           result.study && node("span", "", `study ${result.study}`),
           node("span", "quiet", `${result.run}, ${localTime(1000 * result.received)}`)),
      downloadButtons(Object.entries(downloads).flatMap(
          ([ending, title]) => named(ending).map((name) => [name, title]))), tables);
  const load = (name) => fetchFile(name).then((file) => file.text())
      .then((text) => node("pre", "", text), (error) => node("p", "bad", error.message));
  details.addEventListener("toggle", async () => {
    if (details.open) tables.replaceChildren(...await Promise.all(named(".txt").map(load)));
  });
  return details;
}

function drawBudget(budget) {
  const title = node("h3", "", budget.dataset || "Whole site");
  if (budget.used_share === undefined) {
    return node("div", "", title, node("p", "bad", "The ledger cannot be read."));
  }
  const meter = Object.assign(node("meter"), {value: budget.used_share, high: 0.8, optimum: 0});
  const exact = budget.outside_budget;
  return node("div", "", title, meter,
              node("p", "", `${(100 * budget.used_share).toFixed(1)} % used`),
              node("p", "quiet", `ε ${Number(budget.used_epsilon.toPrecision(3))} of ` +
                   `${budget.max_epsilon}. Go by the percentage, because ε does not simply add up.`),
              exact && node("p", "bad",
                            `${count(exact, "exact analysis", "exact analyses")} outside the budget`));
}

const drawDataset = (dataset) => node(
    "div", "", node("h3", "", dataset.name || "For runs that name no data set"),
    node("p", "quiet", dataset.data),
    dataset.columns.length && node("p", "", `Columns: ${dataset.columns.join(", ")}`));

const openEntries = new Set();

function drawEntry(entry) {
  const approval = entry.approved_at && `by ${entry.approved_by}, ${localTime(entry.approved_at)}`;
  const rejection = entry.rejected_at && `by ${entry.rejected_by}, ${localTime(entry.rejected_at)}`;
  const history = [["Approved", approval], [entry.plan ? "Decided" : "Rejected", rejection],
                   ["Last sent", entry.bytes && localTime(entry.last_sent)],
                   ["Errors sent", entry.errors]].filter(([, text]) => text);
  const details = node(
      "details", "entry",
      node("summary", "", node("b", "", entry.run), node("span", "quiet", localTime(entry.first_sent)),
           entry.question && node("span", "", entry.question),
           entry.study && node("span", "", `study ${entry.study}`),
           entry.submitter !== "unknown" && node("span", "", `from ${entry.submitter}`),
           !entry.plan && node("span", "", entry.held ? "held" : entry.answers === 0 ? "only a refusal or an error" :
                `${count(entry.answers, "answer")}, ${count(entry.bytes, "byte")}`),
           approval && node("span", "quiet", `approved by ${entry.approved_by}`),
           rejection && node("span", "quiet", `${entry.plan ? "by" : "rejected by"} ${entry.rejected_by}`),
           entry.outside_budget && node("span", "bad", "outside the budget")),
      (entry.answers || entry.plan) && entry.summary.length && terms(entry.summary, "lead"),
      terms([...entry.facts, ...history]),
      entry.answers && node("h4", "", "What the answers could contain"),
      entry.answers && terms(entry.leaves));
  // An entry is drawn again whenever its counts grow.
  const key = `${entry.run_id} ${entry.first_sent} ${entry.held}`;
  details.open = openEntries.has(key);
  details.addEventListener("toggle", () => openEntries[details.open ? "add" : "delete"](key));
  return details;
}

function draw(site) {
  const waiting = site.requests.length;
  document.title = `${waiting ? `(${waiting}) ` : ""}${site.client} · Parley site`;
  byId("site-name").textContent = `Site ${site.client}`;
  const link = site.sessions.find((session) => session.connected);
  byId("site-link").replaceChildren(...(link ?
      [node("span", "good", "Connected"), ` to the coordinator at ${link.server}`] :
      [node("span", "bad", "Not connected"), `: ${site.sessions[0]?.activity ?? "starting"}`]));
  byId("held").hidden = !site.holds_runs;
  showList("requests", site.requests, drawRequest, "No run is waiting.");
  showList("work", site.sessions.filter((session) => session.run),
           (session) => node("div", "", node("h3", "", session.run), node("p", "", session.activity)),
           link ? `No task. The coordinator says: ${link.activity}` : "No task.");
  showList("budgets", site.budgets, drawBudget,
           "This site sets no max_epsilon, so it accepts runs without differential privacy.");
  showList("datasets", site.datasets, drawDataset);
  byId("approved").hidden = site.studies.length === 0;
  showList("studies", site.studies, drawStudy);
  showList("results", site.results.runs, (result) => drawResult(result, site.results.downloads),
           "No results have arrived yet.");
  byId("results-folder").replaceChildren(
      site.results.omitted ? `Not shown: ${count(site.results.omitted, "older run")}. ` : "",
      "Results are saved in ", node("code", "", site.results.folder));
  showList("record", site.record.entries.reverse(), drawEntry, "Nothing has been recorded yet.");
  const omitted = site.record.omitted;
  byId("export").replaceChildren(
      omitted ? `Not shown: ${count(omitted, "older entry", "older entries")}. ` : "",
      "To export it from a terminal, run ", node("code", "", site.record.export));
}

async function call(method, path) {
  const headers = {Authorization: `Bearer ${sessionStorage.getItem("token")}`};
  const response = await fetch(path, {method, headers}).catch(() => {
    throw new Error("The client does not respond. If it has restarted, open its new link.");
  });
  if (response.ok) return response;
  if (response.status === 401) sessionStorage.removeItem("token");
  throw new Error(`The client says: ${await response.text()}`);
}

async function refresh() {
  let site = null, problems;
  try {
    // Wrong tokens count as guesses, so the page never repeats one.
    if (sessionStorage.getItem("token")) site = await (await call("GET", "api/site")).json();
    problems = site?.problems;
  } catch (error) {
    problems = [error.message];
  }
  if (!sessionStorage.getItem("token")) {
    problems = ["Open the link that the client printed when it last started. " +
                "It is also in the file page-link in the client's state folder."];
  }
  showList("problems", problems, (text) => node("p", "", text));
  byId("site").hidden = byId("site-link").hidden = site === null;
  if (site !== null) draw(site);
}

const actionName = (request, approves) =>
  !approves ? "Reject" : request.outside_budget ? "Approve outside the budget" : "Approve";

function ask(request, approves, differences) {
  const chosen = request.choices.find(([name]) => name === differences);
  const approval =
      (request.plan ?
           'Runs within the plan will need no further approval, unless their rows are ' +
               'nearly those of an earlier run. ' :
           '') +
      (chosen ? `Your choice for the listed differences: ${chosen[1]} ` : '') +
      (request.outside_budget ? 'No privacy budget covers its results. ' : '') +
      'What has been sent cannot be taken back.';
  confirmAction({
    question: `${approves ? 'Approve' : 'Reject'} the ${
        request.plan ? 'study plan' : 'run'} ${request.run}?`,
    consequence: approves ? approval :
        request.plan      ? 'This site will not take part under this plan.' :
                            'This site will leave the run.',
    action: actionName(request, approves),
    route: approves ? 'approve' : 'reject',
    query: {id: request.id, outside_budget: request.outside_budget, differences}
  });
}

// The list may move under the pointer, so a dialog names the run before anything is decided.
function confirmAction({question, consequence, action, route, query}) {
  byId("question").textContent = question;
  byId('consequence').textContent = consequence;
  byId("refusal").textContent = "";
  byId("confirm").textContent = action;
  byId("decision-form").onsubmit = async (event) => {
    event.preventDefault();
    try {
      await call("POST", `api/${route}?${new URLSearchParams({...query, by: byId("by").value})}`);
      byId("decision").close();
    } catch (error) {
      byId("refusal").textContent = error.message;
    }
    refresh();
  };
  byId("decision").showModal();
}

// Moves the link's token out of the address bar.
function takeToken() {
  if (/^#[0-9a-f]+$/.test(location.hash)) sessionStorage.setItem("token", location.hash.slice(1));
  history.replaceState(null, "", location.pathname);
}

async function poll() {
  await refresh();
  setTimeout(poll, 2000);
}

document.documentElement.dataset.theme =
    matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
byId("record-download").append(downloadButtons([["record.csv", "the whole record (CSV)"]]));
byId("cancel").addEventListener("click", () => byId("decision").close());
window.addEventListener("hashchange", takeToken);
takeToken();
poll();
