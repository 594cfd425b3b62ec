// The requests that the workloads and the operator share.
import { walkBatches } from '../../../src/client/batches.ts';
import type { LogRecord } from '../../../src/client/types.ts';
import type { KafkaApi } from '../../../src/kafka/requests/api.ts';
import { type BatchOptions, buildBatch } from '../../../src/wire/batch.ts';
import { ErrorCode, hasCode, ProtocolError } from '../../../src/wire/errors.ts';
import type { Layout } from '../../../src/wire/layout.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import { From, Op } from '../../../src/wire/ops.ts';
import type { RecordInput } from '../../../src/wire/record.ts';
import { UNCOMPRESSED_ONLY } from '../../../src/wire/session/keyed-logs.ts';
import { DEFAULT_SETTINGS, type LogState, type SettingsChange } from '../../../src/wire/session/logs.ts';
import { demand } from '../core/failure.ts';
import { type Broker, startBroker } from '../kafka/broker.ts';
import { KafkaConnection } from '../kafka/connection.ts';
import { ignore } from '../mix/mix.ts';
import type { SimProcess } from '../node/process.ts';
import type { Client, RemedySite } from './site.ts';

function operation<Q, A>(op: Op, request: Layout<Q>, response: Layout<A>): Operation<Q, A> {
  return { op, request, response, retry: 'certain' };
}

const PRODUCE = operation(Op.PRODUCE, messages.produceRequest, messages.produceResponse);
export const TRIM = operation(Op.TRIM, messages.trimRequest, messages.trimResponse);
export const FENCE = operation(Op.FENCE, messages.fenceRequest, messages.fenceResponse);
export const INIT_PRODUCER = operation(
  Op.INIT_PRODUCER,
  messages.initProducerRequest,
  messages.initProducerResponse,
);
export const CREATE_LOG = operation(Op.CREATE_LOG, messages.createLogRequest, messages.createLogResponse);
export const RECOVER_LOG = operation(Op.RECOVER_LOG, messages.recoverLogRequest, messages.recoverLogResponse);
export const PREVIEW_RECOVERY = operation(
  Op.RECOVER_LOG,
  messages.recoverLogRequest,
  messages.recoveryPreviewResponse,
);

export async function create(client: Client, log: string): Promise<void> {
  const settings = { ...DEFAULT_SETTINGS, compressions: UNCOMPRESSED_ONLY };
  await client.call((logs) => logs.create(log, settings).catch(ignore(ErrorCode.LOG_EXISTS)));
  await stateOf(client, log);
}

export function alter(client: Client, log: string, change: SettingsChange): Promise<void> {
  return client.call((logs) => logs.alter({ log }, change));
}

export function stateOf(client: Client, log: string): Promise<LogState> {
  return client.call((logs) => logs.confirmedState({ log }));
}

/** Resolves with the offset of the record. */
export async function append(
  client: Client,
  log: string,
  record: RecordInput,
  { fence = 0, ...producer }: BatchOptions & { fence?: number } = {},
): Promise<number> {
  const batch = buildBatch([record], producer);
  return (await client.send(PRODUCE, { log, flags: 0, timeoutMs: 0, expectedOffset: NONE, fence, batch }))
    .baseOffset;
}

/** Resolves with 'OK', or with the code of the request's error. */
export async function outcomeOf(request: Promise<unknown>): Promise<string> {
  try {
    await request;
    return 'OK';
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return error.code;
  }
}

/** Returns the offset at which a reader continues after DATA_LOSS or a trim. Throws any other error. */
export function offsetAfter(error: unknown, offset: number): number {
  const range = error instanceof ProtocolError ? error.detail.range : undefined;
  const next = (hasCode(error, ErrorCode.DATA_LOSS) ? range?.committedEnd : range?.logStart) ?? 0;
  if (next <= offset) throw error;
  return next;
}

/** Reads a log, and skips the ranges that the server reports as lost. */
export async function readAll(client: Client, log: string): Promise<LogRecord[]> {
  const records: LogRecord[] = [];
  for (let offset = 0; offset < (await stateOf(client, log)).nextOffset;) {
    try {
      const start = { from: From.OFFSET, value: offset };
      const { batches } = await client.call((logs) =>
        logs.read({ log }, start, { maxBytes: 1 << 19, waitMs: 100 }),
      );
      const bytes = Buffer.concat(batches);
      const walk = walkBatches(bytes, 0, bytes.length, offset);
      demand(walk.error === null, 'read', () => `${log} at ${offset}: ${walk.error}`);
      for (const span of walk.spans) records.push(...(await span.records()));
      offset = walk.nextOffset;
    } catch (error) {
      offset = offsetAfter(error, offset);
    }
  }
  return records;
}

export async function readValues(client: Client, log: string): Promise<string[]> {
  return (await readAll(client, log)).map(({ value }) => String(value));
}

export function countOf(values: readonly string[], value: string): number {
  return values.filter((one) => one === value).length;
}

export function latestValue(
  records: readonly Pick<LogRecord, 'key' | 'value'>[],
  key: string,
): string | null {
  return records.findLast((record) => String(record.key) === key)?.value?.toString() ?? null;
}

const brokers = new WeakMap<SimProcess, Broker>();

export async function askKafka<Q, A>(site: RemedySite, api: KafkaApi<Q, A>, request: NoInfer<Q>): Promise<A> {
  const { node } = site.client;
  const broker = brokers.get(node.process!) ?? startBroker(node, 65_536);
  brokers.set(node.process!, broker);
  const connection = new KafkaConnection(site, 'app', broker);
  const response = await connection.call(api, request);
  connection.abandon();
  demand(response !== null, 'unavailable', () => `the node closed the connection during ${api.name}`);
  return response;
}
