// Finds the key in a JSON object. The object is read in place, so a number keeps every digit.
import { isUtf8 } from 'node:buffer';
import {
  JsonError,
  type JsonValue,
  isName,
  kindOf,
  partsOf,
  readJson,
  stringBytes,
} from '../../../text/json.ts';
import { excerpt } from '../../../text/lines.ts';
import { CliError } from '../../command.ts';

/** Bounds the memory of one object. */
const MEMBERS_MAX = 65_536;
const ONE_PER_LINE = 'each line must be one complete JSON object';

/** `name` is a field, or a path such as `customer.id`. Throws CliError that names the line. */
export function jsonKey(line: Buffer, number: number, name: string): Buffer {
  try {
    if (!isUtf8(line)) throw new RangeError('not UTF-8; save the file as UTF-8');
    const object = readJson(line);
    if (kindOf(object) !== 'object') throw new RangeError(`not an object; ${adviceFor(line)}`);
    return keyOf(fieldAt(object, name), name);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    if (!(error instanceof JsonError)) throw new CliError(`line ${number}: ${error.message}`);
    throw new CliError(
      `line ${number}: not JSON: ${error.message} (byte ${error.at + 1}); ${adviceFor(line)}`,
    );
  }
}

function adviceFor(line: Buffer): string {
  const isArray = line.toString('latin1', 0, 64).trimStart().startsWith('[');
  return `${ONE_PER_LINE}, as \`jq -c ${isArray ? "'.[]'" : '.'}\` writes them`;
}

/** A field whose name contains a dot takes precedence over a path. Returns null if there is no such field. */
function fieldAt(object: JsonValue, path: string): JsonValue | null {
  const field = member(object, path);
  const dotAt = path.indexOf('.');
  if (field !== null || dotAt < 0) return field;
  const parent = member(object, path.slice(0, dotAt));
  return parent !== null && kindOf(parent) === 'object' ? fieldAt(parent, path.slice(dotAt + 1)) : null;
}

function member(object: JsonValue, name: string): JsonValue | null {
  const parts = partsOf(object, 2 * MEMBERS_MAX);
  if (parts.length > 2 * MEMBERS_MAX)
    throw new RangeError(`an object must have at most ${MEMBERS_MAX} fields`);
  let found: JsonValue | null = null;
  for (let i = 0; i < parts.length; i += 2) {
    if (!isName(parts[i]!, name)) continue;
    if (found !== null) throw new RangeError(`the field "${excerpt(name)}" occurs more than once`);
    found = parts[i + 1]!;
  }
  return found;
}

function keyOf(field: JsonValue | null, name: string): Buffer {
  if (field === null) throw refusal(name, 'is missing');
  const kind = kindOf(field);
  if (kind === 'object' || kind === 'array') throw refusal(name, `is an ${kind}`);
  if (kind !== 'string') {
    const text = field.bytes.toString('latin1', field.start, field.end);
    if (/^[a-z]/.test(text)) throw refusal(name, `is ${text}`);
    return Buffer.from(text);
  }
  const key = stringBytes(field);
  if (key === null) throw refusal(name, 'has an unpaired surrogate');
  if (key.length === 0) throw refusal(name, 'is empty');
  return key;
}

function refusal(name: string, problem: string): RangeError {
  const rule = 'a key must be a number or a string that is not empty';
  return new RangeError(`the field "${excerpt(name)}" ${problem}; ${rule}`);
}
