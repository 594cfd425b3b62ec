// docs/protocol-groups.md: making groups, claiming records, and what a group tells of itself.
import { area } from '../engine/case.ts';
import { buildBatch } from '../wire/batch.ts';
import type { OpName } from '../wire/layouts.ts';
import { featured } from './featured.ts';
import { FROM, logUid, notAnswered } from './help.ts';
import { playFeatureRows } from './vectors.ts';
import { ACTION, BY_KEY, HOUR_MS, OUTCOME, Worker } from './worker.ts';

const define = area('group', 'groups');
const BATCH_HEADER_SIZE = 72;
const CLAIM_NUMBER_AT = 20;

const vectors = define(
  'bad-payloads',
  'Every bad request of the vectors gets its error and field; so do settings that do not fit together.',
  'GROUP-1 GROUP-7',
  { kills: ['accept:INVALID_ARGUMENT', 'tlv:field'] },
  async (t) => {
    const client = await featured(t);
    const log = await t.log(client);
    const soft = await t.log(client, { durability: 2, replication: 1, interval_ms: 1000 });
    const wrong = [
      [{ dead_log: log }, 'dead_log'],
      [{ delay_ms: 10, max_delay_ms: 9 }, 'max_delay_ms'],
      [{ log: soft }, 'log'],
    ] as const;
    for (const [settings, field] of wrong) {
      await client.refused('CREATE_GROUP', { log, group: 'g', from: 1, ...settings }, 'INVALID_ARGUMENT', {
        field,
      });
    }
    t.equal((await client.ok('DESCRIBE_GROUPS', { log })).groups, [], 'the groups');
    await playFeatureRows(t, client, 'groups');
  },
);

