// A sidecar in a pool. The process sees one sidecar. Internally, each instance is a separate sidecar with a
// new prefix and a new subdirectory of the data directory. Loaded only with `--bucket-pool`.
//
// Invariant: nothing in those subdirectories is needed later, because every ack has waited for the bucket.
import { existsSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { StoreError } from './features/bucket/store.ts';
import { addedSince, extentsOf, measure } from './features/pool/backlog.ts';
import { PoolMember } from './features/pool/member.ts';
import { warnOfNode } from './features/pool/mixed-prefix.ts';
import type { Backlog, OwnNode, OwnStart } from './features/pool/ports.ts';
import { POOL_REFUSALS } from './features/pool/refusals.ts';
import type { LogEvent } from './replica/context.ts';
import { lockDirectory } from './segment/lock/lock.ts';
import { type Sidecar, startSidecar } from './sidecar.ts';
import { SettingError, type Settings } from './start/config.ts';
import { makeDataDirectory, StartError } from './start/start-checks.ts';
import type { Logger } from './text/logger.ts';
import { parseAddress } from './text/units.ts';
import { type ClosableStore, storeAt } from './wiring/bucket.ts';
import { DiskProgress } from './wiring/disk-progress.ts';
import { poolPorts } from './wiring/pool/ports.ts';
import { within, withinOrUntilStalled } from './wiring/within.ts';

/** Minimum time allowed for a shutdown step, however short the grace period is. */
const STEP_MS = 1_000;

/** Rejects as `startSidecar` does. */
export async function startPooledSidecar(settings: Settings, logger: Logger): Promise<Sidecar> {
  const { dataDir, bucketPool } = settings;
  const store = await storeAt(bucketPool!);
  makeDataDirectory(dataDir);
  checkPoolDirectory(dataDir);
  const lock = await lockDirectory(dataDir);
  const sidecar = new PooledSidecar(settings, logger, store, () => lock.release());
  try {
    await sidecar.start();
    return sidecar;
  } catch (error) {
    store.close();
    await lock.release();
    throw error;
  }
}

/** Throws SettingError if the directory belongs to an ordinary node. */
export function checkPoolDirectory(dataDir: string): void {
  if (existsSync(join(dataDir, 'node.json'))) {
    throw new SettingError(
      `--data-dir ${dataDir} holds a node, and an instance of a pool must start empty: use another directory`,
    );
  }
}

class PooledSidecar implements Sidecar {
  readonly isPooled = true;
  readonly peers = null;
  /** Being fenced does not make the process exit. Failing to start a new instance does. */
  readonly bucket = { isComplete: true, onGiveUp: (_reason: string): void => {} };
  readonly #settings: Settings;
  readonly #logger: Logger;
  readonly #store: ClosableStore;
  readonly #unlock: () => Promise<void>;
  readonly #folder: string;
  readonly #member: PoolMember;
  readonly #diskProgress = new DiskProgress();
  /** The most recently started instance. */
  #current: Sidecar | undefined;
  #isDiskStuck = false;

  constructor(settings: Settings, logger: Logger, store: ClosableStore, unlock: () => Promise<void>) {
    this.#settings = settings;
    this.#logger = logger;
    this.#store = store;
    this.#unlock = unlock;
    this.#folder = join(settings.dataDir, 'pool-instances');
    const logEvent: LogEvent = (level, event, fields) => logger.log(level, event, fields);
    const ports = {
      ...poolPorts(store, settings, this.#folder, logEvent, this.#diskProgress),
      startOwn: (start: OwnStart) => this.#startOwn(start),
      onFailure: (error: unknown) => this.#giveUp(error),
    };
    this.#member = new PoolMember(ports, settings.nodeName);
  }

  get ready(): Sidecar['ready'] {
    return this.#current!.ready;
  }

  get node(): Sidecar['node'] {
    return this.#current!.node;
  }

  get forwards(): Sidecar['forwards'] {
    return this.#current!.forwards;
  }

  get clientCount(): number {
    return this.#current!.clientCount;
  }

  get isConnected(): boolean {
    return this.#current!.isConnected;
  }

  announceShutdown(): void {
    this.#current!.announceShutdown();
  }

  reload(): Promise<void> {
    return this.#current!.reload();
  }

  async start(): Promise<void> {
    await rm(this.#folder, { recursive: true, force: true });
    await mkdir(this.#folder, { mode: 0o700 });
    await this.#member.start();
    void warnOfNode(this.#store, (level, event, fields) => this.#logger.log(level, event, fields));
  }

  async stop(): Promise<boolean> {
    const stopped = this.#member.stop();
    // Allow one grace period for stopping the node and one for cleaning up its prefix.
    const graceMs = Math.max(this.#settings.shutdownGrace, STEP_MS);
    await withinOrUntilStalled(2 * graceMs, stopped, this.#diskProgress, graceMs);
    // If closing the store interrupts any work, another instance finishes it once the marker is stale.
    this.#store.close();
    const hasStopped = await withinOrUntilStalled(2 * STEP_MS, stopped, this.#diskProgress, 2 * STEP_MS);
    if (!hasStopped || this.#isDiskStuck) return false;
    await this.#unlock();
    return true;
  }

  async #startOwn({ instance, store, announce, onFenced }: OwnStart): Promise<OwnNode> {
    const dataDir = join(this.#folder, instance);
    // A new instance reuses the port that the operating system assigned.
    const listen = this.#current === undefined ? this.#settings.listen : parseAddress(this.ready.address);
    const sidecar = await startSidecar(
      { ...this.#settings, dataDir, listen, bucket: store.url },
      this.#logger,
      {
        handlers: POOL_REFUSALS,
        diskProgress: this.#diskProgress,
        status: () => this.#member.status,
        join: ({ owner }) => {
          owner.onFenced = onFenced;
          return announce().catch((error: unknown) => {
            throw error instanceof StoreError ? new StartError(error.message) : error;
          });
        },
      },
    );
    this.#current = sidecar;
    return { stop: () => this.#stopOwn(sidecar, dataDir) };
  }

  /**
   * Stops an instance and returns its backlog, or null if that is unknown. Only a running node can measure
   * its backlog, so records appended between the measurement and the shutdown count as unsent.
   */
  async #stopOwn(sidecar: Sidecar, dataDir: string): Promise<Backlog | null> {
    const measuring = measure(sidecar.node, sidecar.forwards);
    const measured = (await within(STEP_MS, measuring)) ? await measuring : null;
    if (!(await sidecar.stop())) {
      this.#isDiskStuck = true;
      return null;
    }
    await this.#diskProgress.removeDirectory(dataDir);
    if (measured === null) return null;
    const { unsent, obstacles } = measured.backlog;
    const added = addedSince(measured.extents, extentsOf(sidecar.node));
    return Number.isNaN(added) ? null : { unsent: unsent + added, obstacles };
  }

  #giveUp(error: unknown): void {
    const reason = (error as Error).message;
    const effect = 'this process ends; what it has acked is in the bucket';
    this.#logger.log('error', 'new instance did not start', { reason, effect });
    this.bucket.isComplete = false;
    this.bucket.onGiveUp(reason);
  }
}
