// Reads the flat XML of S3, STS and Azure: elements by their names, none of which holds another of the same name.

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };
const CODE_POINT_MAX = 0x10ffff;

/** Returns the inner markup of each element with this name. An unclosed element is skipped. */
export function elementsOf(xml: string, name: string): string[] {
  const opening = new RegExp(`<${name}(?:\\s[^<>]*)?>`, 'g');
  const found: string[] = [];
  for (let tag = opening.exec(xml); tag !== null; tag = opening.exec(xml)) {
    const end = xml.indexOf(`</${name}>`, opening.lastIndex);
    if (end < 0) break;
    found.push(xml.slice(opening.lastIndex, end));
    opening.lastIndex = end;
  }
  return found;
}

/** The text of the first element of that name. */
export function textOf(xml: string, name: string): string | undefined {
  const [markup] = elementsOf(xml, name);
  return markup === undefined ? undefined : unescaped(markup);
}

/** Replaces entities and character references. */
export function unescaped(markup: string): string {
  return markup.replace(/&(?:(amp|lt|gt|quot|apos)|#(\d+|x[\da-fA-F]+));/g, resolved);
}

function resolved(whole: string, entity: string | undefined, number: string | undefined): string {
  if (entity !== undefined) return ENTITIES[entity]!;
  const codePoint = Number(`0${number}`);
  return codePoint <= CODE_POINT_MAX ? String.fromCodePoint(codePoint) : whole;
}
