/**
 * Makes an element equal to a newer copy. Unlike replacing it, this keeps the focus, the selection, scroll
 * positions and open details.
 * @param {Element} current
 * @param {Element} wanted
 */
export function morph(current, wanted) {
  for (const name of current.getAttributeNames()) {
    if (!wanted.hasAttribute(name) && name !== "open") {
      current.removeAttribute(name);
    }
  }
  for (const { name, value } of wanted.attributes) {
    if (current.getAttribute(name) !== value) {
      current.setAttribute(name, value);
    }
  }
  const have = [...current.childNodes];
  const want = [...wanted.childNodes];
  want.forEach((node, i) => {
    const old = have[i];
    if (!old) {
      current.append(node);
    } else if (old.nodeName !== node.nodeName) {
      old.replaceWith(node);
    } else if (old instanceof Element && node instanceof Element) {
      morph(old, node);
    } else if (old.nodeValue !== node.nodeValue) {
      old.nodeValue = node.nodeValue;
    }
  });
  have.slice(want.length).forEach((node) => node.remove());
}
