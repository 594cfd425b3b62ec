// The adapter of the TypeScript client for the conformance suite: see docs/conformance-clients.md.
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import type { Job, LogRecord, Producer, ReadFrom } from '../../../src/client/client.ts';
import { Client, SidelogError } from '../../../src/client/client.ts';
import { toCamelCase, toSnakeCase } from './capability-command.ts';
import { CAPABILITIES } from './typescript-capabilities.ts';

interface Command {
  n: number;
  do: string;
  addresses: string[];
  token?: string;
  ca?: string;
  log: string;
  value: string;
  key?: string;
  headers?: [string, string][];
  idempotency_key?: string;
  after_ms: number;
  name: string;
  values: string[];
  from: number;
  position?: string;
  count?: number;
  group: string;
  parallel: number;
  offset: number;
  error?: string;
  grace_ms: number;
  lease_ms?: number;
  max_attempts?: number;
  variables: Record<string, string>;
}

let client: Client;
const producers = new Map<string, Producer>();
const finishers = new Map<number, (error?: string) => void>();
const stopping = new AbortController();

const say = (message: object): boolean => process.stdout.write(`${JSON.stringify(message)}\n`);

async function read({ log, from: offset, position, count }: Command): Promise<object> {
  const records: LogRecord[] = [];
  const damage: string[] = [];
  const onBadBatch = (error: Error): number => damage.push((error as SidelogError).code);
  let from: ReadFrom = position === undefined ? { offset } : { position };
  let expected: number | undefined;
  if (count !== undefined) {
    for await (const record of client.subscribe(log, { from, onBadBatch })) {
      if (records.push(record) === count) break;
    }
  }
  for (let isAtEnd = count !== undefined; !isAtEnd;) {
    const got = await client.fetch(log, { from, onBadBatch });
    expected ??= got.startOffset;
    records.push(...got.records);
    from = { offset: got.nextOffset };
    isAtEnd = got.nextOffset >= got.committedEnd;
  }
  if (position !== undefined)
    await client.positions.put(log, position, records.at(-1)!.offset + 1, { expected });
  const shown = records.map(({ offset, value, key, headers, appendTime, copy }) => ({
    offset,
    copy,
    append_time: appendTime,
    value: value?.toString() ?? null,
    key: key?.toString(),
    headers: headers.map((pair) => pair.map(String)),
  }));
  return { records: shown, damage };
}

function handle({ offset, value }: LogRecord, { attempt, signal }: Partial<Job>): Promise<void> {
  say({ event: 'job', offset, value: String(value), attempt });
  signal?.addEventListener('abort', () => say({ event: 'lost', offset }));
  return new Promise((resolve, reject) => {
    finishers.set(offset, (error) => (error === undefined ? resolve() : reject(new Error(error))));
  });
}

async function consume({ log, position }: Command): Promise<void> {
  const subscription = client.subscribe(log, { from: { position: position! } });
  for await (const record of subscription) {
    await handle(record, {});
    await client.positions.put(log, position!, record.offset + 1, { expected: record.offset });
    if (record.offset + 1 === subscription.committedEnd) return;
  }
}

const COMMANDS: Record<string, (command: Command) => unknown> = {
  connect({ addresses, token, ca }) {
    client = new Client({
      address: addresses,
      token,
      tls: ca === undefined ? undefined : { ca: readFileSync(ca) },
    });
    return client.opened();
  },
  connect_from_environment({ variables }) {
    Object.assign(process.env, variables);
    client = new Client();
    return client.opened();
  },
  async append({ log, value, key, headers, idempotency_key: idempotencyKey }) {
    const { baseOffset } = await client.produce(log, { value, key, headers }, { idempotencyKey });
    return { offset: baseOffset };
  },
  async schedule({ log, value, after_ms: afterMs }) {
    await client.schedule(log, { value }, { afterMs });
  },
  async produce({ log, name, values }) {
    const producer = producers.get(name) ?? client.producer(log, { name, batchRecords: 1 });
    producers.set(name, producer);
    await Promise.all(values.map((value) => producer.send({ value })));
  },
  read,
  consume,
  work: ({ log, group, parallel }) => client.work(log, group, handle, { parallel, signal: stopping.signal }),
  work_with_grace: ({ log, group, parallel, grace_ms: shutdownTimeoutMs }) =>
    client.work(log, group, handle, { parallel, shutdownTimeoutMs, signal: stopping.signal }),
  async ensure_group({ log, group, lease_ms: leaseMs, max_attempts: maxAttempts }) {
    await client.ensureGroup(log, group, { leaseMs, maxAttempts });
  },
  finish: ({ offset, error }) => finishers.get(offset)!(error),
  stop: () => stopping.abort(),
};

async function answer(command: Command): Promise<object | undefined> {
  try {
    const capability = CAPABILITIES[command.do];
    if (capability !== undefined) return toSnakeCase(await capability(client, toCamelCase(command)));
    const run = COMMANDS[command.do];
    return run === undefined ? { skip: `no command ${command.do}` } : ((await run(command)) as object);
  } catch (error) {
    if (!(error instanceof SidelogError)) return { error: { message: String(error) } };
    const { code, message, retriable, outcomeUnknown, detail } = error;
    const range = detail.range && [detail.range.logStart, detail.range.committedEnd];
    return {
      error: { code, message, text: String(error), retriable, outcome_unknown: outcomeUnknown, range },
    };
  }
}

createInterface({ input: process.stdin })
  .on('line', async (line) => {
    const command = JSON.parse(line) as Command;
    say({ n: command.n, ...(await answer(command)) });
  })
  .on('close', () => process.exit());
