// Implements `bucket drain`: adopts every instance of a pool that nobody holds, one at a time. A killed instance looks
// like a running one until its marker is stale, so the drain waits for the next marker of each held instance.
//
// Invariant: each instance of the first listing gets a result, unless it has disappeared or has shown that it runs.
import { FENCE_SIZE, PACKS } from '../bucket/format/objects.ts';
import { type ObjectStore, StoreError } from '../bucket/store.ts';
import { Adoption, type AdoptionResult } from './adoption.ts';
import { type InstanceView, isRelease, listInstances, STALE_MS, storeOf } from './markers.ts';
import type { PoolPorts } from './ports.ts';

const LOOK_MS = 2_000;
const ATTEMPTS_MAX = 5;

export interface DrainOptions {
  readonly signal: AbortSignal;
  /** An instance that delivers nothing for this long is released. */
  readonly timeoutMs: number;
  readonly retriesDead: boolean;
  /** The instances whose dead letters, and records without a forward, are discarded. */
  readonly discard: readonly string[];
}

/** A held marker, and the monotonic time at which the drain first saw it. */
interface Sighting {
  readonly view: InstanceView;
  readonly atMs: number;
}

export function isAbandoned({ state }: InstanceView): boolean {
  return state !== 'held';
}

/**
 * Yields a result for each of `instances` that has stopped. The outcome `taken` means that another process is still
 * delivering its backlog. Rejects with StoreError.
 */
export async function* drainInstances(
  ports: PoolPorts,
  instances: readonly InstanceView[],
  { signal, timeoutMs, retriesDead, discard }: DrainOptions,
): AsyncGenerator<AdoptionResult> {
  const hasTimedOut = (stalledMs: number): boolean => stalledMs >= timeoutMs;
  const undecided = new Set(instances.map(({ instance }) => instance));
  const sightings = new Map<string, Sighting>();
  for (let views = instances; ;) {
    const listedMs = ports.clockMs();
    for (const view of views.filter(({ instance }) => undecided.has(instance))) {
      if (signal.aborted) return;
      const { instance } = view;
      const seen = sightings.get(instance);
      // The local clock decides if the store does not tell its time.
      const isSilent = seen?.view.number === view.number && listedMs - seen.atMs >= STALE_MS;
      if (isAbandoned(view) || isSilent) {
        sightings.delete(instance);
        const discards = discard.includes(instance);
        const result = await new Adoption(ports, view, { signal, hasTimedOut, retriesDead, discards }).run();
        if (result.outcome === 'taken') continue;
        undecided.delete(instance);
        yield result;
      } else if (seen !== undefined && isRenewal(seen.view, view)) {
        undecided.delete(instance);
        const isTaken = await retrying(ports, signal, () => wasAdopted(storeOf(ports.store, instance)));
        if (isTaken) yield { instance, outcome: 'taken', reason: '' };
      } else if (seen?.view.number !== view.number) sightings.set(instance, { view, atMs: listedMs });
    }
    if (!views.some(({ instance }) => undecided.has(instance))) return;
    await ports.sleep(LOOK_MS, signal);
    if (signal.aborted) return;
    views = await retrying(ports, signal, () => listInstances(ports.store));
  }
}

/** The first marker of an adopter does not count, because the adopter may not have written its fence yet. */
function isRenewal(before: InstanceView, now: InstanceView): boolean {
  return (
    now.number > before.number && now.modifiedMs - before.modifiedMs < STALE_MS && !now.keys.some(isRelease)
  );
}

/** An instance writes one fence, and each adopter adds another. */
async function wasAdopted(instance: ObjectStore): Promise<boolean> {
  return (await instance.list(PACKS)).filter(({ size }) => size === FENCE_SIZE).length > 1;
}

async function retrying<T>(ports: PoolPorts, signal: AbortSignal, request: () => Promise<T>): Promise<T> {
  for (let attempts = 1; ; attempts++) {
    try {
      return await request();
    } catch (error) {
      if (!(error instanceof StoreError) || attempts === ATTEMPTS_MAX) throw error;
      await ports.sleep(LOOK_MS, signal);
    }
  }
}
