// Parses the subset of YAML that a flat settings file needs: one mapping whose values are scalars or lists of
// scalars, in every style that people and YAML libraries write. Nested settings are passed to yaml-nested.ts.
// Any other YAML feature is rejected with an error that names it.
//
// Values that YAML forbids but that are unambiguous here are read as strings: `*`, `[::1]:8400`, `"C:\data"`.
import { checkCharacters, type Line, linesOf } from './lines.ts';
import type { MappingEntry } from './mapping.ts';
import { nestedValue } from './yaml-nested.ts';

type FlatValue = string | string[] | null;

/** The maximum number of items in one list, and of lines in one value. */
export const LIST_ITEMS_MAX = 10_000;

/** The line of a key, and the lines that continue its value. */
interface Block {
  readonly line: number;
  readonly key: string;
  readonly head: string;
  readonly nests: boolean;
  /** The continuation lines. They keep their indentation if `nests` is true. */
  readonly body: Line[];
}

const KEY = /^(?:"([\w-]+)"|'([\w-]+)'|([\w-]+))\s*:(?:\s+|$)/;
const ITEM = /^-(?:\s+|$)/;
const IPV6_IN_BRACKETS = /^\[[0-9a-f]*:[0-9a-f]*:[0-9a-f:.]*(%[\w.-]+)?\]/i;
const ESCAPE = /\\(x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U00(?:0[0-9a-fA-F]|10)[0-9a-fA-F]{4}|.)/gs;
const ESCAPED: Readonly<Record<string, string>> = { '"': '"', '\\': '\\', '/': '/', ' ': ' ' };

/** `nests` says which keys may have mappings below them. Throws RangeError that names the line. */
export function* yamlEntries(text: string, nests = (_key: string) => false): Generator<MappingEntry> {
  for (const block of blocksOf(text, nests)) {
    const { line, key, head, body } = block;
    yield {
      line,
      key,
      value: block.nests ? nestedValue(line, head, body, blockValue) : blockValue(line, head, body),
    };
  }
}

function* blocksOf(text: string, nests: (key: string) => boolean): Generator<Block> {
  let block: Block | null = null;
  let keyIndent = 0;
  for (const { number, text: whole } of documentLines(text)) {
    const content = whole.trim();
    const indent = whole.length - whole.trimStart().length;
    const key = KEY.exec(content);
    if (block !== null && (ITEM.test(content) || indent > keyIndent || /^[\]}](\s|$)/.test(content))) {
      if (key !== null && !block.nests)
        throw fault(number, 'it is indented more than the setting above; settings do not nest');
      if (block.body.length === LIST_ITEMS_MAX) throw tooMany(number);
      block.body.push({ number, text: block.nests ? whole : content });
      continue;
    }
    if (block !== null) yield block;
    if (key === null) {
      atLine(number, () => checkCharacters(content));
      throw fault(number, 'expected a setting and its value, such as "idle: 30s"');
    }
    const name = key[1] ?? key[2] ?? key[3]!;
    block = { line: number, key: name, head: content.slice(key[0].length), nests: nests(name), body: [] };
    keyIndent = indent;
  }
  if (block !== null) yield block;
}

