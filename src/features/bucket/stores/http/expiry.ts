// Decides which of a bucket's lifecycle rules expires the objects in some folders. Pure.
import { printable } from '../../../../text/printable.ts';
import type { Expiry } from '../../store.ts';

export const DAY_MS = 24 * 3600 * 1000;
const NAME_SIZE_MAX = 255;

/** An enabled rule that deletes current objects like sidelog's, which have no tags and no custom metadata. */
export interface ExpiryRule {
  /** '' if the rule has no name. */
  readonly name: string;
  /** The rule applies to the keys that begin with this. */
  readonly prefix: string;
  /** Null if the rule deletes objects of any age. */
  readonly lifetimeMs: number | null;
}

/** `folders` include the store's prefix. */
export function shortestExpiry(rules: readonly ExpiryRule[], folders: readonly string[]): Expiry | null {
  const [rule] = rules
    .filter(({ prefix }) => folders.some((folder) => folder.startsWith(prefix) || prefix.startsWith(folder)))
    .sort((a, b) => (a.lifetimeMs ?? Number.MAX_VALUE) - (b.lifetimeMs ?? Number.MAX_VALUE));
  return rule === undefined ? null : { lifetimeMs: rule.lifetimeMs, description: describe(rule) };
}

function describe({ name, lifetimeMs }: ExpiryRule): string {
  const shown = printable(name.slice(0, NAME_SIZE_MAX));
  const rule = name === '' ? 'a lifecycle rule' : `the lifecycle rule "${shown}"`;
  if (lifetimeMs === null) return `${rule} deletes objects regardless of their age`;
  const days = Math.ceil(lifetimeMs / DAY_MS);
  return `${rule} deletes objects after ${days} ${days === 1 ? 'day' : 'days'}`;
}
