// Keeps the limits and the scheduled records of a mirror current, and confirms that the mirror is ready for a promotion.
//
// Invariant: a failure here never stops the copying of records.
import { SyncGate } from '../../segment/gates.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import type { Stamps } from '../../wire/operations/mirror-readers.ts';
import { ForwardError } from '../forwards/retries.ts';
import { Confirmations } from './confirmations.ts';
import type { Copy } from './copy.ts';
import { limitsOf } from './limits.ts';
import { raiseLimits } from './raise-limits.ts';
import type { ReaderFollower } from './readers/follower.ts';
import { ScheduleFollower } from './schedule-follower.ts';
import { MirrorSession } from './session.ts';
import { alignTopic } from './setup.ts';
import type { SourceLog } from './source.ts';
import { stampOfLimits } from './stamps.ts';
import type { Mirror } from './task.ts';

interface Connection {
  readonly session: MirrorSession;
  readonly schedule: ScheduleFollower;
}

export class Standby {
  readonly confirmations: Confirmations;
  readonly #mirror: Mirror;
  readonly #copy: Copy;
  readonly #readers: ReaderFollower;
  readonly #scheduleTurns = new SyncGate(1);
  #connection: Connection | null = null;

  constructor(mirror: Mirror, copy: Copy, readers: ReaderFollower) {
    this.#mirror = mirror;
    this.#copy = copy;
    this.#readers = readers;
    this.confirmations = new Confirmations(mirror.service, () => this.#confirm());
  }

  /** Why the scheduled records are not being copied, or ''. */
  get scheduleTrouble(): string {
    return this.#connection?.schedule.trouble ?? '';
  }

  /** The mirror must have resumed in this source. */
  begin(source: SourceLog): void {
    const session = new MirrorSession(this.#mirror, this.#copy, source);
    this.#connection = {
      session,
      schedule: new ScheduleFollower(this.#mirror, this.#copy, session, this.#scheduleTurns),
    };
  }

  end(): void {
    if (this.#connection === null) return;
    this.#connection.session.isOpen = false;
    this.#connection.schedule.end();
    this.#connection = null;
  }

  notify(stamps: Stamps | null): void {
    if (this.#connection === null) return;
    const { session, schedule } = this.#connection;
    schedule.notify(stamps?.scheduleStamp ?? null);
    const known = this.#copy.sourceSettings;
    if (stamps === null || known === null || stamps.limitsStamp === stampOfLimits(limitsOf(known))) return;
    // After a failure, the next response has the stamp again.
    void this.#raiseLimits(session.source).catch(ignoreError([ForwardError, ProtocolError]));
  }

  async #raiseLimits(source: SourceLog): Promise<void> {
    const settings = await source.describe();
    await raiseLimits(this.#mirror, this.#copy, limitsOf(settings));
    this.#copy.sourceSettings = settings;
  }

  async #confirm(): Promise<void> {
    if (this.#connection === null) throw new ForwardError('retrying', 'it is not connected to its source');
    const { session, schedule } = this.#connection;
    const { source } = session;
    if (this.#copy.replica.descriptor.settings.partitionCount !== undefined)
      return alignTopic(this.#mirror, this.#copy, source);
    await session.reach((await source.range()).committedEnd);
    await this.#raiseLimits(source);
    await this.#readers.refresh();
    await schedule.refresh();
  }
}
