// Copies the source's scheduled records into a schedule log of the mirror's own (features/schedules/copy/).
//
// Invariant: the stored delivery cursor, the copy's checkpoint and its trims count only records that the mirror has
// committed. A cursor cannot be clamped like an offset, and one that is too high would discard undelivered records.
import { isSameCursor, SCHEDULE, type ScheduleCursor } from '../../replica/modules/schedules/schedule.ts';
import { assert } from '../../wire/assert.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { ResponseOf } from '../../wire/operation.ts';
import { MirrorRole } from '../../wire/operations/mirrors.ts';
import { SERIES_SIZE } from '../../wire/schedules/schedule-log.ts';
import { ForwardError } from '../forwards/retries.ts';
import {
  COPY_SCHEDULE_LOG,
  type CopyStep,
  NO_PLACE,
  type Place,
  type READ_SCHEDULE,
  Step,
} from '../schedules/copy/operations.ts';
import type { Copy } from './copy.ts';
import { nextPageSize, PAGE_SIZE_MIN } from './page-memory.ts';
import type { MirrorSession } from './session.ts';
import type { Mirror } from './task.ts';

type Reading = ResponseOf<typeof READ_SCHEDULE>;

/** What a round must reach before it stores the cursor. */
type Goal = Omit<Reading, 'page'> & Pick<NonNullable<Reading['page']>, 'extent' | 'hasMoreKeys'>;

const NO_CURSOR: ScheduleCursor = { next: 0, check: 0 };

/** Its methods reject with ForwardError or ProtocolError, and must not run concurrently. */
export class ScheduleCopy {
  readonly #mirror: Mirror;
  readonly #copy: Copy;
  readonly #session: MirrorSession;
  #pageSize = PAGE_SIZE_MIN;
  #place: Place = NO_PLACE;

  constructor(mirror: Mirror, copy: Copy, session: MirrorSession) {
    this.#mirror = mirror;
    this.#copy = copy;
    this.#session = session;
  }

  get exists(): boolean {
    return this.#series !== '';
  }

  /** Resolves once the copy has all that the source had at the call. */
  async update(): Promise<void> {
    const role = await this.#describe();
    if (role === MirrorRole.NONE) {
      const { name } = this.#copy.replica;
      throw new ForwardError(
        'held',
        `${name} has scheduled records of its own: mirror the source to another name`,
      );
    }
    // The deletion of a mirror ends its copy, and an undelete does not resume it.
    if (role === MirrorRole.PROMOTED) await this.discard();
    while (await this.#round());
  }

  /** Deletes a copy that no longer follows the source, because a promotion would deliver its records again. */
  async discard(): Promise<void> {
    if ((await this.#describe()) === MirrorRole.NONE || this.#series === '') return;
    this.#place = NO_PLACE;
    await this.#storeCursor('', NO_CURSOR);
  }

  get #series(): string {
    return this.#copy.replica.modules.view(SCHEDULE).series;
  }

  async #describe(): Promise<MirrorRole> {
    const { replica } = this.#copy;
    const log =
      this.#series === '' ? null : await this.#mirror.schedules.logs.find(replica, this.#series, false);
    this.#place = NO_PLACE;
    return log === null ? MirrorRole.MIRROR : this.#run({ kind: Step.DESCRIBE });
  }

  /** Resolves with whether the source has further keys. */
  async #round(): Promise<boolean> {
    let goal: Goal | null = null;
    do {
      const read = await this.#copyPage();
      if ('isAbsent' in read) return this.#finishWithoutLog(read.targetEnd);
      if (goal === null || read.isJump) goal = read;
    } while (this.#place.next < goal.extent.end);
    await this.#session.reach(goal.targetEnd);
    assert(this.#copy.progress.next >= goal.targetEnd, 'a cursor counts only records that the mirror has');
    await this.#storeCursor(this.#series, goal.entered);
    await this.#run({ kind: Step.FINISH, place: this.#place, extent: goal.extent });
    return goal.hasMoreKeys;
  }

  async #finishWithoutLog(targetEnd: number): Promise<false> {
    await this.#session.reach(targetEnd);
    await this.discard();
    return false;
  }

  async #copyPage(): Promise<(Goal & { isJump: boolean }) | { isAbsent: true; targetEnd: number }> {
    const { pages, server, service } = this.#mirror;
    const reservation = await pages.reserve({ source: server, wantedBytes: this.#pageSize, batchBytes: 0 });
    try {
      const startedMs = service.clockMs;
      const { page, entered, targetEnd } = await this.#session.source.schedule(
        this.#place,
        reservation.maxBytes,
      );
      if (page === null) return { isAbsent: true, targetEnd };
      reservation.received(
        page.runs.flatMap(({ entries }) => entries).reduce((size, { length }) => size + length, 0),
      );
      if (this.#series === '')
        await this.#storeCursor(
          this.#copy.replica.context.randomBytes(SERIES_SIZE).toString('hex'),
          NO_CURSOR,
        );
      await this.#run({ kind: Step.STORE, place: this.#place, page });
      const { extent, isJump, hasMoreKeys } = page;
      this.#pageSize = nextPageSize(
        this.#pageSize,
        hasMoreKeys || this.#place.next < extent.end,
        service.clockMs - startedMs,
      );
      return { entered, targetEnd, extent, isJump, hasMoreKeys };
    } finally {
      reservation.release();
    }
  }

  /** Creates the schedule log if it is missing. */
  async #run(step: CopyStep): Promise<MirrorRole> {
    const { schedules } = this.#mirror;
    const log = await schedules.logs.find(this.#copy.replica, this.#series, true);
    const { role, place } = await schedules.ask(COPY_SCHEDULE_LOG, { log: log!, step });
    this.#place = place;
    return role;
  }

  async #storeCursor(series: string, entered: ScheduleCursor): Promise<void> {
    const copy = this.#copy;
    const { modules } = copy.replica;
    copy.requireWritable();
    const stored = modules.view(SCHEDULE);
    if (stored.series !== series || !isSameCursor(stored.entered, entered)) {
      if (!copy.hasRoomForEntry) throw new ProtocolError(ErrorCode.STORAGE_FULL);
      modules.stage(SCHEDULE, { series, entered, nextId: 0 });
    }
    await copy.committed();
  }
}
