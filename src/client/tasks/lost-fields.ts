// Describes what JSON removes from a step's value or an input, and guards the decoded value against its use.
// docs/reference/tasks.md has the format of the description, which the Python library shares.
import { inspect, types } from 'node:util';
import { isError } from '../groups/error-text.ts';
import { guardedObjects, type Replacer } from '../json-loss.ts';

/** A longer description uses wildcards where they are exact, so that it fits into a header. */
const DESCRIPTION_SIZE_MAX = 32 * 1024;
/** A single wildcard is tried at this many depths. Each attempt copies all paths. */
const WILDCARD_DEPTHS_MAX = 6;
/** Deeper data, and data with a cycle, takes the path with a replacer. */
const PLAIN_DEPTH_MAX = 32;
const ITERATOR = 'Symbol.iterator';
/** `await` and JSON.stringify look for the last two on every object. */
const UNGUARDED = new Set(['constructor', '__proto__', 'then', 'toJSON']);
/** The changes of a primitive value that decoding can undo. */
const PRIMITIVES: Readonly<Record<string, unknown>> = {
  undefined: undefined,
  NaN: Number.NaN,
  Infinity: Number.POSITIVE_INFINITY,
  '-Infinity': Number.NEGATIVE_INFINITY,
};

/** Keeps `instanceof Error` true. The usual way to log an error would read its lost stack. */
const ERROR_PROTOTYPE: object = Object.create(Error.prototype, {
  [inspect.custom]: {
    value(this: object) {
      return { ...this };
    },
  },
});

/** Null stands for every member of its container. */
type Path = readonly (string | number | null)[];
type WildcardRule = (path: Path, depth: number) => boolean;
type Container = Record<string, unknown>;

interface Change {
  readonly fields?: readonly string[];
  readonly error?: boolean;
  /** `bigint`, or a key of PRIMITIVES. */
  readonly was?: string;
}

export interface Loss extends Change {
  readonly paths: readonly Path[];
}

const inheritedNames = new WeakMap<object, readonly string[]>();

/** Collects the losses of one value while JSON.stringify encodes it. */
export class LossCollector {
  /** The paths of each change, by its JSON text. */
  #paths: Map<string, Path[]> | null = null;
  /** The containers from the root to the current part, and the key of each. */
  readonly #containers: object[] = [];
  readonly #keys: string[] = [];

  /** Returns a replacer that passes each part to `check` first. */
  replacer(check?: Replacer): Replacer {
    const collector = this;
    return function (this: object, key, part) {
      check?.(key, part);
      const type = typeof part;
      if (type !== 'string' && type !== 'boolean' && part !== null && !Number.isFinite(part))
        collector.#visit(this, key, part);
      return part;
    };
  }

