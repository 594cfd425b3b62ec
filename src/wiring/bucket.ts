// Connects a sidecar to its bucket. Provides the real store, clock and timers, and handles fencing by a
// successor and shutdown. Loaded only with `--bucket`.
import { randomBytes } from 'node:crypto';
import { BadObjectError, BucketError } from '../features/bucket/errors.ts';
import { BucketOwner } from '../features/bucket/owner.ts';
import type { AckKind, BucketPorts, StorePorts } from '../features/bucket/ports.ts';
import type { ObjectStore } from '../features/bucket/store.ts';
import type { Disk } from '../index/disk.ts';
import { openStore } from '../features/bucket/stores/open.ts';
import { StoreSettingError } from '../features/bucket/stores/http/settings.ts';
import type { ClosableStore } from '../features/bucket/stores/http/store.ts';
import { SettingError } from '../start/config.ts';
import { noteActivity } from '../start/garbage.ts';
import { StartError } from '../start/start-checks.ts';
import type { Logger } from '../text/logger.ts';
import type { Forward } from '../features/forwards/upstream.ts';
import { warnOfPool } from '../features/pool/mixed-prefix.ts';
import type { Status } from '../monitor/status.ts';
import { bucketLimitsOf, downloadsMaxOf } from './bucket-memory.ts';
import { preflightOf } from './bucket-preflight.ts';
import type { StandbyState } from './standby/state.ts';
import type { Service } from '../wire/session/ports.ts';
import { type ClientInterfaces, watchClients } from './standby/client-activity.ts';
import type { WaitingRoom, WaitingRoomParts } from './standby/waiting-room.ts';
import type { DiskProgress } from './disk-progress.ts';
import { type DiskActivity, within, withinOrUntilStalled } from './within.ts';

export const INTERVAL_MS: Record<AckKind, number> = { bucket: 100, disk: 1_000 };
const MONTH_MS = 30 * 24 * 3600 * 1000;
/** How long a node whose startup has failed tries to hand the bucket over to a standby. */
const ABANDON_MS = 2_000;
/** A stopping node whose disk has been idle for this long may be waiting for the bucket. */
const DISK_IDLE_MS = 250;

export type { ClosableStore };

export function storePorts(store: ObjectStore, logEvent: StorePorts['logEvent']): StorePorts {
  return {
    store,
    clock: { wallMs: Date.now, monotonicMs: () => performance.now() },
    setTimer: (ms, task) => {
      const timer = setTimeout(task, Math.ceil(ms));
      return () => clearTimeout(timer);
    },
    randomBytes,
    logEvent,
    onTransfer: noteActivity,
  };
}

export function bucketPorts(store: ObjectStore, disk: Disk, logEvent: StorePorts['logEvent']): BucketPorts {
  return {
    ...storePorts(store, logEvent),
    disk,
    yieldTurn: () => new Promise((resolve) => setImmediate(resolve)),
  };
}

/** Rejects with SettingError. */
export async function storeAt(url: string, warn?: (message: string) => void): Promise<ClosableStore> {
  try {
    return await openStore(url, process.env, { warn });
  } catch (error) {
    throw error instanceof StoreSettingError ? new SettingError(error.message) : error;
  }
}

/** What one startup of a node inherits from the previous one in the same process. */
export interface Tenure {
  readonly startsAsStandby: boolean;
  readonly lastStatus: Status | null;
  readonly state: StandbyState;
  readonly diskProgress: DiskProgress;
  /** Called before the takeover begins. */
  onCreated(bucket: SidecarBucket): void;
}

export interface BucketParts
  extends Pick<WaitingRoomParts, 'settings' | 'logger' | 'trust' | 'access' | 'probes' | 'lock'> {
  readonly disk: Disk;
  readonly forwards: readonly Forward[];
  /** State from the node's previous startup in this process. Undefined for a pool instance. */
  readonly tenure: Tenure | undefined;
}

export class SidecarBucket {
  readonly owner: BucketOwner;
  /** Undefined for a pool instance. */
  readonly standbyState: StandbyState | undefined;
  /** Resolves when the node is fenced, or should hand the prefix over to a standby. */
  readonly lost: Promise<void>;
  readonly #store: ClosableStore;
  readonly #logger: Logger;
  #room: WaitingRoom | null = null;
  #hasTakenOver = false;

  private constructor(owner: BucketOwner, store: ClosableStore, { logger, tenure }: BucketParts) {
    this.owner = owner;
    this.standbyState = tenure?.state;
    this.#store = store;
    this.#logger = logger;
    this.lost = new Promise((resolve) => {
      owner.onFenced = (reason) => {
        this.#logFenced(reason);
        resolve();
      };
      owner.onHandOver = () => {
        const reason = 'a standby is rejecting clients, and this node has had none for at least a minute';
        logger.log('info', 'handing the bucket over', { bucket: store.url, reason });
        resolve();
      };
    });
  }

