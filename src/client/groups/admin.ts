// `client.groups`: creates, lists, describes and deletes groups, and brings back their dead letters.
import type { Reader } from '../../wire/bytes.ts';
import { descriptionOf, summaryOf } from '../../wire/described-groups.ts';
import * as wire from '../../wire/groups.ts';
import type { Layout } from '../../wire/layout.ts';
import { emptyResponse } from '../../wire/messages.ts';
import { Op } from '../../wire/ops.ts';
import { exchange } from '../call.ts';
import type { ClientContext, Exchange } from '../call.ts';
import { checkName, checkOptions, readStart } from '../options.ts';
import { GROUP, RETRY_DEAD } from './options.ts';
import type { GroupDescription, GroupOptions, GroupSummary, RetryDeadResult } from './types.ts';

function howTo<Q, A>(
  op: Op,
  request: Layout<Q>,
  answer: { read(r: Reader): A },
  retry: 'always' | 'certain',
): Exchange<Q, A> {
  return { op, request, answer, retry, feature: 'groups' };
}

const CREATE = howTo(Op.CREATE_GROUP, wire.createGroupRequest, wire.createGroupResponse, 'always');
const DESCRIBE = howTo(Op.DESCRIBE_GROUPS, wire.describeGroupsRequest, wire.describeGroupsResponse, 'always');
const DELETE = howTo(Op.DELETE_GROUP, wire.deleteGroupRequest, emptyResponse, 'certain');
const RETRY = howTo(Op.RETRY_DEAD, wire.retryDeadRequest, wire.retryDeadResponse, 'certain');

/** The groups in which workers share the records of a log. */
export class GroupAdmin {
  readonly #context: ClientContext;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /**
   * Creates a group, unless it exists with these settings, so an app may call it at every start. Rejects with
   * GROUP_EXISTS if it has others.
   */
  async create(log: string, group: string, options?: GroupOptions): Promise<{ created: boolean }> {
    const given = checkOptions('options', options, GROUP);
    const { from, value } = readStart(given.from);
    const { created } = await exchange(this.#context, CREATE, {
      ...this.#names(log, group),
      flags: given.byKey === true ? wire.GROUP_BY_KEY : 0,
      from: from as wire.CreateGroupRequest['from'],
      value,
      leaseMs: given.leaseMs ?? 0,
      maxAttempts: given.maxAttempts ?? 0,
      delayMs: given.delayMs ?? 0,
      maxDelayMs: given.maxDelayMs ?? 0,
      deadLog: given.deadLog ?? '',
    });
    return { created: created !== 0 };
  }

  /** The groups of a log, by name. */
  async list(log: string): Promise<GroupSummary[]> {
    const request = { log: checkName('log', log), group: '', logUid: this.#context.pins.get(log) };
    const { groups } = await exchange(this.#context, DESCRIBE, request);
    return groups.map((info) => summaryOf(log, info));
  }

  /** Rejects with GROUP_NOT_FOUND. */
  async describe(log: string, group: string): Promise<GroupDescription> {
    const { groups } = await exchange(this.#context, DESCRIBE, this.#names(log, group));
    return descriptionOf(log, groups[0]!);
  }

  /** Forgets which records are done. The log and the dead-letter log stay. */
  async delete(log: string, group: string): Promise<void> {
    await exchange(this.#context, DELETE, this.#names(log, group));
  }

  /** Gives new attempts to the dead letters that no earlier call has brought back, oldest first. */
  async retryDead(
    log: string,
    group: string,
    options?: { limit?: number | undefined },
  ): Promise<RetryDeadResult> {
    const { limit = 0 } = checkOptions('options', options, RETRY_DEAD);
    return exchange(this.#context, RETRY, { ...this.#names(log, group), maxRecords: limit });
  }

  #names(log: string, group: string): { log: string; group: string; logUid: Buffer | undefined } {
    return {
      log: checkName('log', log),
      group: checkName('group', group),
      logUid: this.#context.pins.get(log),
    };
  }
}
