// The object layout of a pool, and the state of each instance as derived from one listing of the markers.
//
// - `instances/ID/…`: a node's packs, runs and bases.
// - `instances/ID/drained`: everything that the instance acked was delivered. Kept, like the fences.
// - `markers/ID/N`: the process that created the highest N is responsible for the instance.
// - `markers/ID/N.left`: that holder has released the instance, and any member may adopt it.
// - `markers/ID/N.parked`: that holder has released the instance, and its data needs an operator.
import { type ObjectStore, type StoredObject, subStore } from '../bucket/store.ts';

/** How often a holder creates the next marker, and a member lists them all. */
export const RENEW_MS = 60_000;
/** The marker age, by the store's clock, at which its holder is presumed dead. */
export const STALE_MS = 300_000;
export const DRAINED_KEY = 'drained';

const FORMAT = 1;
const NUMBER_DIGITS = 12;
const MARKER_KEY = /^markers\/([\w.-]*-[0-9a-f]{16})\/(\d{12})(?:\.(left|parked))?$/;
const NAME_SIZE_MAX = 64;

export type Release = 'left' | 'parked';

export interface InstanceView {
  readonly instance: string;
  readonly state: 'held' | 'stale' | Release;
  /** The number and, below, the modification time of the instance's newest marker. */
  readonly number: number;
  readonly modifiedMs: number;
  /** The keys of all the instance's markers, newest last. */
  readonly keys: readonly string[];
}

/**
 * Builds an instance id. It includes the node name for readability, and so that an adopter can stamp the
 * records that it sends with that name.
 */
export function instanceId(nodeName: string, id: string): string {
  return `${nodeName.replace(/[^\w.-]/g, '_').slice(0, NAME_SIZE_MAX)}-${id}`;
}

export function nodeNameOf(instance: string): string {
  return instance.replace(/-[\da-f]+$/, '');
}

export function storeOf(pool: ObjectStore, instance: string): ObjectStore {
  return subStore(pool, `instances/${instance}`);
}

export function markerKey(instance: string, number: number, release?: Release): string {
  const key = `markers/${instance}/${String(number).padStart(NUMBER_DIGITS, '0')}`;
  return release === undefined ? key : `${key}.${release}`;
}

export function isRelease(key: string): boolean {
  return MARKER_KEY.exec(key)?.[3] !== undefined;
}

/**
 * Encodes a marker's contents. They serve only to let a holder recognize its own marker, and to show an
 * operator the reason for a release.
 */
export function markerBytes(holder: string, reason?: string): Buffer {
  return Buffer.from(`${JSON.stringify({ format: FORMAT, holder, reason })}\n`);
}

/**
 * Lists all instances, or just the instance `only`, sorted by the time of their latest marker, oldest first.
 * Rejects with StoreError.
 */
export async function listInstances(pool: ObjectStore, only?: string): Promise<InstanceView[]> {
  const objects = await pool.list(only === undefined ? 'markers/' : `markers/${only}/`);
  return viewsOf(objects, pool.dateMs());
}

/** `objects` must be sorted by key. If the store's time is unknown, no marker counts as stale. */
function viewsOf(objects: readonly StoredObject[], nowMs: number | null): InstanceView[] {
  const views = new Map<string, InstanceView & { keys: string[] }>();
  for (const { key, modifiedMs } of objects) {
    const [, instance, number, release] = MARKER_KEY.exec(key) ?? [];
    if (instance === undefined) continue;
    const isStale = nowMs !== null && nowMs - modifiedMs >= STALE_MS;
    const state = (release as Release | undefined) ?? (isStale ? 'stale' : 'held');
    const keys = views.get(instance)?.keys ?? [];
    keys.push(key);
    views.set(instance, { instance, state, number: Number(number), modifiedMs, keys });
  }
  return [...views.values()].sort((a, b) => a.modifiedMs - b.modifiedMs);
}