  /** Returns a JSON array of `Loss`, or null if the value has lost nothing. `json` is the encoded value. */
  describe(json: string | undefined): string | null {
    if (this.#paths === null) return null;
    const losses = Array.from(this.#paths, ([change, paths]): Loss => ({ paths, ...JSON.parse(change) }));
    const description = JSON.stringify(losses);
    if (fitsHeader(description)) return description;
    const value: unknown = JSON.parse(json ?? 'null');
    return JSON.stringify(losses.map((loss) => ({ ...loss, paths: fewestPaths(loss, value) })));
  }

  #visit(holder: object, key: string, part: unknown): void {
    const containers = this.#containers;
    while (containers.length > 0 && containers[containers.length - 1] !== holder) {
      containers.pop();
      this.#keys.pop();
    }
    if (typeof part === 'object') {
      containers.push(part!);
      this.#keys.push(key);
      const fields = lostFieldsOf(part!);
      if (fields !== null) this.#add({ fields, ...(isError(part!) && { error: true }) });
    } else if (typeof part === 'function' || typeof part === 'symbol') {
      if (containers.length === 0) throw new TypeError(`it is a ${typeof part}`);
      if (!Array.isArray(holder) && !UNGUARDED.has(key)) this.#add({ fields: [key] });
    } else if (part !== undefined || Array.isArray(holder)) {
      this.#add({ was: typeof part === 'bigint' ? 'bigint' : String(part) }, key);
    }
  }

  /** The change concerns the innermost container, or its member `key`. */
  #add(change: Change, key?: string): void {
    const keys = key === undefined ? this.#keys : [...this.#keys, key];
    const path = keys.slice(1).map((name, i) => (Array.isArray(this.#containers[i]) ? Number(name) : name));
    const text = JSON.stringify(change);
    this.#paths ??= new Map();
    if (!this.#paths.get(text)?.push(path)) this.#paths.set(text, [path]);
  }
}

export function fitsHeader(description: string): boolean {
  return Buffer.byteLength(description) <= DESCRIPTION_SIZE_MAX;
}

/** Shortens the paths of a loss with wildcards, unless decoding would then change other parts of `value`. */
function fewestPaths(loss: Loss, value: unknown): readonly Path[] {
  const ownPaths = new Set(loss.paths.map((path) => JSON.stringify(path.map(String))));
  const isExact = (paths: readonly Path[]): boolean => {
    let matchesOther = false;
    visitAll({ value }, paths, (holder, key, path) => {
      matchesOther ||= appliesTo(loss, holder[key]) && !ownPaths.has(JSON.stringify(path));
    });
    return !matchesOther;
  };
  const candidates = wildcardRules(loss.paths)
    .map((isWildcard) => generalize(loss.paths, isWildcard))
    .filter((paths) => paths.length < loss.paths.length && fitsHeader(JSON.stringify(paths)));
  return candidates.sort((a, b) => a.length - b.length).find(isExact) ?? loss.paths;
}

/** Returns the rules to try, the narrowest first: one depth, the indexes but the last key, all indexes, all keys. */
function wildcardRules(paths: readonly Path[]): WildcardRule[] {
  const length = paths.reduce((longest, path) => Math.max(longest, path.length), 0);
  const depths = Array(Math.min(length, WILDCARD_DEPTHS_MAX)).keys();
  return [
    ...Array.from(
      depths,
      (only): WildcardRule =>
        (_, depth) =>
          depth === only,
    ),
    (path, depth) => typeof path[depth] === 'number' && depth < path.length - 1,
    (path, depth) => typeof path[depth] === 'number',
    () => true,
  ];
}

function generalize(paths: readonly Path[], isWildcard: WildcardRule): Path[] {
  const generalized = paths.map((path) => path.map((key, depth) => (isWildcard(path, depth) ? null : key)));
  return [...new Map(generalized.map((path) => [JSON.stringify(path), path])).values()];
}

/** Whether decoding changes or guards `part` if a path of the change matches it. */
function appliesTo({ was }: Change, part: unknown): boolean {
  if (was === undefined) return isDecodedContainer(part);
  return was === 'bigint' ? Number.isInteger(part) : part === null && Object.hasOwn(PRIMITIVES, was);
}

/**
 * Returns undefined unless JSON certainly keeps all of the value. Such a value needs no replacer, which makes
 * JSON.stringify much slower. The result is a copy, so that a getter cannot change a part after its check.
 */
export function plainCopyOf(value: unknown, depthLeft = PLAIN_DEPTH_MAX): unknown {
  if (typeof value === 'number') return Number.isFinite(value) ? value : undefined;
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return value;
  if (typeof value !== 'object' || depthLeft === 0 || 'toJSON' in value) return undefined;
  const keys = Object.keys(value);
  if (!isPlainContainer(value, keys.length)) return undefined;
  if (Array.isArray(value)) {
    // This also visits holes, which a named field could hide from the count of the keys.
    const items: unknown[] = [...value];
    for (let i = 0; i < items.length; i++) {
      items[i] = plainCopyOf(items[i], depthLeft - 1);
      if (items[i] === undefined) return undefined;
    }
    return items;
  }
  const copy: Container = { ...value };
  for (const key of keys) {
    const part = copy[key];
    const partCopy = plainCopyOf(part, depthLeft - 1);
    if (partCopy === undefined) return undefined;
    if (partCopy !== part) copy[key] = partCopy;
  }
  return copy;
}

/** Whether an object or array with this many enumerable fields has no others that matter. */
function isPlainContainer(part: object, fieldCount: number): boolean {
  const prototype = Object.getPrototypeOf(part) as object | null;
  const isArray = Array.isArray(part);
  if (prototype !== null && prototype !== (isArray ? Array.prototype : Object.prototype)) return false;
  // An array has the own name `length`. Listing its other names would double the cost of a large one.
  return (
    fieldCount === (isArray ? part : Object.getOwnPropertyNames(part)).length && !guardedObjects.has(part)
  );
}

/** Returns the names that the object has and its JSON lacks, or null. It calls no getter. */
function lostFieldsOf(part: object): string[] | null {
  const keys = Object.keys(part);
  if (isPlainContainer(part, keys.length) || types.isBoxedPrimitive(part)) return null;
  const prototype = Object.getPrototypeOf(part) as object | null;
  const isArray = Array.isArray(part);
  const names = new Set([...Object.getOwnPropertyNames(part), ...namesOf(prototype)]);
  for (const key of keys) if (!isArray || /^\d+$/.test(key)) names.delete(key);
  if (!isArray && Symbol.iterator in part) names.add(ITERATOR);
  const fields = [...names].filter((name) => !UNGUARDED.has(name) && !(isArray && name in []));
  return fields.length === 0 ? null : fields;
}

/** The last prototype of a chain is Object.prototype, possibly of another realm. */
function namesOf(prototype: object | null): readonly string[] {
  const base = prototype && (Object.getPrototypeOf(prototype) as object | null);
  if (prototype === null || base === null) return [];
  if (!inheritedNames.has(prototype))
    inheritedNames.set(prototype, [...Object.getOwnPropertyNames(prototype), ...namesOf(base)]);
  return inheritedNames.get(prototype)!;
}

/** Parses a description from a header, which any producer can write. @throws if it is malformed. */
export function parseLosses(description: string): Loss[] {
  const losses = JSON.parse(description) as Loss[];
  const isValid = ({ paths, fields = [] }: Loss): boolean =>
    paths.every(Array.isArray) && fields.every((field) => typeof field === 'string');
  if (!losses.every(isValid)) throw new TypeError('a loss is malformed');
  return losses;
}

/** Restores the primitive values that JSON has changed. Returns the value, which may be one of them. */
export function restorePrimitives(value: unknown, losses: readonly Loss[]): unknown {
  const root = { value };
  for (const { paths, was } of losses) {
    if (was === undefined) continue;
    visitAll(root, paths, (holder, key) => {
      if (!appliesTo({ was }, holder[key])) return;
      holder[key] = was === 'bigint' ? BigInt(String(holder[key])) : PRIMITIVES[was];
    });
  }
  return root.value;
}

/**
 * Makes each read of a lost field throw the error that `onUse` returns. The guards are not enumerable, so the value
 * can still be logged, copied and encoded. An object or field that a schema has converted back gets no guard.
 */
export function guardFields(value: unknown, losses: readonly Loss[], onUse: (field: string) => Error): void {
  for (const { paths, fields, error } of losses) {
    if (fields === undefined) continue;
    visitAll({ value }, paths, (holder, key, path) => {
      const part = holder[key];
      if (!isDecodedContainer(part)) return;
      guardedObjects.add(part);
      for (const field of fields) guard(part, field, () => onUse([...path, field].join('.')));
      if (error) Reflect.setPrototypeOf(part, ERROR_PROTOTYPE);
    });
  }
}

function isDecodedContainer(part: unknown): part is object {
  if (typeof part !== 'object' || part === null) return false;
  const prototype = Object.getPrototypeOf(part) as object | null;
  const isPlain = prototype === null || Object.getPrototypeOf(prototype) === null;
  return isPlain || Array.isArray(part) || guardedObjects.has(part);
}

function guard(part: object, field: string, onUse: () => Error): void {
  const name = field === ITERATOR ? Symbol.iterator : field;
  if (Object.getOwnPropertyDescriptor(part, name)?.value !== undefined) return;
  Reflect.defineProperty(part, name, {
    configurable: true,
    enumerable: false,
    get() {
      throw onUse();
    },
    set(this: object, value: unknown) {
      Object.defineProperty(this, name, { value, configurable: true, enumerable: true, writable: true });
    },
  });
}

/** Calls `visit` for each existing member of `root.value` at one of the paths. */
function visitAll(
  root: { value: unknown },
  paths: readonly Path[],
  visit: (holder: Container, key: string, path: readonly string[]) => void,
): void {
  const descend = (holder: Container, key: string, path: Path, passed: readonly string[]): void => {
    if (passed.length === path.length) return void visit(holder, key, passed);
    const part = holder[key];
    if (typeof part !== 'object' || part === null) return;
    const next = path[passed.length];
    for (const name of next === null ? Object.keys(part) : [String(next)]) {
      if (Object.prototype.propertyIsEnumerable.call(part, name))
        descend(part as Container, name, path, [...passed, name]);
    }
  };
  for (const path of paths) descend(root, 'value', path, []);
}
