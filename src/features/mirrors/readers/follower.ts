// Keeps a mirror's description of its source's readers current, through a long poll beside the one for records.
//
// Invariant: a failure here never stops the copying of records.
import { offsetOfSourceReaders, POSITION_KINDS } from '../../../replica/modules/described-rules.ts';
import { DESCRIBED_READERS, summaryOf } from '../../../replica/modules/described-readers.ts';
import { lacksVersion } from '../../../serve/version.ts';
import { exponentialDelayMs } from '../../../wire/backoff.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import { TIMEOUT_MS_MAX } from '../../../wire/limits.ts';
import { NEEDS_DESCRIPTION, NO_SCHEDULE, type Stamps } from '../../../wire/operations/mirror-readers.ts';
import { SOURCE_READERS } from '../../../wire/operations/mirrors.ts';
import { Alarm } from '../../forwards/alarm.ts';
import { ForwardError, oneLine } from '../../forwards/retries.ts';
import type { Copy } from '../copy.ts';
import { copyPositions, storePositions } from '../positions.ts';
import type { SourceLog } from '../source.ts';
import type { Mirror } from '../task.ts';
import { Description } from './description.ts';

/** The pause between two responses, and between two attempts to store the rest of one. */
const UPDATE_EVERY_MS = 2_000;
/** How often `refresh` checks whether the records have arrived. */
const CHECK_EVERY_MS = 50;

const NOT_FINALIZED = `the mirror's server needs active version ${NEEDS_DESCRIPTION.version} to store its source's readers: run "sidelog upgrade finalize" there`;
const UNSUPPORTED =
  'the source does not describe its readers: upgrade it, and run "sidelog upgrade finalize" there';

/** One connection of the mirror's task. */
interface Session {
  readonly source: SourceLog;
  readonly alarm: Alarm;
}

export class ReaderFollower {
  /** Why the source did not respond to the last request with a description, or ''. */
  refusal = '';
  readonly #mirror: Mirror;
  readonly #copy: Copy;
  readonly #description: Description;
  #session: Session | null = null;
  /** A long poll can outlive its session, because partitions share a connection. The next session reuses it. */
  #longPoll: Promise<boolean> | null = null;
  /** The number of requests that have failed in a row. */
  #failures = 0;
  #storeAtMs = 0;
  #stamps: Stamps = { limitsStamp: 0, scheduleStamp: NO_SCHEDULE };
  readonly #onStamps: (stamps: Stamps | null) => void;

  /** `onStamps` gets those of each response, or null if the mirror will get none. */
  constructor(mirror: Mirror, copy: Copy, onStamps: (stamps: Stamps | null) => void) {
    this.#onStamps = onStamps;
    this.#mirror = mirror;
    this.#copy = copy;
    this.#description = new Description(mirror, copy);
  }

