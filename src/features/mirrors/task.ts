// The leader task of one mirrored log: a plain log, a table, a partition or a topic's head.
//
// Invariant: all durable state is in the local log (copy.ts), and every error starts over from that state.
import type { LeaderTask } from '../../node/leader-work.ts';
import { CLOCK_JUMP_MS } from '../../node/time/clock.ts';
import { MIRROR, roleOf } from '../../replica/modules/mirror.ts';
import { currentOf } from '../../replica/modules/whole-state.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { SyncGate } from '../../segment/gates.ts';
import type { NodeService } from '../../serve/service.ts';
import { batchSize, termBeforeIn } from '../../wire/batch.ts';
import { NONE } from '../../wire/limits.ts';
import { MirrorRole } from '../../wire/operations/mirrors.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { CompactionRun, InterruptedError } from '../compaction/run.ts';
import type { CompactionService } from '../compaction/service.ts';
import type { SessionUpstream } from '../forwards/upstream.ts';
import type { ScheduleService } from '../schedules/service.ts';
import { agesOf } from './ages.ts';
import { Copy } from './copy.ts';
import { nextPageSize, PAGE_SIZE_MIN, type PageMemory, type Reservation } from './page-memory.ts';
import { copyPositions } from './positions.ts';
import { ReaderFollower } from './readers/follower.ts';
import { OPEN_LOAD, resume, startLoad } from './resume.ts';
import { RetryLoop } from './retry-loop.ts';
import { Standby } from './standby.ts';
import { adopt, alignSettings, alignTopic } from './setup.ts';
import { SourceHold } from './soft-position.ts';
import { SourceLog, UNKNOWN_BATCH_SIZE } from './source.ts';
import { sweep } from './sweep.ts';

const WAIT_MS = 60_000;
/** How often a mirror asks for new records while the node has no memory for its long poll. */
const POLL_EVERY_MS = 200;
const POSITIONS_EVERY_MS = 2_000;
/** How often a head reads its source's settings. A mirror with `copyPositions` does the same. */
const PARTITIONS_EVERY_MS = 10_000;
/** How often a mirror reads its source's settings, and stores the time at which it was current. */
const SETTINGS_EVERY_MS = 600_000;

export interface MirrorSettings {
  readonly log: string;
  readonly sourceLog: string;
  /** The source's URL, for display. */
  readonly url: string;
  readonly upstream: SessionUpstream;
  readonly followsReplaced: boolean;
  /** The position that shows the mirror's progress at the source, and holds back its drop-read. */
  readonly position: string | null;
  readonly copiesPositions: boolean;
  /** The mirror stores no description of its source's readers. */
  readonly ignoresReaders?: boolean;
}

/** What the tasks of one `--mirror` share. */
export interface Mirror extends MirrorSettings {
  readonly service: NodeService;
  readonly logs: Logs;
  readonly compaction: CompactionService;
  readonly schedules: ScheduleService;
  /** The node's memory for pages, and the source's addresses, by which that memory is divided. */
  readonly pages: PageMemory;
  readonly server: string;
  /** The partitions that are behind take turns, because they share a connection. */
  readonly turns: SyncGate;
}

export class MirrorTask implements LeaderTask {
  readonly loop: RetryLoop;
  /** The number of offsets that the source is ahead, or null while its end is unknown. */
  behind: number | null = null;
  readonly copy: Copy;
  readonly readers: ReaderFollower;
  readonly standby: Standby;
  readonly #mirror: Mirror;
  /** The monotonic time at which the mirror last had every record, or null. */
  #currentAtMs: number | null;
  /** The value of `#currentAtMs` that the log has, and how far the wall clock was ahead of that clock then. */
  #stored: { readonly atMs: number | null; readonly shiftMs: number };
  #sweep: CompactionRun | null = null;
  #pageSize = PAGE_SIZE_MIN;
  /** The size of the first batch of the latest page, and when it arrived. */
  #lastBatch: { readonly bytes: number; readonly atMs: number } | null = null;
  /** The source's term of the last record. Another node can roll back a log while the connection lasts. */
  #prevTerm: number | undefined;

