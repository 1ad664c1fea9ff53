// SPDX-License-Identifier: Apache-2.0
// Formats values and builds elements. Strings always become text nodes; nothing is parsed as HTML.

export function element(tag, className, ...children) {
  const node = document.createElement(tag);
  node.className = className;
  node.append(...children);
  return node;
}

// Makes `node` equal to `fresh` in place, so that the reader keeps the focus, the selection and the scroll position.
export function update(node, fresh) {
  if (node.nodeName !== fresh.nodeName) return node.replaceWith(fresh);
  if (node.isEqualNode(fresh)) return;
  if (node.nodeType === Node.TEXT_NODE) {
    node.data = fresh.data;
    return;
  }
  for (const name of node.getAttributeNames()) if (!fresh.hasAttribute(name)) node.removeAttribute(name);
  for (const {name, value} of fresh.attributes) {
    if (name === "style") node.style.cssText = value; // the page's policy forbids setting the attribute
    else node.setAttribute(name, value);
  }
  const [old, children] = [[...node.childNodes], [...fresh.childNodes]];
  old.slice(children.length).forEach((child) => child.remove());
  children.forEach((child, i) => old[i] ? update(old[i], child) : node.append(child));
}

export function colored(color) {
  const node = element("i", "");
  node.style.background = color;
  return node;
}

export const legendEntry = (color, text) => element("span", "", colored(color), text);

function scaled(value, units) {
  const [size, name] = units.findLast(([size]) => value >= size) ?? units[0];
  const number = value / size;
  return `${Number(number.toFixed(number < 100 ? 1 : 0))} ${name}`;
}

const BYTES = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"].map((name, i) => [1024 ** i, name]);
const SECONDS = [[1e-6, "µs"], [1e-3, "ms"], [1, "s"], [60, "min"], [3600, "h"], [86400, "d"]];

export const count = (number, noun) => `${number} ${noun}${number === 1 ? "" : "s"}`;
export const bytes = (value) => scaled(value, BYTES);
export const duration = (seconds) => seconds > 0 ? scaled(seconds, SECONDS) : "0 s";

// YYYY-MM-DD HH:MM:SS in the browser's time zone.
export const timestamp = (seconds) => new Date(seconds * 1000).toLocaleString("sv-SE");

export function relative(time, now) {
  const distance = duration(Math.round(Math.abs(time - now)));
  return time > now ? `in ${distance}` : `${distance} ago`;
}
