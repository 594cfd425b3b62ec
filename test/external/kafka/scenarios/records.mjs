// Producing and reading records, without groups.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import * as zlib from 'node:zlib';
import { outcomeOf, range, recordOf } from '../context.mjs';
import { MAX_BATCH, startNode } from '../servers.mjs';

const HOUR_AGO = Date.now() - 3_600_000;
const FIELDS = [
  {
    key: 'k',
    value: 'grüße 世界',
    headers: [
      ['a', '1'],
      ['a', '2'],
      ['empty', ''],
    ],
    time: HOUR_AGO,
  },
  { key: null, value: 'without a key', time: HOUR_AGO - 5000 },
  { key: '', value: '', time: HOUR_AGO + 1 },
  { key: 'tombstone', value: null, time: HOUR_AGO + 2 },
].map(recordOf);

const fieldsOf = ({ key, value, headers, time }) => ({ key, value, headers, time });

/** Values of about 1 KB that are partly compressible. A client does not compress a batch that would not shrink. */
function valuesOf(count) {
  return range(0, count).map((i) => `${i} ${createHash('sha512').update(`${i}`).digest('hex').repeat(8)}`);
}

/** Checks the acknowledged offsets, and that the log has exactly these values. */
async function assertStored({ client, setup }, values, offsets) {
  assert.deepEqual(offsets, range(0, values.length));
  assert.equal(await setup.call('end'), values.length);
  const records = await client.call('read', { offset: 0, count: values.length });
  assert.deepEqual(
    records.map(({ value }) => value),
    values,
  );
}

/** The batch is several times as large as `--max-batch`. */
async function roundTrip(t, options) {
  const values = valuesOf(300);
  await t.setup.createTopic();
  await assertStored(t, values, await t.client.produce(values, options));
}

const producing = (options, needs) => ({
  needs,
  expected: 'ok',
  run: (t) => outcomeOf(roundTrip(t, options)),
});

export const RECORD_SCENARIOS = {
  'a large batch without idempotence': producing({}, 'basic'),
  'a large batch with idempotence': producing({ idempotent: true }, 'basic'),
  'many small batches with idempotence': producing({ idempotent: true, batchSize: 4096 }, 'basic'),
  gzip: producing({ codec: 'gzip' }, 'basic'),
  snappy: producing({ codec: 'snappy', idempotent: true }, 'codecs'),
  lz4: producing({ codec: 'lz4' }, 'codecs'),
  zstd: producing({ codec: 'zstd' }, 'codecs'),

  'zstd on a newer Node.js': {
    needs: 'codecs',
    isForSidelog: true,
    needsNewerNode: zlib.zstdDecompressSync === undefined,
    async run(t) {
      t.useServer(await startNode([], t.newerNode));
      await roundTrip(t, { codec: 'zstd', idempotent: true });
    },
  },

  'null and empty keys and values, headers and timestamps': {
    needs: 'fields',
    expected: FIELDS,
    async run({ client, setup }) {
      await setup.createTopic();
      await client.produce(FIELDS);
      return (await client.call('read', { offset: 0, count: FIELDS.length })).map(fieldsOf);
    },
  },

  'records from a Kafka producer are read over HTTP': {
    needs: 'fields',
    isForSidelog: true,
    expected: FIELDS,
    async run(t) {
      await t.setup.createTopic();
      await t.client.produce(FIELDS);
      const { records } = await t.http('GET', '/records?from=earliest');
      return records.map(({ key = null, value, headers = [], clientTime }) => ({
        key,
        value,
        headers,
        time: clientTime,
      }));
    },
  },

  'records from HTTP are read by a Kafka consumer': {
    needs: 'basic',
    isForSidelog: true,
    expected: FIELDS,
    async run(t) {
      await t.setup.createTopic();
      await t.http(
        'POST',
        '/records',
        FIELDS.map(({ time, ...record }) => ({ ...record, clientTime: time })),
      );
      return (await t.client.call('read', { offset: 0, count: FIELDS.length })).map(fieldsOf);
    },
  },

  'a null header value': {
    needs: 'null-headers',
    expected: [
      ['name', null],
      ['other', 'x'],
    ],
    async run({ client, setup }) {
      await setup.createTopic();
      await client.produce([
        {
          value: 'a',
          headers: [
            ['name', null],
            ['other', 'x'],
          ],
        },
      ]);
      return (await client.call('read', { offset: 0, count: 1 }))[0].headers;
    },
  },

  'a record that is too large': {
    needs: 'basic',
    expected: 10,
    async run({ client, setup }) {
      await setup.createTopic({ configs: { 'max.message.bytes': `${MAX_BATCH}` } });
      return outcomeOf(client.produce(['x'.repeat(2 * MAX_BATCH)]));
    },
  },

  'a producer creates a missing topic': {
    needs: 'basic',
    expected: [0],
    run: ({ client }) => client.produce(['a']),
  },

  'a transactional producer': {
    needs: 'basic',
    expected: 'ok',
    async run({ client, setup, topic }) {
      await setup.createTopic();
      return outcomeOf(client.produce([], { idempotent: true, transactionalId: topic }));
    },
  },

  'an idempotent producer continues in order after a full log gets more space': {
    needs: 'basic',
    isForSidelog: true,
    isLong: true,
    async run(t) {
      const values = valuesOf(1500);
      const { address } = t.useServer(await startNode());
      await t.http('PUT', '', { budgetBytes: 1024 * 1024 });
      const raiseBudget = async () => {
        const isRefused = async () =>
          (await (await fetch(`http://${address}/metrics`)).text()).includes('KAFKA_STORAGE_ERROR');
        await t.until('a batch is refused', isRefused);
        await t.http('PATCH', '', { budgetBytes: 64 * 1024 * 1024 });
      };
      const [offsets] = await Promise.all([
        t.client.produce(values, { idempotent: true, batchSize: 16_384 }),
        raiseBudget(),
      ]);
      await assertStored(t, values, offsets);
    },
  },

  'a seek into the middle of a batch': {
    needs: 'basic',
    expected: [
      [2, 'c'],
      [3, 'd'],
    ],
    async run({ client, setup }) {
      await setup.createTopic();
      await setup.produce([...'abcde']);
      return (await client.call('read', { offset: 2, count: 2 })).map(({ offset, value }) => [offset, value]);
    },
  },

  'the earliest offset, the latest offset, and offsets by time': {
    needs: 'offsets',
    // kafkajs replaces "not found" with the end of the log.
    expected: (client) => [0, 3, 0, 2, client === 'kafkajs' ? 3 : -1],
    async run({ client, setup }) {
      await setup.createTopic();
      await setup.produce(['a', 'b']);
      await sleep(5);
      const between = Date.now();
      await setup.produce(['c']);
      const times = [-2, -1, HOUR_AGO, between, Date.now() + 3_600_000];
      return Promise.all(times.map((time) => client.call('offset', { time })));
    },
  },

  'a search by time among records with old timestamps': {
    needs: 'offsets',
    expected: 1,
    async run({ client, setup }) {
      await setup.createTopic();
      await setup.produce([
        { value: 'a', time: HOUR_AGO },
        { value: 'b', time: HOUR_AGO + 1000 },
      ]);
      return client.call('offset', { time: HOUR_AGO + 500 });
    },
  },
};