  /** Whether `copyPositions` must list the source's positions, because the mirror gets no description. */
  get mustListPositions(): boolean {
    const isStale =
      this.refusal === UNSUPPORTED || summaryOf(this.#copy.replica.overlay.modules) === undefined;
    return this.#mirror.copiesPositions && isStale;
  }

  /** Must be called before the mirror decides where it continues, because that can change the meaning of offsets. */
  suspend(): void {
    this.#description.isConsistent = false;
  }

  /** Gets the current description, and then follows it until `end`. The mirror must have resumed in this source. */
  async begin(source: SourceLog): Promise<void> {
    if (this.#mirror.ignoresReaders) {
      this.#onStamps(null);
      return this.#description.discard();
    }
    const session = { source, alarm: new Alarm(this.#mirror.service.parts.deadlines) };
    this.#session = session;
    await this.#attempt(session, () => this.#load(session));
    void this.#follow(session);
  }

  end(): void {
    this.#session?.alarm.ring();
    this.#session = null;
  }

  /** Stores the offsets whose records have arrived since the last response. */
  tick(): void {
    if (this.#mirror.service.clockMs < this.#storeAtMs) return;
    try {
      this.#store();
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
    }
  }

  /**
   * Resolves once the log has committed a description that the source sent after this call, with all its offsets. Rejects
   * with ProtocolError or ForwardError, whose kind is `held` if the source or this node supports no description.
   */
  async refresh(): Promise<void> {
    if (this.#mirror.ignoresReaders) return;
    if (this.#lacksVersion) throw new ForwardError('held', NOT_FINALIZED);
    const session = this.#requireSession(this.#session);
    await this.#load(session);
    if (this.#failures > 0) session.alarm.ring();
    const { neededEnd } = this.#description;
    const alarm = new Alarm(this.#mirror.service.parts.deadlines);
    while (this.#copy.progress.next < neededEnd || !this.#description.isConsistent) {
      await alarm.sleep(this.#mirror.service.clockMs + CHECK_EVERY_MS);
      this.#requireSession(session);
    }
    if (!this.#copy.hasRoomForEntry && !this.#description.isStored)
      throw new ForwardError('retrying', "the disk has no room for the source's readers");
    this.#store();
    await this.#copy.committed();
  }

  get #lacksVersion(): boolean {
    return lacksVersion(this.#mirror.service, NEEDS_DESCRIPTION.version);
  }

  #requireSession(session: Session | null): Session {
    if (session !== null && session === this.#session) return session;
    throw new ForwardError('retrying', 'the mirror is not connected to its source');
  }

  async #follow(session: Session): Promise<void> {
    while (session === this.#session) {
      const pauseMs = exponentialDelayMs(UPDATE_EVERY_MS, TIMEOUT_MS_MAX, this.#failures);
      await session.alarm.sleep(this.#mirror.service.clockMs + pauseMs);
      if (session !== this.#session) return;
      const isCurrent = this.#failures === 0 && this.#description.isConsistent;
      await this.#attempt(session, () => (isCurrent ? this.#awaitChange(session) : this.#load(session)));
    }
  }

  async #attempt(session: Session, work: () => Promise<void>): Promise<void> {
    if (this.#lacksVersion) return;
    try {
      await work();
      if (session === this.#session) this.#failures = 0;
    } catch (error) {
      if (!(error instanceof ForwardError || error instanceof ProtocolError)) throw error;
      if (session !== this.#session) return;
      this.#failures++;
      if (error instanceof ForwardError) this.refusal = oneLine(error.message);
    }
  }

  async #awaitChange(session: Session): Promise<void> {
    this.#longPoll ??= this.#request(session, TIMEOUT_MS_MAX).finally(() => (this.#longPoll = null));
    if (!(await this.#longPoll)) await this.#load(session);
  }

  async #load(session: Session): Promise<void> {
    while (!(await this.#request(this.#requireSession(session), 0)));
  }

  /** Resolves with whether the response has completed the description. */
  async #request(session: Session, waitMs: number): Promise<boolean> {
    const description = this.#description;
    const { cursor } = description;
    const { copiesPositions: withMirrorPositions } = this.#mirror;
    const response = await session.source.readers({
      ...cursor,
      ...this.#stamps,
      waitMs,
      isLinearizable: waitMs === 0,
      withMirrorPositions,
    });
    // Another response has overtaken this one, or the mirror has to check its source's history first.
    const isOvertaken =
      cursor.feed !== description.cursor.feed || cursor.version !== description.cursor.version;
    if (isOvertaken || session !== this.#session) return false;
    if (response === null) return this.#doWithout(session);
    this.refusal = '';
    this.#stamps = { limitsStamp: response.limitsStamp, scheduleStamp: response.scheduleStamp };
    this.#onStamps(this.#stamps);
    description.receive(response);
    this.#store();
    return description.isConsistent;
  }

  async #doWithout({ source }: Session): Promise<never> {
    const { copiesPositions, position } = this.#mirror;
    this.refusal = UNSUPPORTED;
    this.#onStamps(null);
    // The position `source-readers` must keep the records before the description releases them.
    const hasRows = this.#copy.replica.overlay.modules.has(DESCRIBED_READERS);
    if (hasRows && copiesPositions) await copyPositions(this.#copy, source, position);
    this.#description.discard();
    throw new ForwardError('held', UNSUPPORTED);
  }

  #store(): void {
    const copy = this.#copy;
    this.#storeAtMs = this.#mirror.service.clockMs + UPDATE_EVERY_MS;
    if (!this.#description.isConsistent) return;
    this.#description.store();
    if (!this.#mirror.copiesPositions || this.mustListPositions) return;
    const table = copy.describedReaders;
    const positions = table
      .list(...POSITION_KINDS)
      .flatMap(({ reader }) => (reader.name === SOURCE_READERS ? [] : reader));
    const offset = copy.replica.overlay.stream.rules.dropRead ? offsetOfSourceReaders(table) : Infinity;
    storePositions(copy, offset === Infinity ? positions : [{ name: SOURCE_READERS, offset }, ...positions]);
  }
}
