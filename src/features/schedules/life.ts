// Ties the lifecycle of a schedule log to its target. The target's leader creates the schedule log on first
// use, and restores it from the trash after an undelete. The schedule log's own leader deletes it once the
// target is gone. Both leaders check again after a crash, so the two steps need not be atomic.
//
// A schedule log is named after its target's stored name, which a growth does not change.
//
// Invariant: a schedule log is created only when it is certain that the series has none, in use or in the
// trash.
import { DiskError, isShortage } from '../../index/disk.ts';
import type { Node } from '../../node/node.ts';
import type { LogSlot } from '../../node/logs/opener.ts';
import { SCHEDULE } from '../../replica/modules/schedules/schedule.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { plainSettings } from '../../replica/settings.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { SCHEDULE_LOG_PREFIX, seriesPrefix, targetOf } from '../../wire/schedules/schedule-log.ts';

/** The smallest allowed segment size, because disk space is freed only in whole segments. */
const SEGMENT_BYTES = 1024 * 1024;
const CONFIRM_MS = 5_000;

export class ScheduleLogs {
  readonly #node: Node;
  /** The lookups in progress, by series. */
  readonly #seeking = new Map<string, Promise<boolean>>();
  /** For each log without a schedule log, the version of the log directory at which that was checked. */
  readonly #hadNone = new WeakMap<LogReplica, number>();
  /** The series of each undeleted log that has been open, or '' if it has none. */
  readonly #series = new WeakMap<LogSlot, string>();

  constructor(node: Node) {
    this.#node = node;
  }

  /**
   * Called on the target's leader. Returns the name of the schedule log, after restoring or creating the log
   * if necessary. Returns null if there is none and `mayCreate` is false. Rejects with ProtocolError.
   */
  async find(target: LogReplica, series: string, mayCreate: boolean): Promise<string | null> {
    const name = seriesPrefix(series) + target.descriptor.name;
    if (this.#node.directory.find(name) !== null) return name;
    for (;;) {
      const other = this.#seeking.get(series);
      const seeking =
        other ?? this.#seek(target, series, mayCreate).finally(() => this.#seeking.delete(series));
      this.#seeking.set(series, seeking);
      if (await seeking) return name;
      if (!mayCreate) return null;
    }
  }

  /** Called about once a second for every open log that is not a schedule log. */
  watch(target: LogReplica, slot: LogSlot): void {
    const { modules } = target.state;
    const series = modules.has(SCHEDULE) ? modules.of(SCHEDULE).series : '';
    if (slot.descriptor.undeletedAs !== undefined) this.#series.set(slot, series);
    if (series === '') return;
    const { directory } = this.#node;
    const { version } = directory;
    if (directory.find(seriesPrefix(series) + target.descriptor.name) !== null) return;
    if (target.condition.writes !== 0 || this.#seeking.has(series) || this.#hadNone.get(target) === version)
      return;
    this.find(target, series, false).then(
      (name) => name === null && this.#hadNone.set(target, version),
      (error: unknown) => {
        if (!(error instanceof ProtocolError)) throw error;
      },
    );
  }

  /**
   * Whether an undeleted log must be opened. Its schedule log may be in the trash, and only its state can
   * tell.
   */
  mustLookAt(slot: LogSlot): boolean {
    const { directory } = this.#node;
    const series = this.#series.get(slot);
    if (slot.descriptor.undeletedAs === undefined || series === '') return false;
    if (series === undefined) return directory.listDeleted(SCHEDULE_LOG_PREFIX).length > 0;
    const prefix = seriesPrefix(series);
    return directory.find(prefix + slot.descriptor.name) === null && directory.listDeleted(prefix).length > 0;
  }

  /** Rejects with ProtocolError or DiskError. */
  async deleteOrphan({ name, descriptor }: LogReplica): Promise<void> {
    const { directory, replicas } = this.#node;
    const target = targetOf(name);
    // A node that bootstraps a cluster adds its logs to the catalog in batches, so the target may not be
    // listed yet.
    if (directory.find(target) === null && replicas.slots().some((slot) => slot.descriptor.name === target))
      return;
    const place = directory.find(name);
    if (place?.log.uid === descriptor.uid) await directory.delete(place);
  }

  async #seek(target: LogReplica, series: string, mayCreate: boolean): Promise<boolean> {
    try {
      return await this.#bringBack(target, series, mayCreate);
    } catch (error) {
      throw refusalOf(error);
    }
  }

  async #bringBack(target: LogReplica, series: string, mayCreate: boolean): Promise<boolean> {
    const { directory, context } = this.#node;
    const prefix = seriesPrefix(series);
    const name = prefix + target.descriptor.name;
    const absence = await new Promise<ProtocolError>((resolve) => {
      directory.confirm(name, null, (code, options) => resolve(new ProtocolError(code, options)));
    });
    if (directory.find(name) !== null) return true;
    if (absence.status !== ErrorCode.LOG_NOT_FOUND) throw absence;
    // Confirm that the target log still exists. Its deletion would also explain the missing schedule log.
    await target.modules.confirmed(context.clock.monotonicMs() + CONFIRM_MS);
    // If the target log was undeleted under a new name, its schedule log may still have the old one. Rename
    // the schedule log by deleting and undeleting it.
    const [misnamed] = directory.list(prefix);
    if (misnamed?.log.name === name) return true;
    if (misnamed !== undefined) await directory.delete(misnamed);
    if (directory.isUnsettled(prefix)) throw new ProtocolError(ErrorCode.LOG_EXISTS);
    const [deleted] = directory.listDeleted(prefix);
    if (deleted !== undefined) {
      await directory.undelete(name, deleted.uid);
    } else if (mayCreate) {
      const settings = { retainBytes: 0, retainMs: 0, segmentBytes: SEGMENT_BYTES };
      await directory.create(name, { ...plainSettings(target.descriptor.settings), ...settings });
    }
    return deleted !== undefined || mayCreate;
  }
}

/**
 * Translates an error for the client, whose request had no effect and who does not know about the schedule
 * log.
 */
function refusalOf(error: unknown): unknown {
  if (error instanceof DiskError) {
    return new ProtocolError(isShortage(error) ? ErrorCode.STORAGE_FULL : ErrorCode.BEHIND, {
      message: error.message,
    });
  }
  if (!(error instanceof ProtocolError) || error.status === ErrorCode.STORAGE_FULL) return error;
  if (error.status === ErrorCode.INVALID_ARGUMENT || error.status === ErrorCode.LOG_STOPPED) {
    const message = `scheduled records need a log of their own, which is unavailable: ${error.message}`;
    return new ProtocolError(error.status, { ...error.detail, message });
  }
  return new ProtocolError(ErrorCode.NO_LEADER, {
    message: 'the scheduled records of this log are not ready yet',
  });
}
