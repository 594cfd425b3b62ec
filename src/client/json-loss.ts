// Finds the parts of a value whose content JSON.stringify drops without an error.
import { types } from 'node:util';

export type Replacer = (key: string, part: unknown) => unknown;

/** The decoded objects that have already lost fields in a step or an input. */
export const guardedObjects = new WeakSet<object>();

/**
 * Returns a replacer that throws a TypeError for such a part. If `onEmptied` is given, an object other than a Map,
 * Set or Promise is accepted, and `onEmptied` gets its kind, for example "a Response".
 */
export function lossChecker(onEmptied: (kind: string) => void = refuseEmptied): Replacer {
  return (key, part) => {
    const type = typeof part;
    if (type === 'number' && !Number.isFinite(part)) throw new TypeError(`it contains ${part}`);
    if (key === '' && (type === 'function' || type === 'symbol')) throw new TypeError(`it is a ${type}`);
    if (typeof part !== 'object' || part === null || Array.isArray(part)) return part;
    if (types.isMap(part) || types.isSet(part) || types.isPromise(part))
      throw new TypeError(`it contains a ${part[Symbol.toStringTag]}`);
    if (isEmptied(part)) onEmptied(kindOf(part));
    return part;
  };
}

/** Describes the first lost part, if any. `json` is the encoded value, in which such a part is `{}` or `null`. */
export function findLoss(value: unknown, json: string): string | null {
  if (!json.includes('{}') && !json.includes('null')) return null;
  const check = lossChecker();
  try {
    JSON.stringify(value, (key, part) => (typeof part === 'bigint' ? 0 : check(key, part)));
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

function refuseEmptied(kind: string): never {
  throw new TypeError(`it contains ${kind}, whose content JSON omits`);
}

/** An object without fields has content if it is built in or iterable, or if its class has getters or private fields. */
function isEmptied(part: object): boolean {
  const prototype = Object.getPrototypeOf(part) as object | null;
  if (guardedObjects.has(part)) return Object.keys(part).length === 0;
  if (prototype === Object.prototype || prototype === null || Object.keys(part).length > 0) return false;
  if (types.isBoxedPrimitive(part) || types.isTypedArray(part)) return false;
  const isBuiltIn = Object.prototype.toString.call(part) !== '[object Object]';
  return isBuiltIn || Symbol.iterator in part || Symbol.asyncIterator in part || hidesState(prototype);
}

function hidesState(prototype: object): boolean {
  const base = Object.getPrototypeOf(prototype) as object | null;
  // This is Object.prototype, possibly of another realm.
  if (base === null) return false;
  const hasGetter = Object.values(Object.getOwnPropertyDescriptors(prototype)).some(({ get }) => get);
  return hasGetter || String(prototype.constructor).includes('this.#') || hidesState(base);
}

function kindOf(part: object): string {
  const name = part.constructor?.name || 'object';
  return `${/^[aeio]/i.test(name) ? 'an' : 'a'} ${name}`;
}
