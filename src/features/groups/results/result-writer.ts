// Appends records to a group's results log, which another node may lead, and retries after temporary failures.
//
// Invariant: a write ends within its time limit, even if the disk or the other node never responds.
import { GROUPS } from '../../../replica/modules/groups/groups.ts';
import type { HandoffTarget } from '../../../serve/handoffs.ts';
import { SERVER_IDENTITY } from '../../../serve/permissions/policy.ts';
import { NOT_QUEUED } from '../../../serve/tasks.ts';
import { BatchBuilder } from '../../../wire/batch.ts';
import { sizeAlone } from '../../../wire/dead-letter.ts';
import { ErrorCode, nullIf, ProtocolError } from '../../../wire/errors.ts';
import { resultsLogOf, resultsLogsOf } from '../../../wire/groups/job-outcomes.ts';
import { UNCOMPRESSED_ONLY } from '../../../wire/keys.ts';
import { NONE } from '../../../wire/limits.ts';
import type { RecordInput } from '../../../wire/record.ts';
import type { Logs } from '../../../wire/session/logs.ts';
import { NO_NOTE, Outcome } from '../../../wire/streams/stream.ts';
import { useOf } from '../dead-letters/dead-log.ts';
import type { Leader } from '../leader.ts';
import { createResultsLog } from './results-log.ts';
import { findResultsLog } from './results-name.ts';

/** The time limit of a write. It is below the request timeout, so the worker still gets a response. */
const WRITE_MS_MAX = 20_000;
/** The pause before a retry, and the interval at which a write checks whether it must end. */
const POLL_MS = 100;

interface Write {
  readonly logs: Logs;
  isOver: boolean;
}

export class ResultWriter {
  readonly #leader: Leader;
  readonly #group: string;
  /** The name of the results log. It is looked up together with the uid. */
  #log: string;
  /** The uid of the results log, once it is known to belong to this log. */
  #logUid: Buffer | null = null;
  #isFailing = false;

  constructor(leader: Leader, group: string) {
    this.#leader = leader;
    this.#group = group;
    this.#log = resultsLogOf(leader.replica.name, group);
  }

  /**
   * Resolves with true once the records are committed. After false, they may still be stored later. The write
   * ends early if this node loses leadership or `mustEnd` returns true.
   */
  async write(load: () => Promise<RecordInput[]>, mustEnd: () => boolean = () => false): Promise<boolean> {
    const leader = this.#leader;
    const { deadlines } = leader.service.parts;
    const untilMs = leader.nowMs + WRITE_MS_MAX;
    const write = { logs: leader.service.open(SERVER_IDENTITY), isOver: false };
    const timer = { bucket: NOT_QUEUED, deadlineMs: leader.nowMs + POLL_MS, expire: (): void => {} };
    try {
      await new Promise<void>((resolve, reject) => {
        timer.expire = (): void => {
          timer.deadlineMs = leader.nowMs + POLL_MS;
          if (leader.nowMs < untilMs && leader.leads && !mustEnd()) deadlines.add(timer);
          else reject(unusable(`${this.#log} did not accept the results in time`));
        };
        deadlines.add(timer);
        this.#appendAll(write, load).then(resolve, reject);
      });
      this.#isFailing = false;
      return true;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#warn(error.message);
      return false;
    } finally {
      deadlines.remove(timer);
      write.isOver = true;
      write.logs.end();
    }
  }

