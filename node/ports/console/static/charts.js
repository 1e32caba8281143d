// Shows the values of a line chart under the pointer, or at a position that the arrow keys move.

/** @type {{chart: HTMLElement, index: number} | null} */
let cursor = null;

/**
 * @param {HTMLElement} element
 * @param {string} name
 */
function list(element, name) {
  return element.dataset[name]?.split("|").filter(Boolean) ?? [];
}

/**
 * @param {HTMLElement} chart
 * @param {number | null} index null shows the latest values
 */
function draw(chart, index) {
  const xs = list(chart, "xs");
  const at = index ?? xs.length - 1;
  const shown = index !== null && at < xs.length;
  chart.querySelector(".cursor")?.setAttribute("d", shown ? `M${xs[at]} 0V200` : "");
  chart.querySelector(".at")?.replaceChildren(shown ? `at ${new Date(Number(list(chart, "times")[at]) * 1000).toLocaleTimeString("en-GB")}` : "");
  for (const series of chart.querySelectorAll("li")) {
    series.querySelector("b")?.replaceChildren(list(series, "values")[at] ?? "–");
  }
}

/** @param {typeof cursor} next */
function move(next) {
  if (cursor) {
    draw(cursor.chart, null);
  }
  cursor = next;
  restoreCursor();
}

/** Draws the cursor again after the page was updated. */
export function restoreCursor() {
  if (cursor) {
    draw(cursor.chart, cursor.index);
  }
}

/** @param {Event} event */
function plotOf(event) {
  const plot = event.target instanceof Element ? event.target.closest(".chart .plot > svg") : null;
  const chart = plot?.closest("figure");
  return plot && chart && list(chart, "xs").length > 0 ? { plot, chart } : null;
}

document.addEventListener("pointermove", (event) => {
  const found = plotOf(event);
  if (!found) {
    move(null);
    return;
  }
  const box = found.plot.getBoundingClientRect();
  const distances = list(found.chart, "xs").map((x) => Math.abs(box.left + (Number(x) * box.width) / 1000 - event.clientX));
  move({ chart: found.chart, index: distances.indexOf(Math.min(...distances)) });
});

document.addEventListener("keydown", (event) => {
  const found = plotOf(event);
  const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (found && step) {
    event.preventDefault();
    const last = list(found.chart, "xs").length - 1;
    const index = cursor?.chart === found.chart ? cursor.index + step : last;
    move({ chart: found.chart, index: Math.min(Math.max(index, 0), last) });
  }
});

document.addEventListener("focusout", () => move(null));
