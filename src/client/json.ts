// JSON that keeps the digits of large integers. Node 20 can neither write raw JSON nor show a reviver the
// source text, so such an integer passes through the built-in functions as a string with a random prefix.
import { randomUUID } from 'node:crypto';

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** Exists from Node 21 on. */
const { rawJSON } = JSON as { rawJSON?: (text: string) => unknown };

/** True during `stringifyExactly`, which must see the BigInts that `toJSON` would convert. */
let keepsBigInts = false;

/** Like JSON.stringify, but writes a BigInt as an integer. `inspect` sees every part, as a replacer would. */
export function stringifyExactly(
  value: unknown,
  inspect?: (key: string, part: unknown) => unknown,
): string | undefined {
  let prefix: string | undefined;
  const before = keepsBigInts;
  keepsBigInts = true;
  try {
    const json = JSON.stringify(value, function (this: object, key, part) {
      inspect?.call(this, key, part);
      if (typeof part !== 'bigint') return part;
      prefix ??= randomUUID();
      return prefix + part;
    });
    return prefix === undefined ? json : json.replace(new RegExp(`"${prefix}(-?\\d+)"`, 'g'), '$1');
  } finally {
    keepsBigInts = before;
  }
}

/**
 * Lets JSON.stringify accept a job's status, and each part of it, although the result contains a BigInt. The objects
 * and arrays that need it get a `toJSON` that is not enumerable.
 */
export function allowStringify<Status extends object | null>(status: Status): Status {
  const containers = isContainer(status) ? [status as object] : [];
  for (const container of containers) {
    const parts: unknown[] = Object.values(container);
    for (const part of parts) if (isContainer(part)) containers.push(part);
    if (!parts.some((part) => typeof part === 'bigint')) continue;
    // A result may have its own field `toJSON`. The method of the status then converts that object.
    for (const owner of [container, status as object]) {
      if (Object.hasOwn(owner, 'toJSON')) continue;
      Object.defineProperty(owner, 'toJSON', { value: toJSON, writable: true, configurable: true });
    }
  }
  return status;
}

function toJSON(this: object): unknown {
  return keepsBigInts ? this : withoutBigInts(this);
}

/** Node 20 cannot write the exact integer, so it writes a string of the digits instead of a rounded number. */
function withoutBigInts(value: unknown): unknown {
  if (typeof value === 'bigint') return rawJSON?.(String(value)) ?? String(value);
  if (!isContainer(value)) return value;
  if (Array.isArray(value)) return value.map(withoutBigInts);
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, withoutBigInts(part)]));
}

function isContainer(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false;
  return Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype;
}

/**
 * Returns `parsed`, the result of JSON.parse(json), with a BigInt for each integer whose digits have changed.
 * A number that JavaScript wrote therefore remains a number.
 */
export function withExactIntegers(parsed: unknown, json: string): unknown {
  if (!/\d{16}/.test(json)) return parsed;
  const prefix = randomUUID();
  const marked = json.replace(STRING_OR_NUMBER, (token) =>
    /^-?\d{16,}$/.test(token) && String(Number(token)) !== token ? `"${prefix}${token}"` : token,
  );
  if (marked.length === json.length) return parsed;
  const root = { value: JSON.parse(marked) as unknown };
  // A reviver would overflow the stack on deeply nested input.
  const containers: Record<string, unknown>[] = [root];
  for (const container of containers) {
    for (const [key, part] of Object.entries(container)) {
      if (typeof part === 'object' && part !== null) containers.push(part as Record<string, unknown>);
      if (typeof part === 'string' && part.startsWith(prefix))
        container[key] = BigInt(part.slice(prefix.length));
    }
  }
  return root.value;
}
