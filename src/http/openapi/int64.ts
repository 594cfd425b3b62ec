// Marks the integers that need 64 bits. Code generators give an integer without a format only 32 bits.
import type { Schema } from '../fields.ts';

const INT32_MAX = 2 ** 31 - 1;

/** Returns a copy of the document. */
export function withInt64(document: object): object {
  return JSON.parse(JSON.stringify(document), (_, value: Schema | null) =>
    value !== null && needs64Bits(value) ? { ...value, format: 'int64' } : value,
  );
}

function needs64Bits(schema: Schema): boolean {
  if (![schema.type].flat().includes('integer')) return false;
  const values = (schema.enum ?? [schema.maximum ?? Infinity]) as number[];
  return Math.max(...values) > INT32_MAX;
}
