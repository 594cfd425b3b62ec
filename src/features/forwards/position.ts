// One forward's position on the log's leader, for one term. Every change is staged here.
//
// Invariants: every record that the position passes is counted as sent, dead, lost or discarded. A dead
// record also counts as lost if its dead letter is deleted while it is queued for resending. A change
// carries the row that it was based on, and is dropped if another change came first.
import { releaseForward } from '../../replica/modules/described-rules.ts';
import { uncreated } from '../../replica/modules/described-readers.ts';
import { ReaderKind } from '../../wire/operations/mirror-readers.ts';
import { isDeepStrictEqual } from 'node:util';
import { ACCEPTED_LOSS, replayStartOf } from '../../replica/modules/accepted-loss.ts';
import type { RedriveState } from '../../replica/modules/forwards/forward-redrive.ts';
import { isCompacted, notWhileCompacted } from '../../replica/modules/compaction/compaction.ts';
import {
  FORWARD_POSITION_PREFIX,
  FORWARDS,
  ForwardChangeKind,
  newForwardRow,
  originOf,
  salvagedSeries,
} from '../../replica/modules/forwards/forwards.ts';
import type { DyingRange, ForwardChange, ForwardRow } from '../../replica/modules/forwards/forwards.ts';
import { KAFKA_ROUNDS, KafkaChangeKind } from '../../replica/modules/forwards/kafka-rounds.ts';
import type { ModuleState, StateModule } from '../../replica/modules/module.ts';
import { requireNoGrowth } from '../../replica/modules/kafka/growth.ts';
import { holdSkipped, releaseSkipped } from '../../replica/records/missing.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { ID_SIZE, TIMEOUT_MS_DEFAULT } from '../../wire/limits.ts';
import { dyingLetters, LOST } from './dead-letters/dying.ts';
import type { LetterOwner } from './dead-letters/letter-format.ts';
import { lacksRestore, noteRestore, queuedCount } from './redrive/state.ts';
import { uidOf } from './sidelog-target/resume.ts';
import { FORWARD_GAPS, type Gap, storedGap } from '../../replica/modules/forwards/gaps.ts';

const ORIGIN_SUFFIX_SIZE = 8;
const SENT_AND_DELETED =
  'the upstream lacks the records, which were deleted here after the forward had passed them: ' +
  'they went to another target, or the upstream has lost them';

export const AS_SOURCE =
  'be the source of a forward, which would send copies: forward the plain log that feeds it instead';

/** The methods throw ProtocolError once the term is over, or while the log does not accept writes. */
export class ForwardPosition {
  readonly #replica: LogReplica;
  readonly #name: string;
  readonly #term: number;

  constructor(replica: LogReplica, name: string) {
    this.#replica = replica;
    this.#name = name;
    this.#term = replica.group.term;
  }

  get isLeading(): boolean {
    const { group } = this.#replica;
    return group.office === 'leading' && group.term === this.#term;
  }

  /** The current row, including uncommitted changes. */
  get row(): ForwardRow {
    const row = this.#find();
    if (row !== undefined) return row;
    const message = `${this.#replica.name} has no forward ${this.#name}`;
    throw new ProtocolError(ErrorCode.POSITION_NOT_FOUND, { message });
  }

  /**
   * The redrive state, including uncommitted changes. A restore is reflected here at once, but is stored only
   * when a dead letter depends on it.
   */
  get redrive(): RedriveState {
    const { row } = this;
    const { modules, descriptor } = this.#replica;
    const state = modules.view(FORWARDS).redriveOf(this.#name);
    const isRestored = lacksRestore(state, row, descriptor.uid);
    return isRestored ? noteRestore(state, row, descriptor.uid) : state;
  }

  get owner(): LetterOwner {
    return { logUid: this.#replica.descriptor.uid, row: this.row, state: this.redrive };
  }

  /** `state` must be derived from a read of `redrive` in the same event loop turn. */
  putRedrive(state: RedriveState): void {
    const revision = this.redrive.revision + 1;
    this.#stage({ kind: ForwardChangeKind.REDRIVE, name: this.#name, state: { ...state, revision } });
  }

  /**
   * Stores a state that was adapted to the dead-letter log, and counts the queued dead letters that this log no
   * longer has as lost. `state` must be derived as for `putRedrive`.
   */
  putAdapted(state: RedriveState, deadLetterLog: string): void {
    const { row, redrive } = this;
    // Some queued offsets may not hold a dead letter of this forward.
    const letters = Math.min(queuedCount(redrive) - queuedCount(state), row.dead - redrive.settled);
    this.putRedrive(state);
    if (letters <= 0) return;
    this.#change(row, { lost: row.lost + letters });
    this.#replica.context.logEvent('warn', 'dead letters were deleted before they were sent again', {
      forward: this.#name,
      log: deadLetterLog,
      letters,
      effect: 'their records do not reach the upstream, and are counted as lost',
      remedy: `if the log was deleted by mistake, undelete it and run "sidelog forward retry-dead ${this.#name}"`,
    });
  }

