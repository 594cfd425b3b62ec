// JSON that keeps the digits of large integers. Node 20 can neither write raw JSON nor show a reviver the
// source text, so such an integer passes through the built-in functions as a string with a random prefix.
import { randomUUID } from 'node:crypto';

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** Like JSON.stringify, but writes a BigInt as an integer. */
export function stringifyExactly(value: unknown): string | undefined {
  const prefix = randomUUID();
  const json = JSON.stringify(value, (_key, part) => (typeof part === 'bigint' ? prefix + part : part));
  return json?.replace(new RegExp(`"${prefix}(-?\\d+)"`, 'g'), '$1');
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
