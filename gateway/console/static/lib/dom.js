// Draws the page. A view describes elements with h(), and redraw() changes the document only where it differs from the
// description. So a refresh keeps the focus, the selection, the scroll position and what the user has typed.
//
// Strings become text nodes. Nothing in the console parses HTML.

const SVG = 'http://www.w3.org/2000/svg';

/**
 * Describes an element, such as h('a.button.primary', {href}, 'Open'). The attributes are optional. These are special:
 *   key       identifies an element among its siblings, when they come, go or move
 *   onclick   and other events; the page is redrawn after each
 *   style     an object of CSS properties
 *   value     sets the content of a field when the description changes it
 *   created   a function that gets the element once it is in the document
 * Children are descriptions, strings, numbers or arrays of them. null, undefined, false and '' leave an empty place.
 */
export function h(selector, ...rest) {
  const [tag, ...classes] = selector.split('.');
  const first = rest[0];
  const attributes = first?.constructor === Object ? {...rest.shift()} : {};
  attributes.class = [...classes, attributes.class].filter(Boolean).join(' ') || null;
  return new Description(tag, attributes, rest);
}

class Description {
  constructor(tag, attributes, children) {
    Object.assign(this, {tag, attributes, children});
  }
}

let draw = () => {};
let drawing = false;

/** Shows view() in the element root, now and after each redraw(). */
export function mount(root, view) {
  draw = () => {
    const created = [];
    drawing = true;
    try {
      updateChildren(root, [view()], created);
    } finally {
      drawing = false;
    }
    created.forEach(call => call());
  };
  draw();
}

/** Brings the document up to date. Call it after a change of state outside an event handler. */
export function redraw() {
  if (drawing) queueMicrotask(redraw); // removing a focused element fires an event in the middle of drawing
  else draw();
}

const shown = new WeakMap(); // for each node: {identity, attributes}

// Returns the children without arrays and empty places. A child without a key is identified by its place in the arrays.
function identified(children, path = '') {
  return children.flatMap((child, i) => {
    if (Array.isArray(child)) return identified(child, `${path}${i}.`);
    if (child == null || child === false || child === '') return [];
    const key = child.attributes?.key;
    return [[`${child.tag} ${key == null ? `at ${path}${i}` : `key ${key}`}`, child]];
  });
}

function updateChildren(parent, children, created) {
  const unused = new Set(parent.childNodes);
  const old = new Map([...unused].map(node => [shown.get(node)?.identity, node]));
  const wanted = identified(children).map(([identity, child]) => {
    if (unused.delete(old.get(identity))) return [old.get(identity), child];
    const node = create(parent, child);
    shown.set(node, {identity, attributes: {}});
    if (child.attributes?.created) created.push(() => child.attributes.created(node));
    return [node, child];
  });
  unused.forEach(node => node.remove());
  arrange(parent, wanted.map(([node]) => node));
  for (const [node, child] of wanted) {
    if (child instanceof Description) {
      updateChildren(node, child.children, created);
      updateAttributes(node, child.attributes); // after the children: a select needs its options first
    } else {
      const text = visible(String(child));
      if (node.data !== text) node.data = text;
    }
  }
}

function create(parent, child) {
  if (!(child instanceof Description)) return document.createTextNode('');
  const svg = child.tag === 'svg' || parent.namespaceURI === SVG;
  return svg ? document.createElementNS(SVG, child.tag) : document.createElement(child.tag);
}

// A node loses the focus and the selection when it moves. So the other nodes move around such a node.
function arrange(parent, nodes) {
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node !== next && (node.contains(document.activeElement) || node.contains(getSelection().anchorNode))) {
      while (node.previousSibling && next !== node) {
        next = next.nextSibling;
        next.previousSibling.remove();
      }
    }
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

function updateAttributes(element, attributes) {
  const state = shown.get(element);
  const before = state.attributes;
  state.attributes = attributes;
  for (const name of Object.keys({...before, ...attributes})) {
    const value = attributes[name];
    if (name === 'key' || name === 'created' || value === before[name]) continue;
    if (name.startsWith('on')) {
      if (value) element.addEventListener(name.slice(2), handle);
    } else if (name === 'style') {
      for (const property of Object.keys({...before.style, ...value})) element.style.setProperty(property, value?.[property] ?? '');
    } else if (name === 'value' && element.matches('input, textarea, select')) {
      if (element.value !== String(value ?? '')) element.value = value ?? '';
    } else if (value == null || value === false) {
      element.removeAttribute(name);
    } else {
      element.setAttribute(name, value === true ? '' : value);
    }
  }
}

function handle(event) {
  const result = shown.get(event.currentTarget).attributes['on' + event.type]?.(event);
  redraw();
  if (result instanceof Promise) result.finally(redraw);
}

// Control characters are invisible, and those that change the direction of writing can disguise a name.
const INVISIBLE = /[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g;

function visible(text) {
  return text.replace(INVISIBLE, character => {
    const code = character.charCodeAt(0).toString(16);
    return code.length > 2 ? `\\u${code}` : `\\x${code.padStart(2, '0')}`;
  });
}