  /**
   * Takes the bucket over, and answers on the node's port until `leaveWaitingRoom`. Rejects with SettingError,
   * StartError, IdentityError or DiskError, and with EndedError after `cancelTakeover`.
   */
  static async open(store: ClosableStore, parts: BucketParts): Promise<SidecarBucket> {
    const { settings, logger, disk, forwards, tenure } = parts;
    const ack = settings.bucketAck;
    const intervalMs = settings.bucketInterval ?? INTERVAL_MS[ack];
    const ports = {
      ...bucketPorts(store, disk, (level, event, fields) => logger.log(level, event, fields)),
      downloadsMax: downloadsMaxOf(settings),
    };
    const isPooled = settings.bucketPool !== null;
    const owner = new BucketOwner(ports, {
      ack,
      intervalMs,
      limits: bucketLimitsOf(settings),
      isPooled,
      startsAsStandby: tenure?.startsAsStandby === true,
      preflight: preflightOf(settings, forwards, disk),
    });
    const bucket = new SidecarBucket(owner, store, parts);
    tenure?.onCreated(bucket);
    try {
      await bucket.#openWaitingRoom(parts);
      const writesPerMonthMax = Math.round(MONTH_MS / intervalMs);
      logger.log('info', 'opening the bucket', { bucket: store.url, ack, intervalMs, writesPerMonthMax });
      await owner.start();
    } catch (error) {
      bucket.close();
      if (!(error instanceof BucketError)) throw error;
      const advice = error instanceof BadObjectError ? `: ${BadObjectError.ADVICE}` : '';
      throw new StartError(`--bucket ${store.url}: ${error.message}${advice}`, { cause: error });
    }
    bucket.#hasTakenOver = true;
    if (!isPooled) void warnOfPool(store, ports.logEvent);
    return bucket;
  }

  /** Reports client requests to the owner. Returns the service that binary connections must use. */
  watchClients(interfaces: ClientInterfaces): Service {
    return watchClients(this.owner, interfaces);
  }

  /** Closes the temporary listener that runs during the takeover, so that the node can use the port. */
  leaveWaitingRoom(): void {
    this.#room?.close();
    this.#room = null;
  }

  /**
   * Makes an unfinished `open` reject, so that a standby that is shutting down never takes the bucket over.
   */
  cancelTakeover(): void {
    if (!this.#hasTakenOver) this.close();
  }

  /** Lets a standby take over at once. Called if startup fails after this node has taken the bucket over. */
  async abandon(): Promise<void> {
    await within(
      ABANDON_MS,
      this.owner.flush().then(() => this.owner.release()),
    );
    this.close();
  }

  /** Why the bucket makes the node not ready, or null if it does not. */
  get notReady(): string | null {
    return this.owner.offsite.refusal || null;
  }

  /** After the stop: whether the bucket has all that was acked. */
  get isComplete(): boolean {
    const { offsite, unshipped, needsRepair } = this.owner;
    return !needsRepair && (offsite.holdsAcks || unshipped.length === 0);
  }

  /**
   * Stops the node and uploads the remaining records. After `ms` the upload is abandoned, which lets the node
   * stop. If closing the logs makes progress but uses up that time, the upload still gets half as much.
   */
  async stop(ms: number, stopNode: () => Promise<void>, disk: DiskActivity): Promise<void> {
    const deadlineMs = performance.now() + ms;
    const stopped = stopNode();
    const finished = stopped.then(() => this.owner.finish(deadlineMs));
    const afterStop = withinOrUntilStalled(ms, stopped, disk, DISK_IDLE_MS).then(
      (hasStopped) => hasStopped && within(ms / 2, finished),
    );
    await Promise.all([within(ms, finished), afterStop]);
    this.close();
    await finished;
    if (this.owner.fencedReason === null) this.#sayUnshipped('start sidelog again with this data directory');
    if (!this.owner.needsRepair) return;
    this.#logger.log('error', 'bucket not repaired', {
      bucket: this.#store.url,
      effect: 'the data directory has the only complete copy, and no other node can start from the bucket',
      remedy: 'keep this data directory, and run sidelog on it until it logs "bucket repaired"',
    });
  }

  close(): void {
    this.leaveWaitingRoom();
    this.owner.end();
    this.#store.close();
  }

  async #openWaitingRoom(parts: BucketParts): Promise<void> {
    const { WaitingRoom } = await import('./standby/waiting-room.ts');
    const room = new WaitingRoom({
      ...parts,
      state: this.standbyState,
      lastStatus: parts.tenure?.lastStatus ?? null,
      bucket: () => this.owner.status,
      onClient: () => this.owner.noteClient(),
    });
    await room.open();
    this.#room = room;
  }

  #logFenced(reason: string): void {
    this.#logger.log('warn', 'fenced', {
      bucket: this.#store.url,
      reason,
      effect: 'this node rejects clients, and stands by until the prefix is free',
      remedy: 'run one instance for each prefix; after a rollout this is expected',
    });
    this.#sayUnshipped(
      'copy them with "sidelog backup", or find them in set-aside/ after this node has taken over again',
    );
  }

  #sayUnshipped(remedy: string): void {
    if (this.owner.offsite.holdsAcks) return;
    for (const { log, fromOffset } of this.owner.unshipped) {
      this.#logger.log('error', 'records not shipped', {
        log,
        ...(fromOffset === null ? {} : { fromOffset }),
        effect: 'what was acked from there on may be only in the data directory',
        remedy,
      });
    }
  }
}
