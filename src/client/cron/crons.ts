// `client.cron`: records that the server appends to a log on a recurring schedule.
import { Writer } from '../../wire/bytes.ts';
import * as wire from '../../wire/schedules/cron.ts';
import { cronStatusOf } from '../../wire/schedules/described-cron.ts';
import { ErrorCode, nullIf } from '../../wire/errors.ts';
import { contentOf } from '../../wire/groups/groups.ts';
import { NAME_SIZE_MAX } from '../../wire/limits.ts';
import * as ops from '../../wire/operations/cron.ts';
import { ArgumentSizeError, encodeRecord, type RecordInput, recordBytes } from '../../wire/record.ts';
import type { ClientContext } from '../call.ts';
import { invoke } from '../invoke.ts';
import { type Checks, checkName, checkOptions, name, text, whole, yesOrNo } from '../options.ts';
import type { Cron, CronOptions, CronQuery, CronReceipt } from './types.ts';

export const CRON_OPTIONS: Checks<CronOptions> = {
  expression: text(wire.EXPRESSION_SIZE_MAX),
  everyMs: whole(wire.EVERY_MS_MIN, wire.EVERY_MS_MAX),
  zone: text(NAME_SIZE_MAX),
  skipWhile: name,
};

const QUERY: Checks<CronQuery> = { records: yesOrNo };

/** Manages crons, which append a record on a recurring schedule. Available as `client.cron`. */
export class Crons {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /**
   * Creates or replaces a cron. If the schedule is unchanged, so is the next run, so every instance of an app
   * can call this at startup. Needs the permissions `admin` and `produce`.
   */
  async set(log: string, name: string, record: RecordInput, options: CronOptions): Promise<CronReceipt> {
    const {
      expression = '',
      everyMs = 0,
      zone = '',
      skipWhile = '',
    } = checkOptions('options', options, CRON_OPTIONS);
    if ((expression === '') === (everyMs === 0)) {
      throw new TypeError('options must have either expression or everyMs');
    }
    const fields = {
      ...this.#refOf(log, name),
      expression,
      everyMs,
      zone,
      skipWhile,
      record: encode(record),
    };
    const { flags, logUid, ...info } = await invoke(this.#context, ops.SET_CRON, fields);
    this.#context.pins.learn(log, logUid);
    const result = flags === 0 ? 'unchanged' : flags === wire.CRON_CREATED ? 'created' : 'changed';
    return { ...cronStatusOf(info), result };
  }

  /** Returns all crons of a log, sorted by name. */
  async list(log: string, query?: CronQuery): Promise<Cron[]> {
    const crons = await ops.allCrons((after) => this.#page(log, query, { name: '', after }));
    return crons.map(cronOf);
  }

  /** Returns null if the log has no cron of this name. */
  async get(log: string, name: string, query?: CronQuery): Promise<Cron | null> {
    const fields = { after: '', name: checkName('name', name) };
    const page = await this.#page(log, query, fields).catch(nullIf(ErrorCode.CRON_NOT_FOUND));
    return page?.crons.map(cronOf)[0] ?? null;
  }

  /** Appends the cron's record now, and returns its offset. Rejects with CRON_NOT_FOUND. */
  async run(log: string, name: string): Promise<{ offset: number }> {
    return invoke(this.#context, ops.RUN_CRON, this.#refOf(log, name), { mayDuplicate: true });
  }

  /** Returns false if the log had no cron of this name. Records that were already appended stay. */
  async delete(log: string, name: string): Promise<boolean> {
    return (
      (await invoke(this.#context, ops.DELETE_CRON, this.#refOf(log, name)).catch(
        nullIf(ErrorCode.CRON_NOT_FOUND),
      )) !== null
    );
  }

  async #page(
    log: string,
    query: CronQuery | undefined,
    range: { after: string; name: string },
  ): Promise<wire.ListCronsResponse> {
    const { pins } = this.#context;
    const flags = checkOptions('query', query, QUERY).records === true ? wire.WITH_RECORDS : 0;
    const fields = { log: checkName('log', log), logUid: pins.get(log), flags, ...range };
    const page = await invoke(this.#context, ops.LIST_CRONS, fields);
    pins.learn(log, page.logUid);
    return page;
  }

  #refOf(log: string, name: string): { log: string; name: string; logUid: Buffer | undefined } {
    return { log: checkName('log', log), name: checkName('name', name), logUid: this.#context.pins.get(log) };
  }
}

function encode(record: RecordInput): Buffer {
  const w = new Writer();
  encodeRecord(w, recordBytes(record));
  if (w.length <= wire.CRON_RECORD_SIZE_MAX) return w.view();
  throw new ArgumentSizeError(
    `the record has ${w.length} bytes; a cron's limit is ${wire.CRON_RECORD_SIZE_MAX}`,
  );
}

function cronOf(info: wire.CronInfo): Cron {
  return { ...cronStatusOf(info), record: contentOf(info.record) };
}
