import * as assert from 'uvu/assert';
import type { KafkaClient } from '../../../../src/features/forwards/kafka-target/client.ts';
import { Bytes } from '../../../../src/kafka-wire/copy.ts';
import { RecordWriter } from '../../../../src/kafka-wire/record-writer.ts';
import { Writer } from '../../../../src/wire/bytes.ts';
import { encodeRecord, RecordReader } from '../../../../src/wire/record.ts';
import { DAY_MS, HOUR_MS } from '../../../sim/kafka-forward/model.ts';
import { until } from '../../../support/sidecar.ts';

export interface Subject {
  readonly client: KafkaClient;
  configure(name: string, value: string): Promise<void>;
  recreate(): Promise<void>;
  /** Lets the broker check its retention and its producers' ages. */
  check(): Promise<void>;
  values(): Promise<(string | null)[]>;
}

type Send = (
  sequence: number,
  values: string[],
  options?: { epoch?: number; ageMs?: number; key?: null },
) => Promise<void>;

/** Each scenario has the error codes of its batches, and the values that are then in the topic. */
export const SCENARIOS: Record<string, [(send: Send, subject: Subject) => Promise<void>, number[], string]> =
  {
    'a duplicate among the last five batches is acknowledged, and an older one is not': [
      async (send) => {
        for (const sequence of [0, 1, 2, 3, 4, 5, 1, 0]) await send(sequence, [`v${sequence}`]);
      },
      [0, 0, 0, 0, 0, 0, 0, 45],
      'v0,v1,v2,v3,v4,v5',
    ],
    'other records with the same sequence and count are dropped, and other boundaries or a gap are refused': [
      async (send) => {
        await send(0, ['a', 'b']);
        await send(0, ['c', 'd']);
        await send(0, ['a']);
        await send(1, ['b', 'c']);
        await send(3, ['e']);
      },
      [0, 0, 45, 45, 45],
      'a,b',
    ],
    'an older epoch is fenced': [
      async (send) => {
        await send(0, ['a']);
        await send(0, ['b'], { epoch: 1 });
        await send(0, ['a']);
      },
      [0, 0, 47],
      'a,b',
    ],
    'a producer whose newest record is a day old is forgotten': [
      async (send, subject) => {
        await send(0, ['a'], { ageMs: 25 * HOUR_MS });
        await subject.check();
        await send(0, ['a'], { ageMs: 25 * HOUR_MS });
        await subject.check();
        await send(7, ['b'], { ageMs: 22 * HOUR_MS });
        await subject.check();
        await send(7, ['b'], { ageMs: 22 * HOUR_MS });
      },
      [0, 0, 0, 0],
      'a,a,b',
    ],
    'a recreated topic stores a duplicate': [
      async (send, subject) => {
        await send(0, ['a']);
        await subject.recreate();
        await send(0, ['a']);
      },
      [0, 0],
      'a',
    ],
    'a refused batch does not consume its sequence': [
      async (send, subject) => {
        await subject.configure('cleanup.policy', 'compact');
        await send(0, ['x'.repeat(1_100_000)]);
        await send(0, ['b'], { key: null });
        await send(0, ['c'], { ageMs: -2 * HOUR_MS });
        await send(0, ['d']);
      },
      [10, 87, 32, 0],
      'd',
    ],
    'a stored batch is refused once a limit excludes it, and its successor is dropped': [
      async (send, subject) => {
        await send(0, ['a'.repeat(100)]);
        await subject.configure('max.message.bytes', '100');
        await send(0, ['a'.repeat(100)]);
        await send(0, ['b']);
      },
      [0, 10, 0],
      'a'.repeat(100),
    ],
    'a record that is older than the retention is acknowledged and deleted': [
      async (send, subject) => {
        await send(0, ['a'], { ageMs: 8 * DAY_MS });
        await subject.check();
      },
      [0],
      '',
    ],
  };

export async function play(
  scenario: (send: Send, subject: Subject) => Promise<void>,
  subject: Subject,
): Promise<[number[], string]> {
  const { client } = subject;
  const { destination } = await client.describe();
  // A new broker refuses the request until it has fetched a block of ids.
  const { id } = await until(() => client.newProducer(destination).catch(() => null));
  const codes: number[] = [];
  const send: Send = async (sequence, values, { epoch = 0, ageMs = 0, key = Buffer.from('k') } = {}) => {
    const writer = new RecordWriter(0);
    for (const value of values) {
      const w = new Writer();
      encodeRecord(w, { key, value: Buffer.from(value) });
      const reader = new RecordReader().reset(w.view(), 0, w.length);
      reader.next();
      writer.write(reader, new Bytes(reader.buffer), Date.now() - ageMs, null);
    }
    const { count, baseTimestamp, maxTimestamp, batch: bytes } = writer;
    const batch = { partition: 0, sequence, count, baseTimestamp, maxTimestamp, bytes };
    const [response] = await client.produce(
      (await client.describe()).destination,
      { id, epoch },
      [batch],
      () => true,
    );
    assert.ok(response.kind === 'response', JSON.stringify(response));
    codes.push(response.code);
  };
  await scenario(send, subject).finally(() => client.close());
  return [codes, (await subject.values()).join()];
}
