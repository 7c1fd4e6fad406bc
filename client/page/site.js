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
const terms = (pairs) => node("dl", "", ...pairs.flatMap(([label, text]) =>
  label === "Run" || label === "Client" ? [] :
  [node("dt", "", label), node("dd", label === "Budget" ? "bad" : "", text)]));

function drawRequest(request) {
  const button = (approves) => {
    const element = node("button", approves ? "primary" : "", actionName(request, approves));
    element.addEventListener("click", () => ask(request, approves));
    return element;
  };
  return node("article", "request", node("h3", "", request.run),
              node("p", "quiet", `Received ${localTime(1000 * request.received)}`),
              terms(request.facts), node("h4", "", "What would leave this site"),
              terms(request.leaves), node("div", "actions", button(true), button(false)));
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
  const history = [["Approved", approval], ["Last sent", localTime(entry.last_sent)],
                   ["Errors sent", entry.errors]].filter(([, text]) => text);
  const details = node(
      "details", "entry",
      node("summary", "", node("b", "", entry.run), node("span", "quiet", localTime(entry.first_sent)),
           entry.submitter !== "unknown" && node("span", "", `from ${entry.submitter}`),
           node("span", "", entry.answers === 0 ? "only a refusal or an error" :
                `${count(entry.answers, "answer")}, ${count(entry.bytes, "byte")}`),
           approval && node("span", "quiet", `approved by ${entry.approved_by}`),
           entry.outside_budget && node("span", "bad", "outside the budget")),
      terms([...entry.facts, ...history]),
      entry.answers && node("h4", "", "What the answers could contain"),
      entry.answers && terms(entry.leaves));
  // An entry is drawn again whenever its counts grow.
  const key = `${entry.run_id} ${entry.first_sent}`;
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
  showList("record", site.record.entries.reverse(), drawEntry, "Nothing has been recorded yet.");
  const omitted = site.record.omitted;
  byId("export").replaceChildren(
      omitted ? `Not shown: ${count(omitted, "older entry", "older entries")}. ` : "",
      "To export the whole record, run ", node("code", "", site.record.export));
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
    if (sessionStorage.getItem("token")) site = await (await call("GET", "/api/site")).json();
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

// The list may move under the pointer, so a dialog names the run before anything is decided.
function ask(request, approves) {
  byId("question").textContent = `${approves ? "Approve" : "Reject"} the run ${request.run}?`;
  byId("consequence").textContent = !approves ? "This site will leave the run." :
      `${request.outside_budget ? "No privacy budget covers its results. " : ""}` +
      "What has been sent cannot be taken back.";
  byId("signature").hidden = !approves;
  byId("by").required = approves;
  byId("refusal").textContent = "";
  byId("confirm").textContent = actionName(request, approves);
  byId("decision-form").onsubmit = async (event) => {
    event.preventDefault();
    const query = new URLSearchParams(
        {id: request.id, by: byId("by").value, outside_budget: request.outside_budget});
    try {
      await call("POST", `/api/${approves ? "approve" : "reject"}?${query}`);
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
  history.replaceState(null, "", "/");
}

async function poll() {
  await refresh();
  setTimeout(poll, 2000);
}

document.documentElement.dataset.theme =
    matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
byId("cancel").addEventListener("click", () => byId("decision").close());
window.addEventListener("hashchange", takeToken);
takeToken();
poll();
