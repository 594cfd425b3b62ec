// An adopted node, which runs as a second node in the process. It has no listener, is restored from another
// instance's prefix, and runs this process's forwards on the restored logs.
import { randomBytes } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { BadObjectError, BucketError, EndedError } from '../../features/bucket/errors.ts';
import { BucketOwner } from '../../features/bucket/owner.ts';
import type { Forwards } from '../../features/forwards/forwards.ts';
import { DiskError } from '../../index/disk.ts';
import { IdentityError, openIdentity } from '../../node/identity.ts';
import { Node } from '../../node/node.ts';
import { measureRunning } from '../../features/pool/backlog.ts';
import { type AdoptedNode, AdoptionError, type Backlog } from '../../features/pool/ports.ts';
import type { LogEvent } from '../../replica/context.ts';
import { NodeDisk } from '../../segment/disk/node-disk.ts';
import { SERVER_IDENTITY } from '../../serve/permissions/policy.ts';
import { NodeService } from '../../serve/service.ts';
import { SettingError, type Settings } from '../../start/config.ts';
import { attachForwards } from '../forwarding.ts';
import { loadForwards } from '../forwards/build.ts';
import { Turn } from '../../tls/turn.ts';
import { ProtocolError } from '../../wire/errors.ts';
import { bucketPorts, type ClosableStore, INTERVAL_MS } from '../bucket.ts';
import { bucketLimitsOf, downloadsMaxOf } from '../bucket-memory.ts';
import { nodeConfig } from '../from-settings.ts';
import type { DiskProgress } from '../disk-progress.ts';
import { within } from '../within.ts';

const TICK_MS = 50;
/** The adopted node must manage with the file descriptors that the process's own node leaves free. */
const OPEN_LOGS_MAX = 16;
/**
 * How long closing waits for responses to in-flight forward requests, which would otherwise be sent again.
 */
const FINISH_MS = 400;
/** A takeover is abandoned when the store has been failing for this long. */
const UNREACHABLE_AFTER_MS = 60_000;
const NOT_KNOWN: Backlog = { unsent: 1, obstacles: [] };

export class Adopted implements AdoptedNode {
  readonly #settings: Settings;
  readonly #store: ClosableStore;
  readonly #diskProgress: DiskProgress;
  readonly #logEvent: LogEvent;
  #owner: BucketOwner | null = null;
  #node: Node | null = null;
  #forwards: Forwards | null = null;
  #ticking: NodeJS.Timeout | undefined;

  /**
   * `settings.dataDir` belongs to this node alone, and is inside a directory that the process has locked or
   * created.
   */
  constructor(settings: Settings, store: ClosableStore, diskProgress: DiskProgress, logEvent: LogEvent) {
    this.#diskProgress = diskProgress;
    this.#settings = settings;
    this.#store = store;
    this.#logEvent = logEvent;
  }

  get isFenced(): boolean {
    return this.#owner!.fencedReason !== null;
  }

  /** On failure, closes the node and rejects with AdoptionError. */
  async open(signal: AbortSignal): Promise<void> {
    const end = (): void => this.#endBucket();
    signal.addEventListener('abort', end);
    try {
      await this.#start(signal);
    } catch (error) {
      const problem = this.#owner?.status.problem;
      await this.close();
      throw adoptionErrorOf(error, problem);
    } finally {
      signal.removeEventListener('abort', end);
    }
  }

  async backlog(): Promise<Backlog> {
    return (await measureRunning(this.#node!, this.#forwards!)) ?? NOT_KNOWN;
  }

  async retryDead(): Promise<void> {
    const forwards = this.#forwards!;
    try {
      for (const { name } of forwards.configured) await forwards.retryDead(SERVER_IDENTITY, name, {});
    } catch (error) {
      throw adoptionErrorOf(error);
    }
  }

  async close(): Promise<void> {
    if (this.#forwards !== null) await within(FINISH_MS, this.#forwards.finish());
    this.#forwards?.stop();
    // The adopted node has acknowledged nothing, so nothing needs to be uploaded.
    this.#endBucket();
    await this.#node?.stop(0);
    clearInterval(this.#ticking);
    await this.#diskProgress.removeDirectory(this.#settings.dataDir);
  }

  async #start(signal: AbortSignal): Promise<void> {
    const settings = this.#settings;
    await mkdir(settings.dataDir, { mode: 0o700 });
    if (signal.aborted) throw new EndedError();
    const disk = new NodeDisk(settings.dataDir, settings.indexBackend);
    const ports = {
      ...bucketPorts(this.#store, disk, this.#logEvent),
      downloadsMax: downloadsMaxOf(settings),
    };
    const intervalMs = settings.bucketInterval ?? INTERVAL_MS.bucket;
    const owner = new BucketOwner(ports, {
      ack: 'bucket',
      intervalMs,
      limits: bucketLimitsOf(settings),
      isPooled: true,
    });
    this.#owner = owner;
    await this.#takeOver(owner);
    const identity = await openIdentity(disk, randomBytes, true, () => {});
    const config = {
      ...nodeConfig(settings, identity, 0, OPEN_LOGS_MAX),
      createDefault: false,
      ballastBytes: 0,
    };
    const configured = await loadForwards(settings);
    const { defer } = new Turn();
    const node = await Node.start(
      {
        ...ports,
        defer,
        onMemoryPause: () => {},
        offsite: owner.offsite,
        onDiskHealth: (health) => this.#diskProgress.watch(settings.dataDir, health),
      },
      config,
    );
    this.#node = node;
    owner.attach(node);
    const service = new NodeService(node, { cluster: config });
    this.#forwards = await attachForwards(node, service, configured).catch((error: unknown) => {
      // `attachForwards` has already stopped the node.
      this.#node = null;
      throw error;
    });
    this.#ticking = setInterval(() => node.tick(), TICK_MS);
    await this.#forwards.begin();
  }

  async #takeOver(owner: BucketOwner): Promise<void> {
    let answeredMs = performance.now();
    const watch = setInterval(() => {
      if (owner.status.problem === '') answeredMs = performance.now();
      if (performance.now() - answeredMs > UNREACHABLE_AFTER_MS) this.#endBucket();
    }, 1000);
    await owner.start().finally(() => clearInterval(watch));
  }

  #endBucket(): void {
    this.#owner?.end();
    this.#store.close();
  }
}

/**
 * Wraps an expected failure in AdoptionError and returns any other error unchanged. `problem` is the store's
 * most recent error.
 */
function adoptionErrorOf(error: unknown, problem = ''): unknown {
  if (error instanceof EndedError) return new AdoptionError(problem || 'the takeover was broken off', false);
  const isExpected = [BucketError, DiskError, IdentityError, ProtocolError, SettingError].some(
    (kind) => error instanceof kind,
  );
  if (!isExpected && (error as NodeJS.ErrnoException).syscall === undefined) return error;
  return new AdoptionError((error as Error).message, error instanceof BadObjectError);
}
