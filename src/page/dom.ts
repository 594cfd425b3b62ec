// Elements and tables. Text only ever becomes text nodes: no name or record is read as markup.

export type Child = Node | string;
export type Cell = Child | Child[];
/** An attribute that is undefined is left out. */
type Attributes = Record<string, string | undefined>;

const SVG = 'http://www.w3.org/2000/svg';

export const byId = (id: string): HTMLElement => document.getElementById(id)!;

export const inputOf = (id: string): HTMLInputElement => byId(id) as HTMLInputElement;

export function element(tag: string, attributes: Attributes, ...children: Child[]): Element {
  const isSvg = tag === 'svg' || tag === 'path';
  const made = isSvg ? document.createElementNS(SVG, tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== undefined) made.setAttribute(name, value);
  }
  made.append(...children);
  return made;
}

/** Gives an element these children. What is there is changed in place, so focus and selected text stay. */
export function show(id: string, ...children: Child[]): void {
  mend(byId(id), element('div', {}, ...children));
}

const keyOf = (node: Node): string | null => (node instanceof Element ? node.getAttribute('data-key') : null);

/**
 * An element with `data-key` is reused only for the same key, so the focus never passes to another job or action.
 * Other nodes are matched in order.
 */
function mend(shown: Node, wanted: Node): void {
  const olds = [...shown.childNodes];
  const keyed = new Map(olds.map((old) => [keyOf(old), old]));
  const unkeyed = olds.filter((old) => keyOf(old) === null).values();
  const children = [...wanted.childNodes].map((child) => {
    const key = keyOf(child);
    const old = key === null ? unkeyed.next().value : keyed.get(key);
    keyed.delete(key);
    return old !== undefined && update(old, child) ? old : child;
  });
  const kept = new Set(children);
  for (const old of olds) if (!kept.has(old)) old.remove();
  let next = shown.firstChild;
  for (const child of children) {
    if (child === next) next = child.nextSibling;
    else shown.insertBefore(child, next);
  }
}

/** Returns false if the old node cannot become equal to the new one. */
function update(old: Node, child: Node): boolean {
  if (old.isEqualNode(child)) return true;
  if (!(child instanceof Element && old instanceof Element && old.nodeName === child.nodeName)) return false;
  // The viewer, not the data, decides whether a <details> is expanded.
  if (old instanceof HTMLDetailsElement) child.toggleAttribute('open', old.open);
  for (const name of old.getAttributeNames()) if (!child.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of child.attributes) old.setAttribute(name, value);
  mend(old, child);
  return true;
}

/** The option that names the address through which the viewer reaches the server. */
export function toOption(): string {
  const address = location.protocol === 'https:' || location.port === '' ? location.origin : location.host;
  return `--to ${address.includes('[') ? `'${address}'` : address}`;
}

/** A suggested command. */
export const command = (text: string, rest = ''): Element => element('code', {}, `sidelog ${text} ${toOption()}${rest}`);

export const small = (...children: Child[]): Element => element('small', {}, ...children);

export const heading = (text: string): Element => element('h2', {}, text);

/** A name with a smaller line below it. */
export const stacked = (name: Child, ...below: Child[]): Child[] => [
  element('div', {}, name),
  small(...below),
];

export type Mood = 'good' | 'warn' | 'bad';

/** A text with a coloured dot. The text says it all, for those who do not see the colour. */
export const badge = (mood: Mood, text: string): Element => element('i', { class: mood }, text);

export interface Column {
  readonly head: string;
  /** `number` aligns to the right; `wide` takes the room that is left. */
  readonly kind?: 'number' | 'wide';
  /** Follows the head: the scale of the column's charts. */
  readonly scale?: string;
}

export const textColumn = (head: string): Column => ({ head });

export const numberColumn = (head: string): Column => ({ head, kind: 'number' });

export function row(
  columns: readonly Column[],
  cells: readonly Cell[],
  attributes: Attributes = {},
): Element {
  const made = cells.map((cell, i) => {
    const { head, kind } = columns[i]!;
    return element('td', { 'data-head': head, class: kind }, ...[cell].flat());
  });
  return element('tr', attributes, ...made);
}

export function table(columns: readonly Column[], rows: readonly Element[]): Element {
  const heads = columns.map(({ head, kind, scale }) => {
    return element('th', { class: kind, scope: 'col' }, scale ? `${head} (chart: ${scale})` : head);
  });
  return element('table', {}, element('tr', { class: 'heads' }, ...heads), ...rows);
}

/** Pairs of a name and a value. */
export function facts(pairs: readonly (readonly [Child, Child])[]): Element {
  const items = pairs.map(([name, value]) => [element('dt', {}, name), element('dd', {}, value)]);
  return element('dl', {}, ...items.flat());
}