/** Yields the lines that are not blank, comments or document markers. */
function* documentLines(text: string): Generator<Line> {
  let hasContent = false;
  let hasEnded = false;
  for (const line of linesOf(text)) {
    if (/^\s*(#|$)|^%YAML\s/.test(line.text)) continue;
    if (/^\s*(---|\.\.\.|--- \{\}|\{\})(\s*$|\s+#)/.test(line.text)) {
      hasEnded = hasContent;
      continue;
    }
    if (hasEnded) throw fault(line.number, 'a second YAML document begins; put all settings into one');
    hasContent = true;
    yield line;
  }
}

function blockValue(line: number, head: string, body: readonly Line[]): FlatValue {
  const start = withoutComment(head);
  const texts = body.map(({ text }) => text);
  if (start === '' && ITEM.test(texts[0] ?? '')) return body.map(listItem);
  if (/^[|>][+-]?$/.test(start)) {
    if (start.startsWith('|') && body.length > 1) throw fault(line, 'a value has one line; use > to fold it');
    return atLine(line, () => checked(texts.join(' ')));
  }
  const stray = body.find(({ text }) => ITEM.test(text));
  if (stray !== undefined)
    throw fault(stray.number, 'a list item follows a setting that has a value already');
  const lines = start === '' ? texts : [head, ...texts];
  return atLine(line, () => flowValue(lines));
}

function listItem({ number, text }: Line): string {
  if (!ITEM.test(text)) throw fault(number, 'expected an item of the list, such as "- NAME"');
  const item = atLine(number, () => flowValue([text.replace(ITEM, '')]));
  if (typeof item === 'string' && !KEY.test(item)) return item;
  throw fault(number, 'an item of a list must be one plain value');
}

/** A scalar or a list in brackets, which may be folded over several lines. */
function flowValue(lines: readonly string[]): FlatValue {
  // A backslash at the end of a line in double quotes joins it to the next without a space.
  const folded = lines.join('\n').replace(/(?<!\\)\\\n/g, '');
  const quoted = /^("(?:[^"\\]|\\.)*"|"[^"]*"|'(?:[^']|'')*')(?:\s*$|\s+#[^\n]*$)/s.exec(folded)?.[1];
  if (quoted !== undefined) return unquoted(quoted.replaceAll('\n', ' '));
  const plain = lines.map(withoutComment).join(' ');
  if (plain.startsWith('[') && !IPV6_IN_BRACKETS.test(plain)) return flowList(plain);
  if (/^(~|null|Null|NULL)$/.test(plain)) return null;
  if (/^("[^"]*|'[^']*)$/.test(plain)) throw new RangeError('a quote is not closed');
  if (plain.startsWith('{'))
    throw new RangeError('a value begins with {; if that is intended, put it in quotes');
  if (/^(!|&\S|\*\w+$)/.test(plain)) throw new RangeError('YAML tags, anchors and aliases are not supported');
  if (lines.length > 1 && /(^|\s)[\w-]+[:=]/.test(lines.at(-1)!) && !lines.at(-2)!.endsWith(',')) {
    throw new RangeError('the value continues on an indented line; if that is intended, put it in quotes');
  }
  return checked(plain);
}

function flowList(text: string): string[] {
  if (!text.endsWith(']')) throw new RangeError('a list in brackets must end with ]');
  const written = text.slice(1, -1).split(',', LIST_ITEMS_MAX + 1);
  if (written.length > LIST_ITEMS_MAX) throw new RangeError(`a list has more than ${LIST_ITEMS_MAX} items`);
  const items = written.map((item) => item.trim()).filter((item) => item !== '');
  return items.map((item) => {
    if (/^("[^"]*"|'[^']*')$/.test(item)) return unquoted(item);
    if (!/["'[\]{}]/.test(item.replace(IPV6_IN_BRACKETS, ''))) return checked(item);
    throw new RangeError('each item of a list must be one plain or quoted value, with commas between them');
  });
}

function unquoted(quoted: string): string {
  const inner = quoted.slice(1, -1);
  if (quoted.startsWith("'")) return checked(inner.replaceAll("''", "'"));
  // No setting contains a control character, so `\t` or `\d` can only be part of a path, as in "C:\temp".
  let isLiteral = false;
  const text = inner.replace(ESCAPE, (_whole, code: string) => {
    if (code.length > 1) return String.fromCodePoint(Number.parseInt(code.slice(1), 16));
    isLiteral ||= ESCAPED[code] === undefined;
    return ESCAPED[code] ?? '';
  });
  return checked(isLiteral ? inner : text);
}

function withoutComment(text: string): string {
  const at = text.search(/(^|\s)#/);
  return at < 0 ? text : text.slice(0, at).trimEnd();
}

function checked(text: string): string {
  checkCharacters(text);
  return text;
}

function atLine<T>(line: number, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw fault(line, (error as Error).message);
  }
}

function tooMany(line: number): RangeError {
  return fault(line, `a list has more than ${LIST_ITEMS_MAX} items`);
}

function fault(line: number, message: string): RangeError {
  return new RangeError(`line ${line}: ${message}`);
}
