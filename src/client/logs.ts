// `client.logs` and `client.positions`: the management of logs, and the named offsets stored with a log.
import type { Reader } from '../wire/bytes.ts';
import { ErrorCode, nullIf, ProtocolError } from '../wire/errors.ts';
import { NONE, U16_MAX } from '../wire/limits.ts';
import {
  alterLogRequest, createLogRequest, createLogResponse, deleteLogRequest, describeLogRequest, describeLogResponse, emptyResponse,
  getPositionRequest, getPositionResponse, listLogsRequest, listLogsResponse, listPositionsRequest,
  putPositionRequest, putPositionResponse, recoverLogRequest, recoverLogResponse, recoveryPreviewResponse,
  transferLeaderRequest, transferLeaderResponse, trimRequest, trimResponse,
} from '../wire/messages.ts';
import type { CreateLogRequest, LogInfo } from '../wire/messages.ts';
import { UNFENCE } from '../wire/operations/fence.ts';
import { Op } from '../wire/ops.ts';
import { readPositionList, withSoftFlag } from '../wire/operations/position-list.ts';
import { checkNumber } from '../wire/record.ts';
import { compressionMask } from './batches.ts';
import { describeBudget, hasBudgetSettings, requireBudgets, setBudget } from './budget.ts';
import { exchange, exchangeList, uidFor } from './call.ts';
import type { ClientContext } from './call.ts';
import { type CompactionStatus, describeCompaction, enableCompaction, requireCompaction, requirePlainLog } from './compaction/settings.ts';
import { fetchRecords } from './fetch.ts';
import { setKeyWindow } from './idempotency.ts';
import { invoke } from './invoke.ts';
import { describeKeyIndex, type KeyIndexStatus, requireKeyIndexes, setKeyIndex } from './keys.ts';
import { logDescriptionOf } from './log-description.ts';
import { checkName, checkOptions, CONSISTENCY, LIST_LOGS, LOG_ALTERATION, LOG_SETTINGS, LOG_UID, parseUid, POSITION, text, wantsCurrent } from './options.ts';
import { durabilityCode } from './producer/producer-batch.ts';
import type { CurrentLogSettings, LogAlteration, LogDescription, LogSettings, PositionEntry } from './types.ts';

/** Creates, lists, describes, alters, trims, deletes and restores logs. */
export class LogAdmin {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /**
   * Makes a log; resolves when it takes records. Rejects with LOG_EXISTS, INVALID_ARGUMENT. After a lost
   * connection the outcome is unknown: describe the log to find out.
   */
  async create(log: string, settings?: LogSettings): Promise<{ logUid: string }> {
    const given = checkOptions('settings', settings, LOG_SETTINGS);
    // This check comes first, so that a server without budgets is not left with a log that lacks its budget.
    if (hasBudgetSettings(given)) await requireBudgets(this.#context, checkName('log', log));
    const created = await this.#create(log, given);
    if (hasBudgetSettings(given)) await setBudget(this.#context, log, given);
    if (given.idempotencyWindowMs !== undefined) await setKeyWindow(this.#context, log, given.idempotencyWindowMs);
    return created;
  }

  #create(log: string, given: LogSettings): Promise<{ logUid: string }> {
    if (given.compact === true) return this.#createCompacted(checkName('log', log), given);
    if (given.keyIndex === true) return this.#createWithKeyIndex(checkName('log', log), given);
    return this.#make({
      log: checkName('log', log),
      durability: durabilityCode(given.durability ?? 'fsync'),
      replication: given.replication ?? 0,
      intervalMs: given.intervalMs ?? 0,
      retainBytes: given.retainBytes ?? 0,
      retainMs: given.retainMs ?? 0,
      segmentBytes: given.segmentBytes ?? 0,
      compressions: compressionMask(given.compressions ?? []),
    });
  }

