// Does to one log what a replica does, for the life of one process: it appends, truncates, changes the durability,
// reopens the log, moves its folder, and replaces it with a new log at the same path.
import { DiskError } from '../../../src/index/disk.ts';
import { LogFiles, LOGS, TRASH } from '../../../src/node/logs/files.ts';
import { isFault, settingsFromWish } from '../../../src/replica/settings.ts';
import { SegmentedLog } from '../../../src/segment/log.ts';
import { type LogOptions, LogState } from '../../../src/segment/log-options.ts';
import { buildBatch, stampBatch } from '../../../src/wire/batch.ts';
import { Durability } from '../../../src/wire/ops.ts';
import type { Prng } from '../../support/prng.ts';
import type { LogModel } from './model.ts';

export const GENERATION = '00000001';
/** Each inspection reads all entries. */
const ENTRIES_MAX = 150;

export interface DriverPorts {
  readonly shared: Pick<LogOptions, 'disk' | 'syncGate' | 'defer' | 'writeJournal'>;
  readonly prng: Prng;
  readonly sleep: (us: number) => Promise<void>;
  readonly say: (text: string) => void;
}

export class LogDriver {
  /** While this is set, it leaves its log alone. */
  isPaused = false;
  readonly #model: LogModel;
  readonly #ports: DriverPorts;
  #log: SegmentedLog | null = null;
  #isSynced = true;
  /** The end of the last group that was acknowledged since the log was opened, truncated or changed. */
  #lastGroupEnd = 0;
  #cutCount = 0;
  #isStopping = false;

  constructor(model: LogModel, ports: DriverPorts) {
    this.#model = model;
    this.#ports = ports;
  }

  /** Resolves after `stop`, when the log is closed. */
  async run(): Promise<void> {
    const { prng, sleep } = this.#ports;
    const thinkUs = prng.pick([3_000, 8_000, 30_000]);
    while (!this.#isStopping) {
      await sleep(1 + prng.next(thinkUs));
      await this.#step().catch(unlessDiskError);
    }
    await this.#close();
  }

  stop(): void {
    this.#isStopping = true;
  }

  tick(nowMs: number): void {
    this.#log?.tick(nowMs);
  }

  async #step(): Promise<void> {
    const { prng } = this.#ports;
    const log = this.#log;
    if (log === null) return this.#model.exists ? this.#open() : this.#create();
    if (this.isPaused) return;
    if (log.state === LogState.FAILED) return prng.chance(0.03) ? this.#closeAndMove() : undefined;
    if (!log.acceptsAppends) return;
    const choice = prng.next(200);
    if (log.lastIndex > ENTRIES_MAX) await this.#replace();
    else if (choice < 184) for (let left = prng.between(1, 3); left > 0; left--) this.#append(log);
    else if (choice < 190) this.#truncate(log);
    else if (choice < 196 || !this.#isSynced) await this.#changeDurability(log);
    else if (choice < 199) await this.#closeAndMove();
    else await this.#replace();
  }

