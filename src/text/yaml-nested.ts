// Parses the YAML of a nested setting: mappings and lists, either indented or in braces and brackets. Scalars
// are parsed by yaml.ts, which passes its reader in as `scalar`.
import type { Line } from './lines.ts';
import { Mapping, type MappingEntry, NESTING_MAX } from './mapping.ts';

/** Reads a scalar that may be folded over several lines. Throws RangeError that names the line. */
type ScalarReader = (line: number, head: string, rest: readonly Line[]) => unknown;

const KEY = /^(?:"([^"]+)"|'([^']+)'|([\w.-]+(?:\/[\w.-]+)?))\s*:(?:\s+|$)/;
const ITEM = /^-(?:\s+|$)/;
const COMMENT = /(^|\s)#.*$/;
const FLOW_TOKENS_MAX = 50_000;
/**
 * Matches a quoted string, a punctuation mark, or plain text up to the next mark. A colon after plain text is
 * a mark only before a space, an opening bracket or the end of the line.
 */
const FLOW_TOKEN = /\s*("(?:[^"\\]|\\.)*"|'(?:[^']|'')*'|[{}[\],:]|(?:[^{}[\],:]|:(?![\s{[]|$))+)/y;

const indentOf = ({ text }: Line): number => text.length - text.trimStart().length;
const fault = (line: number, message: string): RangeError => new RangeError(`line ${line}: ${message}`);

/**
 * Parses a key's value. `head` is the rest of the key's line, and `body` holds the following lines with their
 * indentation. Throws RangeError.
 */
export function nestedValue(
  line: number,
  head: string,
  body: readonly Line[],
  scalar: ScalarReader,
  depth = 0,
): unknown {
  if (depth > NESTING_MAX) throw fault(line, 'the settings nest too deeply');
  const hasHead = head.replace(COMMENT, '').trim() !== '';
  const first = hasHead ? head : (body[0]?.text.trim() ?? '');
  if (first === '') return null;
  if (/^[{[]/.test(first)) return new FlowReader([{ number: line, text: head }, ...body], scalar).whole();
  if (!hasHead && ITEM.test(first)) return groupsOf(body, true).map((group) => itemOf(group, scalar, depth));
  if (!hasHead && KEY.test(first)) {
    return new Mapping(groupsOf(body, false).map((group) => entryOf(group, scalar, depth)));
  }
  const rest = body.map(({ number, text }) => ({ number, text: text.trim() }));
  const stray = rest.find(({ text }) => KEY.test(text));
  if (stray === undefined) return scalar(line, head, rest);
  throw fault(stray.number, 'it is indented below a key that has a value already');
}

/**
 * Splits the lines into groups. Each group is a line with the same indentation as the first, plus its
 * continuation lines.
 */
function groupsOf(lines: readonly Line[], isList: boolean): Line[][] {
  const indent = indentOf(lines[0]!);
  const groups: Line[][] = [];
  for (const line of lines) {
    if (indentOf(line) < indent)
      throw fault(line.number, 'its indentation fits none of the lines above; indent with spaces');
    const content = line.text.trim();
    const continues = indentOf(line) > indent || /^[\]}]/.test(content) || (!isList && ITEM.test(content));
    if (continues) groups.at(-1)!.push(line);
    else groups.push([line]);
  }
  return groups;
}

function entryOf([first, ...rest]: Line[], scalar: ScalarReader, depth: number): MappingEntry {
  const { number, text } = first!;
  const key = KEY.exec(text.trim());
  if (key === null) throw fault(number, 'expected a key and its value, such as "timeout: 30s"');
  const value = nestedValue(number, text.trim().slice(key[0].length), rest, scalar, depth + 1);
  return { line: number, key: key[1] ?? key[2] ?? key[3]!, value };
}

function itemOf([first, ...rest]: Line[], scalar: ScalarReader, depth: number): unknown {
  const { number, text } = first!;
  if (!ITEM.test(text.trim())) throw fault(number, 'expected an item of the list, which begins with "- "');
  const content = { number, text: text.replace('-', ' ') };
  const isEmpty = content.text.replace(COMMENT, '').trim() === '';
  return nestedValue(number, '', isEmpty ? rest : [content, ...rest], scalar, depth + 1);
}

class FlowReader {
  readonly #tokens: Line[] = [];
  readonly #scalar: ScalarReader;
  readonly #lastLine: number;
  #next = 0;

  constructor(lines: readonly Line[], scalar: ScalarReader) {
    this.#scalar = scalar;
    this.#lastLine = lines.at(-1)!.number;
    for (const { number, text } of lines) {
      const content = text.replace(/("[^"]*"|'[^']*')|(^|\s)#.*$/g, '$1').trim();
      for (let at = 0; at < content.length; at = FLOW_TOKEN.lastIndex) {
        if (this.#tokens.length === FLOW_TOKENS_MAX) throw fault(number, 'it has too many values');
        FLOW_TOKEN.lastIndex = at;
        this.#tokens.push({ number, text: FLOW_TOKEN.exec(content)![1]!.trim() });
      }
    }
  }

  whole(): unknown {
    const value = this.#value(0);
    const extra = this.#tokens[this.#next];
    if (extra !== undefined) throw fault(extra.number, 'more follows the closing bracket');
    return value;
  }

  #value(depth: number): unknown {
    const { number, text } = this.#take();
    if (depth > NESTING_MAX) throw fault(number, 'the settings nest too deeply');
    if (text === '[') return this.#until(']', () => this.#value(depth + 1));
    if (text === '{') return new Mapping(this.#until('}', () => this.#entry(depth + 1)));
    if (/^[\]},:]$/.test(text)) throw fault(number, `expected a value before ${text}`);
    return this.#scalar(number, text, []);
  }

  #entry(depth: number): MappingEntry {
    const { number, text } = this.#take();
    if (this.#take().text !== ':')
      throw fault(number, 'expected "key: value"; quote a value that has a comma');
    return { line: number, key: String(this.#scalar(number, text, [])), value: this.#value(depth) };
  }

  #until<T>(end: string, read: () => T): T[] {
    const items: T[] = [];
    while (this.#tokens[this.#next]?.text !== end) {
      items.push(read());
      if (this.#tokens[this.#next]?.text === end) break;
      const { number, text } = this.#take();
      if (text !== ',') throw fault(number, `expected a comma or ${end}; quote a value that has brackets`);
    }
    this.#next++;
    return items;
  }

  #take(): Line {
    const token = this.#tokens[this.#next++];
    if (token === undefined) throw fault(this.#lastLine, 'a bracket is not closed');
    return token;
  }
}
