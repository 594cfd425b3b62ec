// Decides when a mirror updates its copy of the source's scheduled records (schedule-copy.ts). The description of the
// source's readers has a stamp that changes with them, so an idle mirror sends no request for them.
import type { SyncGate } from '../../segment/gates.ts';
import { exponentialDelayMs } from '../../wire/backoff.ts';
import { ProtocolError } from '../../wire/errors.ts';
import { NO_SCHEDULE } from '../../wire/operations/mirror-readers.ts';
import { Alarm } from '../forwards/alarm.ts';
import { ForwardError, oneLine } from '../forwards/retries.ts';
import type { Copy } from './copy.ts';
import { ScheduleCopy } from './schedule-copy.ts';
import type { MirrorSession } from './session.ts';
import type { Mirror } from './task.ts';

/** The source writes a checkpoint and the keys of delivered records within this time, and its stamp omits both. */
const LAST_UPDATE_AFTER_MS = 10_000;
const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 30_000;
/** A leader change at either site causes no warning. */
const QUIET_FAILURES = 3;

/** Follows for one session. */
export class ScheduleFollower {
  readonly #mirror: Mirror;
  readonly #copy: Copy;
  readonly #session: MirrorSession;
  readonly #schedule: ScheduleCopy;
  readonly #alarm: Alarm;
  /** The task shares this gate among its sessions, because a request can outlive its own. */
  readonly #turns: SyncGate;
  /** The source's last stamp; null if the mirror copies no scheduled records; undefined until that is known. */
  #stamp: number | null | undefined;
  #isChanged = false;
  #failures = 0;
  #lastError = '';

  constructor(mirror: Mirror, copy: Copy, session: MirrorSession, turns: SyncGate) {
    this.#mirror = mirror;
    this.#copy = copy;
    this.#session = session;
    this.#turns = turns;
    this.#schedule = new ScheduleCopy(mirror, copy, session);
    this.#alarm = new Alarm(mirror.service.parts.deadlines);
    void this.#follow();
  }

  /** Why the copy is not being updated, or ''. */
  get trouble(): string {
    return this.#failures > QUIET_FAILURES ? this.#lastError : '';
  }

  notify(stamp: number | null): void {
    if (stamp === this.#stamp) return;
    this.#stamp = stamp;
    this.#isChanged = true;
    if (this.#failures === 0) this.#alarm.ring();
  }

  /** Must be called when the session has ended. */
  end(): void {
    this.#alarm.ring();
  }

  /** Resolves once the copy has all that the source had at the call. Rejects with ForwardError or ProtocolError. */
  refresh(): Promise<void> {
    return this.#turns.run(() =>
      this.#stamp === null || this.#copy.progress.isTable
        ? this.#schedule.discard()
        : this.#schedule.update(),
    );
  }

  async #follow(): Promise<void> {
    const { service } = this.#mirror;
    for (let dueMs = Infinity; ;) {
      await this.#alarm.sleep(dueMs);
      if (!this.#session.isOpen) return;
      const needsLastUpdate = this.#isChanged && this.#stamp !== null && this.#stamp !== NO_SCHEDULE;
      this.#isChanged = false;
      await this.#attempt();
      if (this.#failures > 0)
        dueMs = service.clockMs + exponentialDelayMs(RETRY_MS_MIN, RETRY_MS_MAX, this.#failures - 1);
      else dueMs = needsLastUpdate ? service.clockMs + LAST_UPDATE_AFTER_MS : Infinity;
    }
  }

  async #attempt(): Promise<void> {
    try {
      if (this.#stamp !== NO_SCHEDULE || this.#schedule.exists) await this.refresh();
      this.#failures = 0;
    } catch (error) {
      if (!(error instanceof ForwardError || error instanceof ProtocolError)) throw error;
      this.#failures++;
      this.#lastError = oneLine(error.message);
    }
  }
}