  /** A retry may store a record twice, which is harmless. */
  async #appendAll(write: Write, load: () => Promise<RecordInput[]>): Promise<void> {
    for (const batch of this.#batchesOf(await this.#withRetries(write, load))) {
      const target = await this.#withRetries(write, () => this.#append(write.logs, batch));
      await this.#withRetries(write, () => this.#leader.noteHandoff(write.logs, target));
    }
  }

  async #withRetries<T>(write: Write, work: () => Promise<T>): Promise<T> {
    const { deadlines } = this.#leader.service.parts;
    while (!write.isOver) {
      try {
        return await work();
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        const isGone = error.status === ErrorCode.LOG_NOT_FOUND && this.#logUid !== null;
        if (error.status === ErrorCode.LOG_CHANGED || isGone) this.#logUid = null;
        else if (!isTemporary(error)) throw error;
        if (isGone) continue;
      }
      const deadlineMs = this.#leader.nowMs + POLL_MS;
      await new Promise((expire) => deadlines.add({ bucket: NOT_QUEUED, deadlineMs, expire }));
    }
    throw new ProtocolError(ErrorCode.CANCELED);
  }

  *#batchesOf(records: readonly RecordInput[]): Generator<Buffer> {
    let builder = new BatchBuilder();
    for (const record of records) {
      if (builder.count > 0 && builder.size + sizeAlone(record) > this.#leader.context.maxBatchBytes) {
        yield builder.finish();
        builder = new BatchBuilder();
      }
      builder.add(record);
    }
    if (builder.count > 0) yield builder.finish();
  }

  async #append(logs: Logs, batch: Buffer): Promise<HandoffTarget> {
    const { replica } = this.#leader;
    if (this.#logUid === null) await this.#findLog(logs);
    const log = this.#log;
    if (this.#logUid === null) {
      const { logUid } = await logs.confirmedState({ log });
      // Refuse an unrelated log that has the results log's name, because its consumers could read the
      // results.
      if ((await useOf(logs, log, replica.name)) !== 'own') throw unusable(`${log} is not a results log`);
      this.#logUid = logUid;
    }
    const { outcome, logUid, nextOffset } = await logs.append(
      { log, logUid: this.#logUid },
      { batch, note: NO_NOTE, expectedOffset: NONE },
    );
    if (outcome !== Outcome.APPENDED) throw unusable(`${log} is closed or fenced`);
    return { log, logUid, nextOffset };
  }

  /** Creates the results log again if it was lost. A log that an operator has deleted may still be undeleted. */
  async #findLog(logs: Logs): Promise<void> {
    const { service, replica, context } = this.#leader;
    this.#log = await findResultsLog(service, replica.name, this.#group);
    const use = await useOf(logs, this.#log, replica.name);
    if (use === 'own') return;
    if (use === 'foreign') this.#log = resultsLogsOf(replica.name, this.#group)[1];
    const resultsMs = replica.modules.view(GROUPS).get(this.#group)?.resultsMs ?? 0;
    if (resultsMs === 0 || !(await this.#mayCreate(logs, resultsMs))) return;
    await createResultsLog(service, logs, { log: replica.name, group: this.#group }, this.#log, resultsMs);
    context.logEvent('warn', 'results log created again', { log: replica.name, group: this.#group });
  }

  async #mayCreate(logs: Logs, resultsMs: number): Promise<boolean> {
    const log = this.#log;
    const state = await logs.confirmedState({ log }).catch(nullIf(ErrorCode.LOG_NOT_FOUND));
    const { service } = this.#leader;
    if (state !== null) {
      // A recovery from an empty replica, or an interrupted creation, leaves only the settings of a results log.
      const settings = service.find(log, null)?.log.settings;
      return (
        state.nextOffset === 0 &&
        settings?.retainMs === resultsMs &&
        settings.compressions === UNCOMPRESSED_ONLY
      );
    }
    const deleted = service.parts.directory.listDeleted(log, true);
    // A log that `cluster recover` has given up has no final figures.
    return !deleted.some(({ name, figures }) => name === log && figures !== undefined);
  }

  #warn(reason: string): void {
    const { context, replica, leads } = this.#leader;
    if (this.#isFailing || !leads) return;
    this.#isFailing = true;
    context.logEvent('warn', 'results not stored', {
      log: replica.name,
      group: this.#group,
      reason,
      effect: 'the jobs are done, and their status says that the result is missing',
      remedy:
        `make the log ${this.#log} writable; if it was deleted, undelete it, or create it again with ` +
        `"sidelog group alter ${replica.name} ${this.#group} --results TIME"`,
    });
  }
}

function unusable(message: string): ProtocolError {
  return new ProtocolError(ErrorCode.WRONG_STATE, { message });
}

/** A failed disk read is INTERNAL. A full disk is not waited for, because finishing jobs is what frees space. */
function isTemporary({ retriable, status }: ProtocolError): boolean {
  return status === ErrorCode.INTERNAL || (retriable && status !== ErrorCode.STORAGE_FULL);
}