  #append(log: SegmentedLog): void {
    const { prng } = this.#ports;
    // Equal sizes let a stale copy fit exactly where a newer entry is.
    const size = prng.chance(0.9) ? 40 : prng.between(1, 2_500);
    const batch = buildBatch([{ value: prng.bytes(size), clientTime: 0 }]);
    const stamped = Buffer.from(batch);
    stampBatch(stamped, 0, log.lastIndex + 1, 1, log.nextOffset, 0);
    log.append(batch, 0, batch.length, 1, 0);
    this.#model.entries.push(stamped);
  }

  #truncate(log: SegmentedLog): void {
    // A cut at most this deep finds its entry in memory, so it takes effect at once.
    const lastIndex = Math.max(log.cachedFromIndex, log.lastIndex - this.#ports.prng.pick([1, 4, 40]));
    if (lastIndex >= log.lastIndex) return;
    this.#say(`is truncated to ${lastIndex}`);
    const done = log.truncateSuffix(lastIndex + 1);
    this.#beginCut(log);
    done.then(() => this.#endCut(log), unlessDiskError);
  }

  #beginCut(log: SegmentedLog): void {
    this.#model.truncate(log.lastIndex);
    this.#lastGroupEnd = 0;
    this.#cutCount++;
  }

  #endCut(log: SegmentedLog): void {
    if (log === this.#log && --this.#cutCount === 0) this.#model.earlier = [];
  }

  /** A log without fsync switches to it while it moves. No group is in flight, so each report has one meaning. */
  async #changeDurability(log: SegmentedLog): Promise<void> {
    await log.whenIdle();
    this.#isSynced = !this.#isSynced;
    this.#lastGroupEnd = 0;
  }

  #options(): LogOptions {
    const { uid } = this.#model;
    const isSynced = (): boolean => this.#isSynced;
    return {
      ...this.#ports.shared,
      directory: `${LOGS}/${uid}/${GENERATION}`,
      logUid: Buffer.from(uid, 'hex'),
      segmentBytes: this.#ports.prng.pick([8_000, 100_000]),
      maxSegmentAgeMs: Number.MAX_SAFE_INTEGER,
      cacheBytes: 1 << 20,
      get durability() {
        return isSynced() ? ({ mode: 'fsync' } as const) : ({ mode: 'interval', ms: 500 } as const);
      },
    };
  }

  async #open(): Promise<void> {
    const model = this.#model;
    const { disk } = this.#ports.shared;
    if (await disk.exists(`${TRASH}/${model.uid}`)) await this.#move(TRASH, LOGS);
    const log = await SegmentedLog.open(this.#options(), () => {}, Number.MAX_SAFE_INTEGER);
    model.entries = await model.check(log, 'I7');
    model.earlier = [];
    model.acked = log.lastIndex;
    this.#use(log);
  }

  async #create(): Promise<void> {
    const model = this.#model;
    const files = new LogFiles(this.#ports.shared.disk);
    const wish = {
      replication: 0,
      intervalMs: 0,
      retainBytes: 0,
      retainMs: 0,
      segmentBytes: 0,
      compressions: 0,
    };
    const settings = settingsFromWish({ ...wish, durability: Durability.FSYNC }, 1 << 20);
    if (isFault(settings)) throw new Error(settings.message);
    await files.discard(model.uid);
    await files.create({ uid: model.uid, name: `log-${model.uid[0]}`, createdMs: 0, replicaId: 1, settings });
    const log = await SegmentedLog.create(this.#options());
    Object.assign(model, { exists: true, entries: [], earlier: [], acked: 0, guarded: 0 });
    this.#use(log);
  }

  #use(log: SegmentedLog): void {
    const model = this.#model;
    this.#say(`is open, and ends at ${log.lastIndex}`);
    this.#log = log;
    this.#lastGroupEnd = this.#cutCount = 0;
    let reportedIndex = log.lastIndex;
    log.events = {
      durable: (index, _term, generation) => {
        const isNew = index > reportedIndex;
        reportedIndex = Math.min(index, log.durableIndex);
        if (generation !== log.generation || !this.#isSynced || !isNew) return;
        model.acked = index;
        model.guarded = Math.max(model.guarded, this.#lastGroupEnd);
        this.#lastGroupEnd = index;
      },
      failed: (error) => {
        this.#say(`fails: ${error.message}`);
        if (log.state === LogState.FULL) this.#beginCut(log);
      },
      resumed: () => this.#endCut(log),
    };
  }

  async #close(): Promise<void> {
    await this.#log?.close();
    this.#log = null;
  }

  async #closeAndMove(): Promise<void> {
    await this.#close();
    if (this.#ports.prng.chance(0.5)) return;
    await this.#move(LOGS, TRASH);
    await this.#ports.sleep(this.#ports.prng.next(200_000));
  }

  async #move(from: string, to: string): Promise<void> {
    const { disk } = this.#ports.shared;
    await disk.rename(`${from}/${this.#model.uid}`, `${to}/${this.#model.uid}`);
    await new LogFiles(disk).syncRestoring();
  }

  async #replace(): Promise<void> {
    await this.#close();
    this.#model.exists = false;
  }

  #say(text: string): void {
    this.#ports.say(`log ${this.#model.uid[0]} ${text}`);
  }
}

function unlessDiskError(error: unknown): void {
  if (!(error instanceof DiskError)) throw error;
}