const notFound = define(
  'not-found',
  'A missing log, another log_uid and a missing group are told apart by every op.',
  'GROUP-2',
  { kills: ['status:GROUP_NOT_FOUND', 'accept:GROUP_NOT_FOUND', 'strip:log_uid'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a']);
    const { token } = await worker.getsOne(0, 1);
    const settlements = [{ token, action: ACTION.done }];
    const request = { ...worker.named, group: 'other', settlements, tokens: [token] };
    const ops: OpName[] = ['DELETE_GROUP', 'DESCRIBE_GROUPS', 'CLAIM', 'SETTLE', 'EXTEND', 'RETRY_DEAD'];
    for (const op of [...ops, 'CREATE_GROUP' as const]) {
      await worker.client.refused(op, { ...request, log: t.name() }, 'LOG_NOT_FOUND');
      await worker.client.refused(op, { ...request, ext: [logUid(Buffer.alloc(16, 1))] }, 'LOG_CHANGED');
    }
    for (const op of ops) await worker.client.refused(op, request, 'GROUP_NOT_FOUND');
  },
);

const create = define(
  'create',
  'A group has its settings or their defaults; making it again changes nothing; all are listed by name.',
  'GROUP-4 GROUP-5 GROUP-29',
  {
    modes: true,
    kills: ['answer:CREATE_GROUP.created', 'accept:GROUP_EXISTS', 'answer:DESCRIBE_GROUPS.groups'],
  },
  async (t) => {
    const worker = await Worker.begin(t, ['a'], { lease_ms: 0 });
    const defaults = { lease_ms: 30_000, max_attempts: 10, delay_ms: 1000, max_delay_ms: 300_000 };
    await worker.shows({ ...defaults, flags: 0, dead_log: worker.deadLog });
    t.equal(await worker.create({ ...defaults, from: FROM.next }), 0, 'created, for the same settings');
    await worker.client.refused(
      'CREATE_GROUP',
      { ...worker.named, from: 1, max_attempts: 9 },
      'GROUP_EXISTS',
    );
    await worker.shows({ ...defaults, backlog: 1n });

    const dead_log = t.name();
    t.logs.push(dead_log);
    const own = {
      flags: BY_KEY,
      lease_ms: 100,
      max_attempts: 10_000,
      delay_ms: 5,
      max_delay_ms: 7,
      dead_log,
    };
    const other = new Worker(t, worker.client, worker.named.log, 'a');
    t.equal(await other.create(own), 1, 'created, for a new group');
    await other.shows(own);
    const { groups } = await worker.client.ok('DESCRIBE_GROUPS', { log: worker.named.log });
    t.equal(
      groups.map(({ group }) => group),
      ['a', 'g'],
      'the groups of the log',
    );
  },
);

const starts = define(
  'starts',
  'Each group gets all records from its own start on, whatever the others do.',
  'GROUP-6 GROUP-12',
  { kills: ['request-zero:CREATE_GROUP.from', 'request-zero:CREATE_GROUP.value'] },
  async (t) => {
    const earliest = await Worker.begin(t, ['a', 'b', 'c']);
    const fromOffset = await earliest.sibling('offset', { from: FROM.offset, value: 2n });
    const fromNext = await earliest.sibling('next', { from: FROM.next });
    const fromTime = await earliest.sibling('time', { from: FROM.time, value: 1n });
    await earliest.produce('d');
    for (const record of await earliest.gets([0, 1, 2, 3])) await earliest.settles(record, ACTION.done);
    await fromOffset.gets([2, 3]);
    await fromNext.gets([3]);
    await fromTime.gets([0, 1, 2, 3]);
  },
);

const deleted = define(
  'delete',
  'A group that is made again starts anew, and knows no token of the former one.',
  'GROUP-8',
  { kills: ['swallow:DELETE_GROUP'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a']);
    const old = await worker.getsOne(0, 1);
    await worker.client.ok('DELETE_GROUP', worker.named);
    await worker.client.refused('CLAIM', worker.named, 'GROUP_NOT_FOUND');
    await worker.create();
    await worker.getsOne(0, 1);
    await worker.settles(old, ACTION.done, OUTCOME.unknownToken);
    await worker.shows({ held: 1, done: 0n });
  },
);

const content = define(
  'content',
  'A claim has the records as they were stored, unpacked, with rising claim numbers.',
  'GROUP-9 GROUP-15',
  { modes: true, kills: ['answer:CLAIM.records', 'claimed:record', 'claimed:append_time'] },
  async (t) => {
    const worker = await Worker.begin(t, []);
    const records = [
      { key: 'k', headers: [['h', 'v']] as const, value: 'full' },
      { value: null },
      { value: '' },
    ];
    const plain = buildBatch({ records });
    const times: bigint[] = [];
    for (const batch of [plain, buildBatch({ records, compression: 1 })]) {
      times.push((await worker.client.ok('PRODUCE', { log: worker.named.log, batch })).append_time);
    }
    const claimed = await worker.gets([0, 1, 2, 3, 4, 5]);
    const body = plain.subarray(BATCH_HEADER_SIZE);
    t.equal(Buffer.concat(claimed.map(({ record }) => record)), Buffer.concat([body, body]), 'the records');
    t.equal(
      claimed.map(({ append_time }) => append_time),
      times.flatMap((time) => [time, time, time]),
      'their times',
    );
    await worker.settles(claimed[0]!, ACTION.release);
    const all = [...claimed, await worker.getsOne(0, 1)];
    const numbers = all.map(({ token }) => token.readBigUInt64BE(CLAIM_NUMBER_AT));
    t.ok(
      numbers.every((number, i) => i === 0 || number > numbers[i - 1]!),
      'claim numbers that rise',
      numbers,
    );
  },
);

const bounds = define(
  'bounds',
  'A claim keeps to max_records and max_bytes, but has at least one record.',
  'GROUP-10',
  { kills: ['request-zero:CLAIM.max_records', 'request-zero:CLAIM.max_bytes'] },
  async (t) => {
    const worker = await Worker.begin(t, Array(9).fill('x'.repeat(1000)));
    await worker.gets([0], { max_records: 0 });
    await worker.gets([1, 2], { max_records: 2 });
    await worker.gets([3], { max_bytes: 1 });
    await worker.gets([4, 5], { max_bytes: 2500 });
  },
);

const shared = define(
  'shared',
  'Three workers get every record exactly once, and one that is held stops nobody.',
  'GROUP-11 GROUP-17',
  { kills: ['answer:CLAIM.records', 'settle-as:3'] },
  async (t) => {
    const first = await Worker.begin(t, Array.from({ length: 60 }, String));
    await first.getsOne(0, 1, { max_records: 1 });
    const seen = new Set([0n]);
    const work = async (max_records: number): Promise<void> => {
      const worker = await first.colleague();
      for (;;) {
        const { records } = await worker.client.ok('CLAIM', { ...worker.named, max_records });
        if (records.length === 0) return;
        for (const record of records) {
          t.ok(!seen.has(record.offset), `offset ${record.offset} only once`);
          seen.add(record.offset);
          await worker.settles(record, ACTION.done);
        }
      }
    };
    await Promise.all([2, 3, 7].map(work));
    t.equal(seen.size, 60, 'the number of records that were handed out');
  },
);

const waits = define(
  'waits',
  'A claim waits for a record, for its time, or until CANCEL.',
  'GROUP-13 GROUP-14',
  { kills: ['request-zero:CLAIM.wait_ms', 'deaf:CANCEL'] },
  async (t) => {
    const worker = await Worker.begin(t, []);
    const { client, named } = worker;
    const beganMs = performance.now();
    await worker.gets([], { wait_ms: 200 });
    t.ok(performance.now() - beganMs >= 190, 'a wait of 200 ms', `${performance.now() - beganMs} ms`);

    const canceled = client.request('CLAIM', { ...named, wait_ms: 600_000 });
    const waiting = client.request('CLAIM', { ...named, wait_ms: 600_000, max_records: 100 });
    await client.barrier();
    client.request('CANCEL', {}, { id: canceled });
    await client.refusedAnswer('CLAIM', canceled, 'CANCELED');
    notAnswered(t, client, waiting, 'a CLAIM with nothing to give');
    await worker.produce('a');
    const { records } = (await client.okAnswer('CLAIM', waiting)).fields;
    t.equal(
      records.map(({ offset, attempt }) => [offset, attempt]),
      [[0n, 1]],
      'offset and attempt',
    );
  },
);

const byKey = define(
  'by-key',
  'With BY_KEY a record waits for the earlier ones of its key, also delayed ones, and for no others.',
  'GROUP-16 GROUP-17',
  { kills: ['request-zero:CREATE_GROUP.flags', 'settle-as:1'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a:1', 'a:2', 'b:1', 'b:2', 'no key', 'none either'], {
      flags: BY_KEY,
    });
    const [a1, b1] = await worker.gets([0, 2, 4, 5]);
    await worker.gets([]);
    await worker.settles(a1!, ACTION.again, OUTCOME.ok, BigInt(HOUR_MS));
    await worker.settles(b1!, ACTION.done);
    await worker.gets([3]);
    await worker.produce('a:3', 'c:1');
    await worker.gets([7]);
  },
);

const figures = define(
  'figures',
  'DESCRIBE_GROUPS counts what was claimed and settled.',
  'GROUP-30',
  { kills: ['stale:DESCRIBE_GROUPS', 'answer:CLAIM.backlog'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a', 'b', 'c', 'd', 'e']);
    await worker.shows({ lowest_offset: 0n, backlog: 5n, held: 0, attempts: 0n });
    const { records, backlog } = await worker.client.ok('CLAIM', { ...worker.named, max_records: 3 });
    t.equal([records.length, backlog], [3, 5n], 'records and backlog of the claim');
    await worker.settles(records[0]!, ACTION.done);
    await worker.settles(records[1]!, ACTION.again, OUTCOME.ok, BigInt(HOUR_MS));
    await worker.shows({
      lowest_offset: 1n,
      backlog: 4n,
      held: 1,
      delayed: 1,
      attempts: 3n,
      done: 1n,
      blocked: 0,
    });
    const rows = (await worker.describe()).open.map(({ offset, state, attempts, error }) => [
      offset,
      state,
      attempts,
      error,
    ]);
    t.equal(
      rows.slice(0, 2),
      [
        [1n, 3, 1, 'it failed'],
        [2n, 2, 1, ''],
      ],
      'the open records',
    );
  },
);

const trimmed = define(
  'trimmed',
  'What a trim removes before it is done counts as lost.',
  'GROUP-31',
  { kills: ['swallow:TRIM'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a', 'b', 'c']);
    await worker.produce('d');
    const [a, b] = await worker.gets([0, 1], { max_records: 2 });
    await worker.settles(a!, ACTION.done);
    await worker.client.ok('TRIM', { log: worker.named.log, offset: 3n });
    await worker.settles(b!, ACTION.release, OUTCOME.alreadySettled);
    await worker.gets([3]);
    await worker.shows({ done: 1n, lost: 2n, backlog: 1n });
  },
);

export const groupCases = [
  vectors,
  notFound,
  create,
  starts,
  deleted,
  content,
  bounds,
  shared,
  waits,
  byKey,
  figures,
  trimmed,
];