  constructor(mirror: Mirror, replica: LogReplica) {
    this.loop = new RetryLoop(mirror.service, replica.name);
    this.#mirror = mirror;
    this.copy = new Copy(mirror.service, replica);
    this.readers = new ReaderFollower(mirror, this.copy, (stamps) => this.standby.notify(stamps));
    this.standby = new Standby(mirror, this.copy, this.readers);
    const { clock } = replica.context;
    const currentMs = currentOf(replica.overlay.modules, MIRROR)?.currentMs ?? 0;
    const ageMs = agesOf(replica).ageMs(currentMs);
    this.#currentAtMs = ageMs === null ? null : clock.monotonicMs() - ageMs;
    this.#stored = { atMs: this.#currentAtMs, shiftMs: currentMs - (this.#currentAtMs ?? 0) };
    replica.pin();
    void this.loop.run(() => this.#attempt());
  }

  get isIdle(): boolean {
    return this.#sweep === null;
  }

  /** The time since the mirror last had every record, or null. */
  get staleMs(): number | null {
    const { clock } = this.copy.replica.context;
    const atMs = Math.max(this.#currentAtMs ?? -Infinity, this.standby.confirmations.confirmedMs);
    return atMs === -Infinity ? null : Math.max(0, Math.floor(clock.monotonicMs() - atMs));
  }

  tick(): void {
    this.#sweep?.tick();
    this.readers.tick();
    if (roleOf(this.copy.replica.overlay.modules) === MirrorRole.PROMOTED) this.stop();
  }

  stop(): void {
    if (!this.loop.isStopped) this.copy.replica.unpin();
    this.copy.isStopped = true;
    this.loop.stop();
    this.readers.end();
    this.standby.end();
    this.#sweep?.stop();
  }

  async #attempt(): Promise<void> {
    const [mirror, copy] = [this.#mirror, this.copy];
    const { name, state, descriptor } = copy.replica;
    try {
      if (roleOf(state.modules) === MirrorRole.NONE) await adopt(mirror, copy);
      this.#storeTimes(this.#currentAtMs, 1);
      await mirror.upstream.session((send) => {
        const source = new SourceLog(send, mirror.sourceLog + name.slice(mirror.log.length), mirror);
        return descriptor.settings.partitionCount === undefined
          ? this.#follow(source)
          : this.#followTopic(source);
      });
    } finally {
      this.readers.end();
      this.standby.end();
      this.behind = null;
      this.#pageSize = PAGE_SIZE_MIN;
      this.#prevTerm = undefined;
      if (roleOf(state.modules) === MirrorRole.PROMOTED) this.stop();
    }
  }

  async #followTopic(source: SourceLog): Promise<void> {
    this.standby.begin(source);
    while (!this.loop.isStopped) {
      await alignTopic(this.#mirror, this.copy, source);
      this.loop.succeeded();
      await this.loop.sleep(PARTITIONS_EVERY_MS);
    }
  }

  async #follow(source: SourceLog): Promise<void> {
    const [mirror, copy] = [this.#mirror, this.copy];
    const { service, position, copiesPositions } = mirror;
    this.readers.suspend();
    await resume(mirror, copy, source);
    this.standby.begin(source);
    await this.readers.begin(source);
    const hold = new SourceHold(mirror, copy, source);
    hold.storeId();
    const settingsEveryMs = copiesPositions ? PARTITIONS_EVERY_MS : SETTINGS_EVERY_MS;
    let [positionsAtMs, settingsAtMs, reported] = [0, service.clockMs + settingsEveryMs, NONE];
    for (;;) {
      const { next, loadEnd, isTable } = copy.progress;
      if (service.clockMs >= settingsAtMs) {
        const settings = await source.describe();
        if (settings.compact && !isTable) return;
        await alignSettings(mirror, copy, settings);
        settingsAtMs = service.clockMs + settingsEveryMs;
      }
      if (service.clockMs >= positionsAtMs) {
        // The source may delete the records before the position.
        await copy.committed();
        if (
          position !== null &&
          reported !== next &&
          (await source.putPosition(position, next, this.#prevTerm))
        )
          reported = next;
        if (position === null) await hold.advance(next);
        else if (reported !== NONE) await Promise.all([hold.release(), hold.mark(position, next)]);
        if (this.readers.mustListPositions) await copyPositions(copy, source, position);
        positionsAtMs = service.clockMs + POSITIONS_EVERY_MS;
      }
      const owesPositions =
        this.readers.mustListPositions || (position === null ? hold.isBehind(next) : reported !== next);
      const waitMs = owesPositions ? POSITIONS_EVERY_MS : Math.min(WAIT_MS, settingsEveryMs);
      if (loadEnd !== NONE && next >= loadEnd) await this.#finishLoad(source);
      else if (loadEnd === OPEN_LOAD && this.behind === 0) await this.#awaitLoadOfSource(source);
      else if (this.behind === 0) await this.#awaitPage(source, waitMs);
      else await this.#catchUp(source);
    }
  }

  #catchUp(source: SourceLog): Promise<void> {
    const { pages, server, turns } = this.#mirror;
    return turns.run(async () => {
      const batchBytes = this.#lastBatch?.bytes ?? UNKNOWN_BATCH_SIZE;
      const reservation = await pages.reserve({ source: server, wantedBytes: this.#pageSize, batchBytes });
      await this.#readPage(source, reservation, 0).finally(reservation.release);
    });
  }

  async #awaitPage(source: SourceLog, maxWaitMs: number): Promise<void> {
    const { pages, server, service } = this.#mirror;
    const last = this.#lastBatch;
    const batchBytes = last !== null && service.clockMs - last.atMs < WAIT_MS ? last.bytes : 0;
    const reservation = pages.reserveLongPoll({ source: server, wantedBytes: this.#pageSize, batchBytes });
    if (reservation !== null)
      return this.#readPage(source, reservation, maxWaitMs).finally(reservation.release);
    await this.loop.sleep(POLL_EVERY_MS);
    await this.#catchUp(source);
  }

  /** While the mirror is behind, it fetches a page during the commit of the previous one. */
  async #readPage(source: SourceLog, reservation: Reservation, maxWaitMs: number): Promise<void> {
    const copy = this.copy;
    const { clock, memory } = copy.replica.context;
    const startedMs = clock.monotonicMs();
    const prevTerm = copy.progress.isTable ? undefined : this.#prevTerm;
    const { maxBytes } = reservation;
    const fetching = source.fetch({ value: copy.progress.next, maxBytes, maxWaitMs, prevTerm });
    const received = fetching.then((page) => {
      reservation.received(page.batches.length);
      return { ...page, receivedMs: clock.monotonicMs() };
    });
    const [{ batches, committedEnd, receivedMs }] = await Promise.all([received, copy.committed()]);
    await copy.append(batches);
    // Otherwise the next mirror would add its page to the unwritten records.
    if (memory.paused) await copy.committed();
    reservation.release();
    if (batches.length > 0)
      this.#lastBatch = { bytes: batchSize(batches, 0), atMs: this.#mirror.service.clockMs };
    const { next, loadEnd } = copy.progress;
    this.#prevTerm = termBeforeIn([batches], next) ?? prevTerm;
    if (next >= committedEnd && loadEnd === NONE) {
      this.#storeTimes(receivedMs, SETTINGS_EVERY_MS);
      await copy.committed();
      this.#currentAtMs = receivedMs;
    }
    this.behind = Math.max(0, committedEnd - next);
    this.loop.succeeded();
    this.#pageSize = nextPageSize(this.#pageSize, this.behind > 0, clock.monotonicMs() - startedMs);
  }

  /** Stores that the mirror was current at `atMs`, if the stored time is older by `gainMsMin` or the clock was stepped. */
  #storeTimes(atMs: number | null, gainMsMin: number): void {
    if (atMs === null) return;
    const { clock } = this.copy.replica.context;
    const shiftMs = clock.latestMs() - clock.monotonicMs();
    const isStepped = Math.abs(shiftMs - this.#stored.shiftMs) > CLOCK_JUMP_MS;
    if (!isStepped && atMs - (this.#stored.atMs ?? -Infinity) < gainMsMin) return;
    if (!this.copy.hasRoomForEntry) return;
    this.copy.storeTimes(Math.max(1, Math.floor(atMs + shiftMs)));
    this.#stored = { atMs, shiftMs };
  }

  async #awaitLoadOfSource(source: SourceLog): Promise<void> {
    const { sourceUid, sourceBase } = this.copy.progress;
    if ((await source.describe()).mirrorLoading) await this.#awaitPage(source, POSITIONS_EVERY_MS);
    else await startLoad(this.copy, source, sourceUid, sourceBase);
  }

  async #finishLoad(source: SourceLog): Promise<void> {
    const copy = this.copy;
    this.behind = null;
    if (copy.progress.localBase === 0) return copy.store({ loadEnd: NONE });
    const shared = await this.#mirror.compaction.load(copy.replica);
    await copy.committed();
    const index = this.loop.isStopped ? null : shared.indexes.indexOf(copy.replica);
    if (index === null) throw new InterruptedError();
    this.#sweep = new CompactionRun(index, { ...shared.limits, passRecordsMax: Infinity });
    try {
      await sweep(copy, shared, this.#sweep);
    } finally {
      this.#sweep = null;
    }
    if (copy.progress.loadEnd !== NONE) await startLoad(copy, source, copy.progress.sourceUid);
  }
}