  /**
   * Creates the log, or applies the given settings to it if it exists. Every process can call this at startup.
   * `durability`, `intervalMs` and `segmentBytes` apply only at creation, and cause a warning if the log has other values.
   * The call fails instead if it asks for the durability `fsync`, and the log has a weaker one.
   */
  async ensure(log: string, settings: LogSettings = {}): Promise<{ created: boolean }> {
    try {
      await this.create(log, settings);
      return { created: true };
    } catch (error) {
      if (!(error instanceof ProtocolError && error.status === ErrorCode.LOG_EXISTS)) throw error;
    }
    await this.#checkFixedSettings(log, settings);
    const { retainBytes, retainMs, replication, keyIndex, compact, idempotencyWindowMs, budgetBytes, dropRead } = settings;
    const compressions = settings.compressions ?? (keyIndex === true || compact === true ? ['none' as const] : undefined);
    await this.alter(log, { retainBytes, retainMs, replication, compressions, keyIndex, compact, idempotencyWindowMs, budgetBytes, dropRead });
    return { created: false };
  }

  async #checkFixedSettings(log: string, settings: LogSettings): Promise<void> {
    const given = (['durability', 'intervalMs', 'segmentBytes'] as const).filter((name) => settings[name]);
    if (given.length === 0) return;
    const current = await this.#describe(log);
    if (settings.durability === 'fsync' && current.durability !== 'fsync') {
      const message = `the log ${log} exists with the durability ${current.durability}, which cannot be changed to fsync: use another log`;
      throw new ProtocolError(ErrorCode.LOG_EXISTS, { field: 'durability', message });
    }
    for (const name of given.filter((name) => settings[name] !== current[name])) {
      this.#context.warnOnce?.(`${name} is ignored because the log ${log} exists with the value ${current[name]}, which cannot be changed`);
    }
  }

  /**
   * Returns every setting, including those that `describe` lacks. The log must have a leader. `replication` is 0 if the
   * log has the default, so passing the result to `ensure` changes nothing. `describe` has the number in force.
   */
  async settings(log: string): Promise<CurrentLogSettings> {
    const { logUid, durability, intervalMs, replication, retainBytes, retainMs, segmentBytes, compressions } = await this.describe(log);
    const { budgetBytes, dropRead, keyIndex, compact, idempotencyWindowMs, requestedReplication } =
      await describeBudget(this.#context, log, { logUid: parseUid(logUid), withReplication: true });
    return {
      durability,
      intervalMs,
      replication: (requestedReplication ?? replication) as CurrentLogSettings['replication'],
      retainBytes,
      retainMs,
      segmentBytes,
      compressions: [...compressions],
      keyIndex: keyIndex !== 0,
      compact: compact === true,
      budgetBytes,
      dropRead: dropRead !== 0,
      idempotencyWindowMs,
    };
  }

  /** Everything that could refuse the index is checked first, so that a refusal leaves no log behind. */
  async #createWithKeyIndex(log: string, settings: LogSettings): Promise<{ logUid: string }> {
    const { durability = 'fsync', compressions = [] } = settings;
    if (durability !== 'fsync' || compressions.some((name) => name !== 'none')) {
      const message = 'a log with a key index needs the durability fsync, and cannot accept compressed batches';
      throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message });
    }
    await requireKeyIndexes(this.#context, log);
    const created = await this.#create(log, { ...settings, compressions: ['none'], keyIndex: undefined });
    await setKeyIndex(this.#context, log, true);
    return created;
  }

  /** The log gets its retention time last, so that a failure leaves no log that deletes current values. */
  async #createCompacted(log: string, settings: LogSettings): Promise<{ logUid: string }> {
    await requireCompaction(this.#context, log, { ...settings, retainMs: settings.retainMs ?? 0 });
    const created = await this.#createWithKeyIndex(log, { ...settings, compact: undefined, retainMs: 0 });
    await enableCompaction(this.#context, log, settings.retainMs);
    return created;
  }

  /** Whether the log is compacted, its live keys and garbage, and any erasure that is overdue. */
  async compaction(log: string): Promise<CompactionStatus> {
    return describeCompaction(this.#context, checkName('log', log));
  }

  /** Whether the log has a key index, and how far the leader has built it. */
  async keyIndex(log: string): Promise<KeyIndexStatus> {
    return describeKeyIndex(this.#context, checkName('log', log));
  }

  /** Restores a deleted log as `log`, with a new uid. `list({ trash: true })` shows the uids of deleted logs. */
  async restore(log: string, deletedUid: string): Promise<{ logUid: string }> {
    const restoreUid = parseUid(deletedUid, 'deletedUid');
    const unused = { retainBytes: 0, retainMs: 0, segmentBytes: 0, intervalMs: 0, compressions: 0 };
    return this.#make({ log: checkName('log', log), durability: 1, replication: 0, ...unused, restoreUid });
  }

  /** Logs whose name begins with `prefix`, by name; `trash`: the deleted ones that can be restored. */
  async list(options?: { prefix?: string | undefined; trash?: boolean | undefined }): Promise<LogDescription[]> {
    const { prefix = '', trash } = checkOptions('options', options, LIST_LOGS);
    const how = { op: Op.LIST_LOGS, request: listLogsRequest, answer: LISTED, retry: 'always' as const };
    const request = { prefix, trash: trash === true ? (true as const) : undefined };
    const frames = await exchangeList(this.#context, how, request);
    return frames.flat();
  }

  #describe(log: string, current?: true): Promise<LogDescription> {
    const how = { op: Op.DESCRIBE_LOG, request: describeLogRequest, answer: DESCRIBED, retry: 'always' as const };
    return exchange(this.#context, how, { log: checkName('log', log), current });
  }

  /**
   * Returns the log's offsets, settings and replicas, including every change that was acknowledged before the call.
   * With `linearizable: false`, the description may be stale, and the call needs no leader.
   */
  async describe(log: string, options?: { linearizable?: boolean | undefined }): Promise<LogDescription> {
    const description = await this.#describe(log, wantsCurrent(checkOptions('options', options, CONSISTENCY)));
    this.#context.pins.learn(log, Buffer.from(description.logUid, 'hex'));
    return description;
  }

  /** Changes what is given and leaves the rest as it is. */
  async alter(log: string, changes: LogAlteration): Promise<void> {
    const given = checkOptions('changes', changes, LOG_ALTERATION);
    if (given.compact === false) await requirePlainLog(this.#context, checkName('log', log));
    if (given.compact === true) {
      await requireCompaction(this.#context, checkName('log', log), given);
      // The retention time would delete current values if it took effect before compaction.
      await this.alter(log, { ...given, compact: undefined, retainMs: undefined, keyIndex: undefined });
      return enableCompaction(this.#context, log, given.retainMs);
    }
    const { retainBytes = NONE, retainMs = NONE, replication = 0, compressions = [] } = given;
    if (hasBudgetSettings(given)) await requireBudgets(this.#context, checkName('log', log));
    // First, because a cluster that is not upgraded refuses it.
    if (given.idempotencyWindowMs !== undefined) {
      await setKeyWindow(this.#context, checkName('log', log), given.idempotencyWindowMs);
    }
    // The index excludes compression, so it is disabled before the other settings change, and enabled afterwards.
    if (given.keyIndex === false) await setKeyIndex(this.#context, checkName('log', log), false);
    if (given.keyIndex === true) await requireKeyIndexes(this.#context, checkName('log', log));
    const how = { op: Op.ALTER_LOG, request: alterLogRequest, answer: emptyResponse, retry: 'always' as const };
    await exchange(this.#context, how, {
      log: checkName('log', log),
      retainBytes,
      retainMs,
      replication,
      compressions: compressionMask(compressions),
    });
    if (given.keyIndex === true) await setKeyIndex(this.#context, log, true);
    // Drop-read deletes records, so it is set only after every other change was accepted.
    if (hasBudgetSettings(given)) await setBudget(this.#context, log, given);
  }

  /** Deletes a log. With `logUid`, LOG_CHANGED if another log has the name now. */
  async delete(log: string, options?: { logUid?: string | undefined }): Promise<void> {
    const given = checkOptions('options', options, LOG_UID);
    const logUid = given.logUid === undefined ? undefined : parseUid(given.logUid);
    const how = { op: Op.DELETE_LOG, request: deleteLogRequest, answer: emptyResponse, retry: 'certain' as const };
    await exchange(this.#context, how, { log: checkName('log', log), logUid });
    this.#context.pins.forget(log);
  }

  /** Deletes a log all of whose copies are on dead nodes, for which `delete` would wait. Needs `admin`. The op is sidelog's own. */
  async abandon(log: string): Promise<void> {
    await exchange(this.#context, { op: Op.ABANDON_LOG, request: deleteLogRequest, answer: emptyResponse, retry: 'certain' }, { log: checkName('log', log) });
    this.#context.pins.forget(log);
  }

  /**
   * Checks and repairs the replica that `recover` would continue from, which can take as long as reading the log.
   * Resolves with what the recovery would do, and with what it would lose or repeat. Needs `admin`.
   */
  async previewRecovery(log: string): Promise<{ effect: string; losses: string[] }> {
    text(U16_MAX)('log', log);
    const how = { op: Op.RECOVER_LOG, request: recoverLogRequest, answer: recoveryPreviewResponse, retry: 'certain' as const };
    for (;;) {
      const { isChecked, effect, losses } = await exchange(this.#context, how, { log, preview: true });
      if (isChecked) return { effect, losses };
    }
  }

  /**
   * Continues a log whose replicas are too damaged to elect a leader, under a new `logUid`, which is empty if no replica
   * was readable. Acknowledged records may be lost, as `effect` explains. Needs `admin`. The op is sidelog's own.
   */
  async recover(log: string): Promise<{ logUid: string; effect: string }> {
    text(U16_MAX)('log', log);
    const how = { op: Op.RECOVER_LOG, request: recoverLogRequest, answer: recoverLogResponse, retry: 'certain' as const };
    const { logUid, effect } = await exchange(this.#context, how, { log });
    this.#context.pins.forget(log);
    return { logUid, effect };
  }

  /**
   * Deletes the records before `offset`, rounded down to the start of a batch; resolves with the new log start.
   * Rejects with OFFSET_OUT_OF_RANGE, and deletes nothing, when the log does not reach that far.
   */
  async trim(log: string, offset: number, options?: { logUid?: string | undefined }): Promise<number> {
    const { logUid } = checkOptions('options', options, LOG_UID);
    checkNumber('offset', offset);
    // A server takes any offset beyond the end for all records; here it is a slip, such as a time in the place of an offset.
    const known = await this.describe(log);
    // The description from a follower of release 0.10 may lag. The read fails without the permission to consume.
    const readEnd = () => fetchRecords(this.#context, log, { from: 'next', linearizable: true }).catch(() => known);
    const { committedEnd } = offset > known.committedEnd ? await readEnd() : known;
    if (offset > committedEnd) {
      const message = `offset ${offset} is beyond the end, ${committedEnd}: no record was deleted (log ${log})`;
      throw new ProtocolError(ErrorCode.OFFSET_OUT_OF_RANGE, { message });
    }
    const how = { op: Op.TRIM, request: trimRequest, answer: trimResponse, retry: 'always' as const };
    return (await exchange(this.#context, how, { log, offset, logUid: uidFor(this.#context, log, logUid) })).logStart;
  }

  /**
   * Lets the log accept appends without a token again. All earlier tokens stay refused, and the next fence must exceed
   * `highestToken`. Needs `admin`.
   */
  async unfence(log: string): Promise<{ highestToken: number }> {
    return invoke(this.#context, UNFENCE, { log: checkName('log', log), logUid: this.#context.pins.get(log) });
  }

  /** Hands the leadership of a log to `node`, or to any other node. */
  async transferLeader(log: string, node = ''): Promise<{ leader: string; term: number }> {
    const [request, answer] = [transferLeaderRequest, transferLeaderResponse];
    const how = { op: Op.TRANSFER_LEADER, request, answer, retry: 'certain' as const };
    text(U16_MAX)('node', node);
    return exchange(this.#context, how, { log: checkName('log', log), node });
  }

  async #make(request: CreateLogRequest): Promise<{ logUid: string }> {
    const how = { op: Op.CREATE_LOG, request: createLogRequest, answer: CREATED, retry: 'certain' as const };
    const uid = await exchange(this.#context, how, request);
    this.#context.pins.set(request.log, uid);
    return { logUid: uid.toString('hex') };
  }
}

export interface PositionOptions {
  /** Store only if the position has this value now, else POSITION_MISMATCH. One that does not exist counts as 0. */
  expected?: number | undefined;
  /**
   * For `put`: the term of the record before the offset. If a rollback has removed that record, the call fails with
   * LOG_CHANGED. Default: that record's term, if it is among the records that this client read last from the log.
   */
  prevTerm?: number | undefined;
  /** Uid (hex) of the log that is meant. Default: the one this client has seen under the name. */
  logUid?: string | undefined;
}

/** Named offsets that are stored with a log: where a reader continues. */
export class Positions {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** The offset to read next, or null when there is no such position. */
  async get(log: string, name: string, options?: Pick<PositionOptions, 'logUid'>): Promise<number | null> {
    const { logUid } = checkOptions('options', options, LOG_UID);
    const { pins } = this.#context;
    const answer = {
      read: (r: Reader): number => {
        const { offset, logUid } = getPositionResponse.read(r);
        pins.learn(log, logUid);
        return offset;
      },
    };
    const how = { op: Op.GET_POSITION, request: getPositionRequest, answer, retry: 'always' as const };
    const request = { log: checkName('log', log), name: checkName('name', name), logUid: uidFor(this.#context, log, logUid) };
    return exchange(this.#context, how, request).catch(nullIf(ErrorCode.POSITION_NOT_FOUND));
  }

  /** Stores the offset to read next; it may be lower than before. With `expected` it is a compare-and-set. */
  async put(log: string, name: string, offset: number, options?: PositionOptions): Promise<void> {
    await this.#store(log, name, checkNumber('offset', offset), options);
  }

  /** Removes a position, if it exists. */
  async delete(log: string, name: string, options?: PositionOptions): Promise<void> {
    await this.#store(log, name, NONE, options);
  }

  /** All positions of a log, by name. The list includes soft positions, which `get` does not return. */
  async list(log: string): Promise<PositionEntry[]> {
    const answer = { read: (r: Reader): PositionEntry[] => readPositionList(r).map(withSoftFlag) };
    const how = { op: Op.LIST_POSITIONS, request: listPositionsRequest, answer, retry: 'always' as const };
    const request = { log: checkName('log', log), logUid: this.#context.pins.get(log), withSoft: true as const };
    const frames = await exchangeList(this.#context, how, request);
    return frames.flat();
  }

  async #store(log: string, name: string, offset: number, options: PositionOptions | undefined): Promise<void> {
    const { expected = NONE, logUid, prevTerm } = checkOptions('options', options, POSITION);
    // Storing the same offset twice changes nothing. But a compare-and-set that is sent again after an
    // unknown outcome could find its own success, and would report a mismatch.
    const retry = expected === NONE ? ('always' as const) : ('certain' as const);
    const how = { op: Op.PUT_POSITION, request: putPositionRequest, answer: putPositionResponse, retry };
    const names = { log: checkName('log', log), name: checkName('name', name) };
    const uid = uidFor(this.#context, log, logUid);
    const term = prevTerm ?? this.#context.pins.termOfPosition(log, uid, offset);
    await exchange(this.#context, how, { ...names, offset, expected, logUid: uid, prevTerm: term });
  }
}

// The answers, without views of the received frame.
const CREATED = { read: (r: Reader): Buffer => createLogResponse.read(r).logUid };
const DESCRIBED = { read: (r: Reader): LogDescription => descriptionOf(describeLogResponse.read(r)) };
const LISTED = { read: (r: Reader): LogDescription[] => listLogsResponse.read(r).logs.map(descriptionOf) };

function descriptionOf(info: LogInfo & { partitions?: number | undefined }): LogDescription {
  return { ...logDescriptionOf(info), ...(info.partitions !== undefined && { partitions: info.partitions }) };
}
