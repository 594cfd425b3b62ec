// What a sound server does with a request.
import { errorFrame, okFrame } from '../../mock/answers.ts';
import type { Answer, MockLog } from '../../mock/store.ts';
import { parseBatches } from '../../wire/batch.ts';
import { tlv, u64 } from '../../wire/codec.ts';
import { TLV_NUMBER } from '../../wire/errors.ts';
import type { RequestOf } from '../../wire/layouts.ts';
import { LAYOUTS, NONE } from '../../wire/layouts.ts';
import { TLV_PREV_TERM } from './history.ts';
import { rangeTlv, ScriptedRead } from './read.ts';
import type { Fields, Request } from './request.ts';

export function carryOut(request: Request, send: (frame: Buffer) => void): void {
  const { connection, op, id, fields } = request;
  const { group } = connection.server;
  const reply = (answer: Answer): void =>
    send(
      'error' in answer
        ? errorFrame(LAYOUTS[op].op, id, answer.error, { tlv: answer.tlv })
        : okFrame(op, id, answer.fields),
    );
  const mismatch = mismatchOf(request);
  if (mismatch !== null) reply(mismatch);
  else if (op === 'GOAWAY') connection.drop();
  else if (op === 'CREDIT') connection.reads.get(id)?.credit(fields['add_bytes'] as number);
  else if (op === 'CANCEL') {
    connection.reads.get(id)?.end('CANCELED');
    group.cancel(request);
  } else if (op === 'CLAIM') group.claim(request, reply);
  else if (op === 'FETCH' || op === 'SUBSCRIBE') new ScriptedRead(request, send).step();
  else reply(answerTo(request));
}

function answerTo(request: Request): Answer {
  const { op, fields } = request;
  const { store, group, groups, keyed, tables } = request.connection.server;
  if (op === 'HELLO')
    return isForOtherCluster(request) ? { error: 'WRONG_CLUSTER' } : { fields: greet(request) };
  if (op === 'SETTLE') return { fields: group.settle(fields as RequestOf<'SETTLE'>) };
  if (op === 'EXTEND') return { fields: group.extend(fields as RequestOf<'EXTEND'>) };
  if (op === 'APPEND_ONCE') return keyed.append(request);
  if (op === 'SCHEDULE') return keyed.schedule(request);
  if (op === 'CREATE_GROUP' || op === 'DEFINE_GROUP') return groups.create(request);
  if (op === 'ALTER_GROUP') return groups.alter(request);
  if (op === 'DESCRIBE_GROUPS' || op === 'INSPECT_GROUPS') return groups.describe(request);
  if (op === 'DESCRIBE_BUDGET') return tables.describeBudget(request);
  if (op === 'DESCRIBE_COMPACTION') return tables.describeCompaction(request);
  return store.answer(op, fields);
}

function isForOtherCluster({ connection, fields }: Request): boolean {
  const wanted = fields['cluster_id'] as Buffer;
  return wanted.some((byte) => byte !== 0) && !wanted.equals(connection.server.hello.cluster_id);
}

function greet({ connection, fields }: Request): Fields {
  const { hello } = connection.server;
  const offer = fields as RequestOf<'HELLO'>;
  const minor = Math.min(hello.minor, offer.minor);
  connection.features = minor === 0 ? 0n : hello.features & offer.features;
  connection.maxFrame = offer.max_frame;
  return { ...hello, minor, features: connection.features, node: nodeName(connection.node) };
}

export function nodeName(address: string): string {
  return `node-${address.split(':').at(-1)}`;
}

/** The refusal of a request that means another log, another end of it, or another value of a position. */
function mismatchOf(request: Request): Answer | null {
  const { log: name, expected_offset: expected = NONE, batch } = request.fields;
  if (typeof name !== 'string') return null;
  const log = request.connection.server.store.log(name);
  if (request.tlv(TLV_NUMBER.log_uid)?.equals(log.uid) === false) {
    return { error: 'LOG_CHANGED', tlv: tlv(TLV_NUMBER.log_uid, log.uid) };
  }
  if (request.op === 'PUT_POSITION') return positionMismatchOf(request, log);
  if (request.op !== 'PRODUCE' || expected === NONE || expected === log.end) return null;
  // A producer's batch may be a duplicate, which is judged first.
  if (parseBatches(batch as Buffer)[0]!.producer.id !== 0n) return null;
  return { error: 'OFFSET_MISMATCH', tlv: tlv(TLV_NUMBER.next_offset, u64(log.end)) };
}

function positionMismatchOf(request: Request, log: MockLog): Answer | null {
  const { name, offset, expected } = request.fields as RequestOf<'PUT_POSITION'>;
  const term = request.tlv(TLV_PREV_TERM)?.readBigUInt64BE();
  const history = request.connection.server.historyOf(request.fields['log']);
  if (term !== undefined && (offset > log.end || term !== history.termAt(offset - 1n))) {
    return { error: 'LOG_CHANGED', tlv: rangeTlv(log) };
  }
  const current = log.positions.get(name) ?? 0n;
  if (expected === NONE || expected === current) return null;
  return { error: 'POSITION_MISMATCH', tlv: tlv(TLV_NUMBER.next_offset, u64(current)) };
}
