// Group requests for the scripted clients of a simulated node (../../replica/support.ts).
import * as assert from 'uvu/assert';
import { buildBatch } from '../../../src/wire/batch.ts';
import { splitDeadHeaders } from '../../../src/wire/dead-letter.ts';
import * as wire from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { From, Op } from '../../../src/wire/ops.ts';
import { walkBatches } from '../../../src/client/batches.ts';
import { EMPTY, encode, World } from '../../replica/support.ts';

export const { DONE, AGAIN, RELEASE, DEAD } = wire.Settle;
export const { OK, ALREADY_SETTLED, TAKEN_OVER, EXPIRED, UNKNOWN_TOKEN } = wire.Outcome;

export const CREATE = {
  flags: 0,
  from: From.EARLIEST,
  value: 0,
  leaseMs: 0,
  maxAttempts: 0,
  delayMs: 0,
  maxDelayMs: 0,
  deadLog: '',
};

export const offsetsOf = (records) => records.map(({ offset }) => offset);
export const textOf = ({ record }) => String(wire.contentOf(record).value);

/** 'a:1' is the value a:1 with the key a. */
export function jobs(...values) {
  return buildBatch(
    values.map((value) => ({ value, key: value.includes(':') ? value.split(':')[0] : null })),
  );
}

export function numbered(count, prefix = '') {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}`);
}

export function ok(result) {
  assert.is(result.code, 'OK', result.error?.message);
  return result.value;
}

/** One connection that works for the group `mail` of the log `jobs`. */
export class Worker {
  constructor(client, names = {}) {
    this.client = client;
    this.names = { log: 'jobs', group: 'mail', ...names };
  }

  static async of(world, identity = {}, names = {}) {
    return new Worker(await world.connect(identity), names);
  }

  #call(op, request, fields, response) {
    return this.client.call(op, request, { ...this.names, ...fields }, response);
  }

  create(fields = {}) {
    const request = { ...CREATE, ...fields };
    return this.#call(Op.CREATE_GROUP, wire.createGroupRequest, request, wire.createGroupResponse);
  }

  delete() {
    return this.#call(Op.DELETE_GROUP, wire.deleteGroupRequest, {}, EMPTY);
  }

  describe(fields = {}) {
    return this.#call(Op.DESCRIBE_GROUPS, wire.describeGroupsRequest, fields, wire.describeGroupsResponse);
  }

  async show() {
    return ok(await this.describe()).groups[0];
  }

  async produce(...values) {
    return ok(await this.client.produce(this.names.log, jobs(...values)));
  }

  sendClaim(fields = {}) {
    const request = { ...this.names, maxRecords: 1, maxBytes: 0, waitMs: 0, leaseMs: 0, ...fields };
    return this.client.send(Op.CLAIM, encode(wire.claimRequest, request));
  }

  claimed(id) {
    return this.client.result(id, wire.claimResponse);
  }

  async tryClaim(fields = {}) {
    const id = this.sendClaim(fields);
    await this.client.world.settle();
    return this.claimed(id);
  }

  async claim(maxRecords = 1, fields = {}) {
    return ok(await this.tryClaim({ maxRecords, ...fields })).records;
  }

  sendSettle(records, action = DONE, fields = {}) {
    const settlements = records.map(({ token }) => ({ token, action, delayMs: NONE, error: '', ...fields }));
    return this.client.send(Op.SETTLE, encode(wire.settleRequest, { ...this.names, settlements }));
  }

  async trySettle(records, action, fields) {
    const id = this.sendSettle(records, action, fields);
    await this.client.world.settle();
    return this.client.result(id, wire.outcomesResponse);
  }

  async settle(records, action, fields) {
    return ok(await this.trySettle(records, action, fields)).outcomes;
  }

  async extend(records) {
    const tokens = records.map(({ token }) => token);
    return ok(await this.#call(Op.EXTEND, wire.extendRequest, { tokens }, wire.outcomesResponse)).outcomes;
  }

  retryDead(maxRecords = 0) {
    return this.#call(Op.RETRY_DEAD, wire.retryDeadRequest, { maxRecords }, wire.retryDeadResponse);
  }

  /** The records of the dead-letter log, with their added headers as `facts`. */
  async letters(log = 'jobs.mail.dead') {
    const { batches, startOffset } = ok(await this.client.fetch(log, { from: From.EARLIEST }));
    const { spans } = walkBatches(batches, 0, batches.length, startOffset);
    const records = spans.flatMap((span) => span.records());
    return records.map((record) => ({ ...record, ...splitDeadHeaders(record.headers) }));
  }

  hangUp() {
    this.client.session.peerClosed();
    return this.client.world.settle();
  }
}

/** A node with the log `jobs`, its group `mail`, and these records. */
export async function withGroup(settings = {}, values = [], options = {}) {
  const world = await World.start(options);
  const worker = await Worker.of(world);
  ok(await worker.client.createLog('jobs'));
  ok(await worker.create(settings));
  if (values.length > 0) await worker.produce(...values);
  return { world, worker };
}

export const replicaOf = (world, log = 'jobs') => world.node.directory.find(log).here.replica;
