// Parses and validates JSON. Fields that a shape does not list are ignored, so that a newer build can add fields.
import { tryOr } from './errors.ts';

export type Shape = (value: unknown) => boolean;

export const count: Shape = (value) => Number.isSafeInteger(value) && (value as number) >= 0;
export const text: Shape = (value) => typeof value === 'string';
export const id: Shape = (value) => typeof value === 'string' && /^[0-9a-f]{32}$/.test(value);

export function oneOf(...values: readonly unknown[]): Shape {
  return (value) => values.includes(value);
}

export function either(a: Shape, b: Shape): Shape {
  return (value) => a(value) || b(value);
}

export function orNull(shape: Shape): Shape {
  return (value) => value === null || shape(value);
}

export function listOf(shape: Shape): Shape {
  return (value) => Array.isArray(value) && value.every(shape);
}

export function record(fields: Readonly<Record<string, Shape>>): Shape {
  const entries = Object.entries(fields);
  return (value) =>
    typeof value === 'object' &&
    value !== null &&
    entries.every(([name, shape]) => shape((value as Record<string, unknown>)[name]));
}

/** Returns undefined if the input is not valid JSON. */
export function parseJson(input: Buffer | string): unknown {
  return tryOr(() => JSON.parse(input.toString()), undefined);
}
