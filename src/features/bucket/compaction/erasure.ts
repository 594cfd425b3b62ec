// Completes an erasure in a versioned bucket, by deleting the old versions of the packs and runs that may hold an
// erased value. Without an erasure, old versions belong to the operator and are not even listed.
//
// Invariant: a version is deleted only if a base has replaced its object. If something else has deleted an object
// that a startup needs, the old version may be the only copy.
import { assert } from '../../../wire/assert.ts';
import { EndedError } from '../errors.ts';
import { type Base, type BaseLog, descriptorOf } from '../format/contents.ts';
import { numberOf, PACKS, packKey, RUNS } from '../format/objects.ts';
import { forEachAtOnce, type Requests } from '../requests.ts';
import { type OldVersion, StoreError } from '../store.ts';
import { needsErasure } from './base-plan.ts';

const DELETES_AT_ONCE = 8;
const SOFT_DELETE = 'soft delete keeps the deleted objects until its retention period ends';

/** Returns the number of the last base that dropped records of a log that needs erasure, or 0 if none did. */
export function trimmedAtOf(base: Base | null): number {
  if (base === null) return 0;
  return base.trimmedAt ?? (trimsOf(base.logs) === '' ? 0 : base.number);
}

/** Returns `trimmedAt` for a new base with this number and these logs. */
export function nextTrimmedAt(before: Base | null, number: number, logs: readonly BaseLog[]): number {
  return trimsOf(logs) === trimsOf(before?.logs ?? []) ? trimmedAtOf(before) : number;
}

/** Describes where the trimmed logs that need erasure begin. */
function trimsOf(logs: readonly BaseLog[]): string {
  const trims = logs.flatMap(({ descriptor, start }) => {
    const log = descriptorOf(descriptor);
    return needsErasure(log) && start.nextOffset > 0 ? `${log.uid} ${start.nextOffset}` : [];
  });
  return trims.sort().join();
}

/** What the compactor knows when the eraser begins a round. */
export interface ErasureWork {
  /** A base on which every later owner builds. */
  readonly base: Base;
  /** The objects that this base has replaced have all been deleted. 0 if that is unknown. */
  readonly sweptNumber: number;
}

interface EraserParts {
  readonly requests: Requests;
  readonly retryMs: number;
  /** Returns null while no erasure is needed, or while the bucket needs a repair. */
  readonly work: () => ErasureWork | null;
  readonly onResult: (keepsErasedValues: boolean) => void;
}

/** The result of one listing. */
interface Found {
  deleted: number;
  isKept: boolean;
  /** The number of the last pack that soft delete keeps. */
  lastKeptPack: number;
}

/** Runs beside the compactor's jobs, because a listing of versions can take minutes. */
export class VersionEraser {
  readonly #parts: EraserParts;
  /** The last round that left no version has covered the sweeps up to this base. */
  #doneNumber = -1;
  /** Listings of packs begin after this number. */
  #packCursor = 0;
  /** Also true during the pause before a retry. */
  #isRunning = false;
  #isOverdue = false;
  #cancelRetry: () => void = () => {};

  constructor(parts: EraserParts) {
    this.#parts = parts;
  }

  /** Begins a round if objects with erased values may have been deleted since the last one. */
  wake(): void {
    const work = this.#parts.work();
    if (work === null || this.#isRunning) return;
    const trimmedAt = trimmedAtOf(work.base);
    const number = Math.min(trimmedAt, work.sweptNumber);
    if (trimmedAt === 0 || number <= this.#doneNumber) return;
    this.#isRunning = true;
    this.#round(work.base, number).catch((error: unknown) => {
      if (!(error instanceof EndedError)) throw error;
    });
  }

  end(): void {
    this.#cancelRetry();
  }

  async #round(base: Base, number: number): Promise<void> {
    const { requests, retryMs } = this.#parts;
    let isDone = false;
    try {
      let found = await this.#deleteVersions(base);
      // Only another listing shows whether soft delete has kept the versions.
      if (found.deleted > 0) found = await this.#deleteVersions(base);
      this.#packCursor = Math.min(number, found.lastKeptPack > 0 ? found.lastKeptPack - 1 : Infinity);
      isDone = !found.isKept;
      this.#report(isDone ? null : SOFT_DELETE);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      // An outage does not show that the bucket has any version.
      if (error.failure === 'refused') this.#report(error.message);
    }
    requests.traffic.throwIfEnded();
    if (isDone) this.#doneNumber = number;
    const resume = (): void => {
      this.#isRunning = false;
      this.wake();
    };
    if (isDone) resume();
    else this.#cancelRetry = requests.traffic.ports.setTimer(retryMs, resume);
  }

  async #deleteVersions(base: Base): Promise<Found> {
    const { requests } = this.#parts;
    const trimmedAt = trimmedAtOf(base);
    assert(trimmedAt <= base.number, 'the base has replaced the packs whose versions are deleted');
    const named = new Set(base.runs.map(({ key }) => key));
    const mayHoldErased = ({ key }: OldVersion): boolean => numberOf(key) <= trimmedAt && !named.has(key);
    const found: Found = { deleted: 0, isKept: false, lastKeptPack: 0 };
    const erase = async ({ key, id, isSoftDeleted, isDeleteMarker }: OldVersion): Promise<void> => {
      if (!isSoftDeleted) {
        await requests.deleteVersion(key, id);
        found.deleted++;
      } else if (!isDeleteMarker) {
        found.isKept = true;
        if (key.startsWith(PACKS)) found.lastKeptPack = Math.max(found.lastKeptPack, numberOf(key));
      }
    };
    for (const [prefix, after] of [
      [RUNS, undefined],
      [PACKS, packKey(this.#packCursor)],
    ] as const) {
      for await (const listed of requests.scanOldVersions(prefix, after)) {
        const versions = listed.filter(mayHoldErased);
        // Deleting a delete marker first would make the object current again.
        for (const markers of [false, true]) {
          await forEachAtOnce(
            versions.filter(({ isDeleteMarker }) => isDeleteMarker === markers),
            DELETES_AT_ONCE,
            erase,
          );
        }
        if (listed.some(({ key }) => numberOf(key) > trimmedAt)) break;
      }
    }
    return found;
  }

  #report(obstacle: string | null): void {
    const { requests, onResult } = this.#parts;
    const { logEvent } = requests.traffic.ports;
    if (obstacle !== null && !this.#isOverdue)
      logEvent('warn', 'old versions not deleted', { reason: obstacle });
    this.#isOverdue = obstacle !== null;
    onResult(this.#isOverdue);
  }
}
