// Makes elements, and brings the page up to date without replacing what is there, so that focus and selections stay.
//
// Text becomes text nodes and nothing else. So no name of a key or a client can become markup.

const SVG_TAGS = new Set(["svg", "path"]);

/**
 * Returns an element. `name` is a tag with classes, such as `p.muted`. Of `attributes`, `style` is an object of CSS
 * properties, `on…` are handlers, and `update` is called with the element that is in the page. Children are elements,
 * texts, arrays of these, or null or false for nothing.
 */
export function h(name, attributes, ...children) {
  const [tag, ...classes] = name.split(".");
  const element = SVG_TAGS.has(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  element.classList.add(...classes.filter(Boolean));
  element.behaviour = {};
  for (const [key, value] of Object.entries(attributes ?? {})) {
    if (value == null || value === false) continue;
    if (key === "style") Object.entries(value).forEach((property) => element.style.setProperty(...property));
    else if (typeof value === "function") element.behaviour[key] = value;
    else element.setAttribute(key, value);
  }
  Object.assign(element, element.behaviour);
  element.append(...present(children));
  return element;
}

/** Makes the children of an element like these. */
export function render(parent, ...children) {
  patchChildren(parent, [...h("div", null, children).childNodes]);
  parent.querySelectorAll("canvas, select, input").forEach((element) => element.update?.(element));
}

function present(children) {
  return children.flat(Infinity).filter((child) => child != null && child !== false);
}

/** Elements stand for each other if their tags and their `data-key` are the same. */
function identity(node) {
  return `${node.nodeName} ${node.dataset?.key ?? ""}`;
}

function patchChildren(parent, wanted) {
  const spare = new Map();
  for (const old of parent.childNodes) spare.set(identity(old), [...(spare.get(identity(old)) ?? []), old]);
  const kept = wanted.map((node) => spare.get(identity(node))?.shift());
  // Removing comes first: an element that has to be moved loses the focus.
  [...spare.values()].flat().forEach((old) => old.remove());
  wanted.forEach((node, index) => {
    if (kept[index]) patch(kept[index], node);
    const placed = kept[index] ?? node;
    if (parent.childNodes[index] !== placed) parent.insertBefore(placed, parent.childNodes[index] ?? null);
  });
}

function patch(old, node) {
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== node.data) old.data = node.data;
    return;
  }
  for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of node.attributes) {
    if (old.getAttribute(name) === value) continue;
    // The Content-Security-Policy refuses the attribute, but not the property.
    if (name === "style") old.style.cssText = node.style.cssText;
    else old.setAttribute(name, value);
  }
  for (const key of Object.keys(old.behaviour)) old[key] = null;
  Object.assign(old, node.behaviour, { behaviour: node.behaviour });
  patchChildren(old, [...node.childNodes]);
}

/** Asks for the view to be drawn again, after a change that did not come from the node. */
export function redraw() {
  dispatchEvent(new Event("redraw"));
}
