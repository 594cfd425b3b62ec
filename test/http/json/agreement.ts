// Compares the JSON reader with JSON.parse on seeded inputs. About half of them are damaged.
import { deepStrictEqual, strictEqual } from 'node:assert';
import { isUtf8 } from 'node:buffer';
import * as json from '../../../src/text/json.ts';

const CHARACTERS = [
  ...'ab 0"\\/\n\t\b\f\r\0\x1f\x7f!#[]é\u07ff\u0800€\u2028\uffff😀\u{10ffff}',
  '\ud800',
  '\udfff',
];
const NUMBERS = ['0', '-0', '7', '-12', '0.5', '1e9', '1E+2', '-2.50e-3', '12345678901234567890', '1e999'];
const DAMAGE = [...'{}[],:"\\u0159+-.eEtfnxG \n\0\x0bé', '//', 'true', 'null', '\\u12'];

function generator(random) {
  const hasSpace = random.chance(0.5);
  const space = () => (hasSpace && random.chance(0.3) ? random.pick([' ', '\n', '\t', '\r\n  ']) : '');
  const list = (count, item) => Array.from({ length: count }, item);
  const unicode = (character) =>
    character.replace(/[\s\S]/g, (unit) => {
      const digits = unit.charCodeAt(0).toString(16).padStart(4, '0');
      return `\\u${random.chance(0.5) ? digits : digits.toUpperCase()}`;
    });
  const character = () => {
    const plain = random.chance(0.6) ? 'x' : random.pick(CHARACTERS);
    if (random.chance(0.1)) return plain === '/' ? '\\/' : unicode(plain);
    return JSON.stringify(plain).slice(1, -1);
  };
  const string = () => `"${list(random.next(random.chance(0.03) ? 400 : 9), character).join('')}"`;
  const value = (depth) => {
    const kind = random.next(depth > 4 ? 3 : 5);
    if (kind === 0) return string();
    if (kind < 3) return random.pick(kind === 1 ? NUMBERS : ['true', 'false', 'null']);
    const item = () => `${kind === 3 ? '' : `${space()}${string()}${space()}:`}${padded(depth + 1)}`;
    const items = list(random.next(5), item).join(',') + space();
    return kind === 3 ? `[${items}]` : `{${items}}`;
  };
  const padded = (depth) => space() + value(depth) + space();
  return padded;
}

function damaged(random, text) {
  const at = random.next(text.length + 1);
  if (random.chance(0.1)) return text.slice(0, at);
  return (
    text.slice(0, at) + (random.chance(0.7) ? random.pick(DAMAGE) : '') + text.slice(at + random.next(2))
  );
}

/** Builds the value from the reader's parts. */
function rebuilt(value) {
  const kind = json.kindOf(value);
  if (kind === 'array') return json.partsOf(value, Infinity).map(rebuilt);
  if (kind === 'object')
    return Object.fromEntries(json.membersOf(value, Infinity).map((pair) => pair.map(rebuilt)));
  const expected = json.parsed(value);
  if (kind !== 'string') return expected;
  const bytes = json.stringBytes(value);
  if (expected.isWellFormed()) strictEqual(bytes.toString('hex'), Buffer.from(expected).toString('hex'));
  else strictEqual(bytes, null);
  strictEqual(json.nameOf(value), bytes && expected);
  strictEqual(json.isName(value, expected), bytes !== null);
  return expected;
}

function attempt(read, Kind) {
  try {
    return { value: read() };
  } catch (error) {
    if (!(error instanceof Kind)) throw error;
    return null;
  }
}

/** Returns how many of the inputs were valid. */
export function compareWithJsonParse(random, count) {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  let valid = 0;
  let text = '';
  try {
    for (let i = 0; i < count; i++) {
      const whole = generator(random)(0);
      text = (random.chance(0.6) ? damaged(random, whole) : whole).toWellFormed();
      // The bytes around the input would complete a string or a number.
      const bytes = Buffer.from(`"${text}1"]}`).subarray(1, -4);
      const expected = attempt(() => JSON.parse(text), SyntaxError);
      const read = attempt(() => json.readJson(bytes), json.JsonError);
      strictEqual(read !== null, expected !== null);
      if (read === null) continue;
      valid++;
      deepStrictEqual(rebuilt(read.value), expected.value);
      const compact = json.compactText(read.value);
      strictEqual(isUtf8(compact) && `${compact}`, text.replace(/("(?:[^"\\]|\\.)*")|[ \t\r\n]/gs, '$1'));
    }
  } catch (error) {
    throw new Error(`${JSON.stringify(text)}: ${error.message}`);
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
  return valid;
}
