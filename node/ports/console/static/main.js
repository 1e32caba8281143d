// The node renders every page. This script fetches pages with the user's token, keeps the current one up
// to date, and says so when it cannot. After each change it dispatches "console:page" on the document.

import { restoreCursor } from "./charts.js";
import { excess, hasUnsavedText, interrupt, markSaved, refusal } from "./draft.js";
import { morph } from "./morph.js";
import { hasToken, send, setToken } from "./session.js";

const refreshTimeout = 4000;
const loadTimeout = 60000; // a large page on a slow link
const submitTimeout = 15000;
const probeInterval = 2000;

/** @param {string} id */
function element(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

let paused = false;
let updated = new Date();
let timer = 0;
let latest = 0; // numbers the requests, so that a slow one cannot replace a newer page
let changeInDoubt = false; // its warning stays until the next page
let mayAskForConsoles = true; // a refusal is audited, so it is not repeated
/** @type {(() => void) | null} Repeats a submit that needs the user to sign in again. */
let resume = null;

/** @param {Date} time */
function formatTime(time) {
  const clock = time.toLocaleTimeString("en-GB");
  const today = time.toDateString() === new Date().toDateString();
  return today ? clock : `${time.toLocaleDateString("en-US", { month: "short", day: "numeric" })} ${clock}`;
}

/**
 * Adapts a page from the node to this browser.
 * @param {Document} page
 */
function localize(page) {
  for (const time of page.querySelectorAll("time")) {
    time.title = time.dateTime;
    time.textContent = formatTime(new Date(time.dateTime));
  }
  const pause = page.getElementById("pause");
  pause?.setAttribute("aria-pressed", String(paused));
  pause?.replaceChildren(paused ? "Paused: resume updates" : "Pause updates");
}

/** @param {string} message empty while the node answers */
function reportOffline(message) {
  element("offline").hidden = !message;
  element("offline-reason").textContent = message;
  document.body.classList.toggle("offline", Boolean(message));
  for (const link of element("elsewhere").querySelectorAll("a")) {
    Object.assign(link, { pathname: location.pathname, search: location.search, hash: location.hash });
  }
}

function staleMessage() {
  return `This node does not answer. The page is stale and shows the state at ${formatTime(updated)}.`;
}

/**
 * Returns null if something other than the console has answered, such as a proxy.
 * @param {Response} response
 */
async function pageOf(response) {
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const [header, main] = [page.getElementById("header"), page.getElementById("main")];
  return header && main && { response, page, header, main };
}

/** @param {Document} page */
function adoptConsoles(page) {
  const elsewhere = page.getElementById("elsewhere");
  if (elsewhere?.querySelector("a")) { // an error page may have none
    morph(element("elsewhere"), elsewhere);
  }
}

/**
 * @param {Awaited<ReturnType<typeof pageOf>>} answer
 * @param {boolean} inPlace whether it is a newer copy of the current page
 * @param {number} request
 */
function show(answer, inPlace, request) {
  if (!answer) {
    throw new Error("the answer is not a page of the console");
  }
  const { response, page, header, main } = answer;
  if (request !== latest) {
    return;
  }
  if (inPlace && !response.ok && ![401, 403].includes(response.status)) {
    main.dataset.refresh = element("main").dataset.refresh; // the error may pass
  }
  localize(page);
  document.title = page.title;
  morph(element("header"), header);
  adoptConsoles(page);
  if (inPlace) {
    morph(element("main"), main);
  } else {
    element("main").replaceWith(main);
  }
  if (response.redirected) {
    history.replaceState(null, "", response.url);
  }
  updated = new Date();
  changeInDoubt = false;
  mayAskForConsoles = true;
  resume = null;
  reportOffline("");
  restoreCursor();
  document.dispatchEvent(new Event("console:page"));
}

/** @param {number} [interval] */
function schedule(interval = Number(element("main").dataset.refresh)) {
  clearTimeout(timer);
  if (document.hidden || element("main").hidden) {
    return;
  }
  if (interval > 0 && !paused) {
    timer = window.setTimeout(refresh, interval);
  } else {
    timer = window.setTimeout(probe, probeInterval);
  }
}

/** Notices the loss of the node on a page that is not reloaded. */
async function probe() {
  const request = latest;
  const options = { signal: AbortSignal.timeout(refreshTimeout) };
  const answers = await fetch("/ui/ping", options).then((response) => response.ok, () => false);
  if (answers && !changeInDoubt) {
    await renewConsoles();
  }
  if (request === latest && !changeInDoubt) {
    reportOffline(answers ? "" : staleMessage());
  }
  schedule();
}

/** Learns which other nodes answer, since this one cannot say so once it is gone. */
async function renewConsoles() {
  if (!mayAskForConsoles || !element("elsewhere").querySelector("a")) {
    return;
  }
  const options = { signal: AbortSignal.timeout(refreshTimeout) };
  const answer = await send("/ui/consoles", options).then(pageOf).catch(() => null);
  if (answer) {
    mayAskForConsoles = ![401, 403].includes(answer.response.status);
    adoptConsoles(answer.page);
  }
}

async function refresh() {
  const request = ++latest;
  try {
    show(await send(location.href, { signal: AbortSignal.timeout(refreshTimeout) }).then(pageOf), true, request);
  } catch {
    reportOffline(staleMessage());
  }
  schedule();
}

/** Replaces the sign-in form with the page that the token opens. Only the node's answer brings the form back. */
async function loadWithToken() {
  element("main").hidden = true;
  schedule(); // this stops the timer while the page is hidden
  if (!element("sign-out")) {
    const button = Object.assign(document.createElement("button"), { id: "sign-out", className: "quiet", textContent: "Sign out" });
    document.querySelector(".session")?.append(button);
  }
  while (element("main").hidden) {
    const request = ++latest;
    try {
      show(await send(location.href, { signal: AbortSignal.timeout(loadTimeout) }).then(pageOf), false, request);
    } catch {
      reportOffline("This node has not sent the page. Trying again…");
      await new Promise((resolve) => setTimeout(resolve, probeInterval));
    }
  }
  document.getElementById(location.hash.slice(1))?.scrollIntoView(); // the browser has looked for it in vain
  schedule();
}

/** It asks before it removes the token, because a user who stays on the page still needs that. */
function signOut() {
  if (hasUnsavedText() && !confirm("Sign out, and discard what you have typed?")) {
    return;
  }
  markSaved();
  setToken(null);
  location.reload();
}

/**
 * @param {HTMLFormElement} form
 * @param {HTMLElement | null} submitter
 */
async function post(form, submitter) {
  const body = new FormData(form, submitter);
  const tooLarge = excess(form, body);
  if (tooLarge) {
    interrupt(tooLarge);
    return;
  }
  document.getElementById("interruption")?.remove();
  const request = ++latest;
  form.inert = true;
  try {
    const options = { method: "POST", body, signal: AbortSignal.timeout(submitTimeout) };
    const response = await send(form.getAttribute("action") ?? location.href, options);
    const answer = await pageOf(response);
    const staysHere = form.hasAttribute("data-typed") && !response.redirected;
    if (staysHere && !answer && response.status >= 400 && response.status < 500) {
      interrupt(refusal(`This attempt was refused with status ${response.status}, probably by a proxy. Your text is kept below.`));
    } else if (staysHere && answer && !answer.main.querySelector("form[data-typed], #conflict")) {
      interrupt(refusal("This attempt has failed. Your text is kept below."), ...answer.main.children);
      resume = () => post(form, submitter);
    } else {
      show(answer, false, request);
      element("main").focus();
    }
    if (response.redirected) {
      markSaved();
    }
  } catch {
    if (body.has("as")) { // another format writes nothing
      reportOffline(staleMessage());
    } else {
      changeInDoubt = true;
      form.append(Object.assign(document.createElement("input"), { type: "hidden", name: "unknown", value: "1" }));
      reportOffline("This node did not answer, so the change may or may not have been made. It is safe to submit the form again.");
    }
  }
  form.inert = false;
  schedule();
}

document.addEventListener("submit", (event) => {
  const form = /** @type {HTMLFormElement} */ (event.target);
  if (form.getAttribute("id") === "sign-in") {
    event.preventDefault();
    setToken(/** @type {HTMLInputElement} */ (element("token")).value);
    (resume ?? loadWithToken)();
  } else if ((event.submitter?.getAttribute("formmethod") ?? form.getAttribute("method")) === "post") {
    event.preventDefault();
    post(form, event.submitter);
  }
});

document.addEventListener("click", (event) => {
  if (event.target === element("sign-out")) {
    signOut();
  } else if (event.target === element("pause")) {
    paused = !paused;
    localize(document);
    schedule(1);
  }
});

// A page in a background tab costs the cluster nothing.
document.addEventListener("visibilitychange", () => schedule(Math.min(Number(element("main").dataset.refresh), 1)));

localize(document);
if (element("sign-in") && hasToken()) {
  await loadWithToken();
} else {
  schedule();
  document.dispatchEvent(new Event("console:page"));
}
