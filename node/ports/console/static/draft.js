// Keeps what the user has typed into a form (UI7). Such a form has the attribute data-typed.

let typed = false; // since the last save

document.addEventListener("input", ({ target }) => {
  typed ||= target instanceof Element && target.closest("form[data-typed]") !== null;
});

export function hasUnsavedText() {
  return typed && document.querySelector("form[data-typed]") !== null;
}

window.addEventListener("beforeunload", (event) => {
  if (hasUnsavedText()) {
    event.preventDefault(); // the browser asks whether to leave
  }
});

/** Lets the user leave without a question. */
export function markSaved() {
  typed = false;
}

/**
 * Shows why a form was not accepted above it, instead of in its place.
 * @param {...Node} reason
 */
export function interrupt(...reason) {
  document.getElementById("interruption")?.remove();
  const box = Object.assign(document.createElement("div"), { id: "interruption" });
  box.append(...reason);
  document.querySelector("form[data-typed]")?.before(box);
  box.scrollIntoView({ block: "center" });
}

/** @param {string} text */
export function refusal(text) {
  return Object.assign(document.createElement("p"), { className: "notice bad", role: "alert", textContent: text });
}

/**
 * Returns why the node would refuse a form for its size. It stops reading such a form, and a browser that
 * is still sending may then see only a broken connection.
 * @param {HTMLFormElement} form
 * @param {FormData} body
 */
export function excess(form, body) {
  const limit = Number(form.dataset.maxBytes ?? Infinity);
  if (new Blob([...body.values()]).size <= limit) {
    return null;
  }
  return refusal(`Nothing was sent, because the form exceeds the limit of ${limit / 2 ** 20} MiB. Shorten the value, or store it with kvctl put.`);
}