  /** Resolves with the state once all its changes are committed. */
  async committedRedrive(): Promise<RedriveState> {
    const { state, modules } = this.#replica;
    while (this.redrive.revision !== state.modules.of(FORWARDS).redriveOf(this.#name).revision) {
      await modules.committed(this.#deadlineMs());
    }
    return this.redrive;
  }

  /** Creates the position unless it exists: at the start of the log, or where the former source's forward was. */
  create(): void {
    if (this.#find() === undefined) this.#createRow();
    releaseForward(this.#replica, this.#name);
  }

  #createRow(): void {
    if (isCompacted(this.#replica)) throw notWhileCompacted(this.#replica.name, AS_SOURCE);
    requireNoGrowth(this.#replica);
    const { logStart, descriptor, context, state, log } = this.#replica;
    const id = context.randomBytes(ID_SIZE).toString('hex');
    // A recent loss may have destroyed every entry of this forward.
    const mayHaveExisted =
      state.modules.has(ACCEPTED_LOSS) && replayStartOf(state.modules) + 1 >= log.firstIndex;
    const described = uncreated(this.#replica, ReaderKind.FORWARD, this.#name);
    const start = Math.max(logStart, described?.reader.offset ?? 0);
    const row = newForwardRow(descriptor.uid, this.#name, mayHaveExisted ? salvagedSeries(id) : id, start);
    this.#stage({ kind: ForwardChangeKind.PUT, row });
  }

  /** Resolves with the row once all its changes are committed. */
  async committed(): Promise<ForwardRow> {
    const { state, modules } = this.#replica;
    while (this.#find()?.revision !== state.modules.of(FORWARDS).get(this.#name)?.revision) {
      await modules.committed(this.#deadlineMs());
    }
    return this.row;
  }

  /** Resolves once everything that has been staged in the log so far is committed. */
  nextCommit(): Promise<void> {
    this.#find();
    return this.#replica.modules.committed(this.#deadlineMs());
  }

  /** Stages a change of the state that the forward keeps beside its row. */
  stage<State extends ModuleState<Change>, Change>(module: StateModule<State, Change>, change: Change): void {
    if (!this.isLeading || this.#replica.condition.writes !== 0) throw this.#refusal();
    this.#replica.modules.stage(module, change);
  }

  /** Resolves if this node still leads the log. */
  async confirm(): Promise<void> {
    this.#find();
    await this.#replica.modules.confirmed(this.#deadlineMs());
  }

  /** Returns true if the row has not changed since `seen`. */
  isAt(seen: ForwardRow): boolean {
    return this.#find()?.revision === seen.revision;
  }

  /** Records that the upstream has all records below `position`. */
  advance(seen: ForwardRow, position: number): void {
    if (this.isAt(seen)) this.#stage({ kind: ForwardChangeKind.ADVANCE, name: this.#name, position });
  }

  /**
   * Marks records as dying, which fixes the numbers of their dead letters. The position does not move until
   * `markDead`.
   */
  giveUp(seen: ForwardRow, dying: DyingRange): void {
    this.#change(seen, { dying });
  }

  /** Marks the unreadable records below `next` as lost. */
  lose(seen: ForwardRow, next: number, why: string): void {
    if (!this.isAt(seen)) return;
    this.giveUp(seen, { next, reason: LOST, status: '', answer: why });
    const reader = FORWARD_POSITION_PREFIX + this.#name;
    holdSkipped(this.#replica, { reader, firstOffset: seen.position, endOffset: next });
  }

  /** Forgets that the records from offset `from` on were skipped because of a missing segment file. */
  releaseSkipped(from = 0): void {
    if (this.#replica.condition.writes !== 0) throw this.#refusal();
    releaseSkipped(this.#replica, FORWARD_POSITION_PREFIX + this.#name, from);
  }

  /** Removes the notes about skipped and missing records from the status. */
  async dismiss(): Promise<void> {
    this.releaseSkipped();
    await Promise.all([this.#replica.modules.committed(this.#deadlineMs()), this.putGap(null)]);
  }

  /**
   * Records that the first `letters` dead letters have been written, of which `stubs` do not contain their
   * record.
   */
  markDead(seen: ForwardRow, letters: number, stubs: number): void {
    const dying = seen.dying!;
    const position = dying.reason === LOST ? dying.next : seen.position + letters;
    const dead = letters - stubs;
    this.#change(seen, {
      position,
      dead: seen.dead + dead,
      lost: seen.lost + position - seen.position - dead,
      letters: seen.letters + letters,
      dying: position < dying.next ? dying : null,
    });
  }

  /** Moves the position without a delivery or a dead letter. */
  move(seen: ForwardRow, position: number): void {
    this.#change(seen, this.#movedTo(seen, position));
  }

  /**
   * Moves back to the upstream's cursor. Records that were delivered earlier and have since been deleted here
   * are marked as lost.
   */
  rewind(seen: ForwardRow, position: number): void {
    const next = Math.min(this.#replica.logStart, seen.confirmed);
    const dying = position < next ? { next, reason: LOST, status: '', answer: SENT_AND_DELETED } : null;
    this.#change(seen, { ...this.#movedTo(seen, position), dying });
  }

  /**
   * Moves back under a new origin, because the upstream's cursor for the current origin would reject the
   * records.
   */
  sendAgain(seen: ForwardRow, position: number): void {
    this.#change(seen, { ...this.#movedTo(seen, position), ...this.#newOrigins(seen) });
  }

  renewOrigin(seen: ForwardRow): void {
    this.#change(seen, this.#newOrigins(seen));
  }

  /** Stores or removes the note about missing records. */
  async putGap(gap: Gap | null): Promise<void> {
    const { series } = this.row;
    const { modules, state, overlay, condition } = this.#replica;
    const isStored = [state, overlay].every((view) =>
      isDeepStrictEqual(storedGap(view.modules, series), gap),
    );
    if (isStored) return;
    if (condition.writes !== 0) throw this.#refusal();
    const rows = modules.view(FORWARDS).list();
    const gaps = rows.flatMap(
      (row) => (row.series === series ? gap : storedGap(overlay.modules, row.series)) ?? [],
    );
    modules.stage(FORWARD_GAPS, { gaps });
    await modules.committed(this.#deadlineMs());
  }

  async forget(): Promise<void> {
    const { name } = this.row;
    // A later forward with this name has the same origin, so it must not find these rounds.
    if (this.#replica.modules.view(KAFKA_ROUNDS).get(name).revision > 0)
      this.stage(KAFKA_ROUNDS, { kind: KafkaChangeKind.FORGET, name });
    this.#stage({ kind: ForwardChangeKind.FORGET, name });
    this.releaseSkipped();
    await this.#replica.modules.committed(this.#deadlineMs());
  }

  #movedTo(seen: ForwardRow, position: number): Partial<ForwardRow> {
    const passed = Math.max(0, position - seen.position);
    const lost = Math.min(passed, Math.max(0, this.#replica.logStart - seen.position));
    return {
      position,
      confirmed: Math.min(seen.confirmed, position),
      lost: seen.lost + lost,
      discarded: seen.discarded + passed - lost,
      // The dead letters may already have been written, so their numbers are not reused.
      letters: seen.letters + dyingLetters(seen),
      dying: null,
    };
  }

  /**
   * Generates new origins. The suffix is random, because every clone of a data directory may need its own
   * origin. `confirmed` is reset, so a missing cursor at the upstream is not mistaken for data loss. Former
   * origins keep their log_uids, because the idempotency keys of their records depend on them.
   */
  #newOrigins(seen: ForwardRow): Partial<ForwardRow> {
    const { context, descriptor } = this.#replica;
    const suffix = context.randomBytes(ORIGIN_SUFFIX_SIZE).toString('hex');
    const renewed = (logUid: string): string => `${originOf(logUid, this.#name)}/${suffix}`;
    const formerOrigins = seen.formerOrigins.map(({ origin, end }) => ({
      origin: renewed(uidOf(origin)),
      end,
    }));
    return { origin: renewed(descriptor.uid), formerOrigins, confirmed: 0 };
  }

  #find(): ForwardRow | undefined {
    if (!this.isLeading) throw this.#refusal();
    return this.#replica.modules.view(FORWARDS).get(this.#name);
  }

  #change(seen: ForwardRow, fields: Partial<ForwardRow>): void {
    if (!this.isAt(seen)) return;
    const { redrive } = this;
    const isRestoreUnstored = redrive !== this.#replica.modules.view(FORWARDS).redriveOf(this.#name);
    if (isRestoreUnstored && fields.dying != null) this.putRedrive(redrive);
    this.#stage({ kind: ForwardChangeKind.PUT, row: { ...seen, ...fields, revision: seen.revision + 1 } });
  }

  #stage(change: ForwardChange): void {
    if (this.#replica.condition.writes !== 0) throw this.#refusal();
    this.#replica.modules.stage(FORWARDS, change);
  }

  #refusal(): ProtocolError {
    const { writes, message } = this.#replica.condition;
    if (writes !== 0) return new ProtocolError(writes, { message });
    return new ProtocolError(ErrorCode.NO_LEADER, { message: 'the leadership of the log has changed' });
  }

  #deadlineMs(): number {
    return this.#replica.context.clock.monotonicMs() + TIMEOUT_MS_DEFAULT;
  }
}
