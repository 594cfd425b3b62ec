// SL-DUR-10: one damaged byte on disk. A server may serve the record from a second copy, or report DATA_LOSS, but it
// must not hide the loss. The checks do not assume which batch the hook has damaged.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { batchesOf, demandError, type ErrorAnswer } from '../../net/client.ts';
import { batchOf } from '../../wire/batch.ts';
import { FROM, produce, put } from '../help.ts';
import { expectBatch } from './check-records.ts';
import type { StoredBatch } from './model.ts';
import { connect, RestartedServer } from './server.ts';
import { fill } from './steps.ts';
import { TrackedLog } from './tracked-log.ts';

const define = area('durability', 'durability', ['hook:start', 'hook:damage', 'hook:stop']);

/** The batches before and after the damaged one, which is always in the first segment. */
interface Layout {
  readonly before: number;
  readonly after: number;
  readonly hasMoreSegments?: boolean;
}

const FIRST: Layout = { before: 0, after: 19 };
const MIDDLE: Layout = { before: 5, after: 6 };
const IN_OLD_SEGMENT: Layout = { before: 3, after: 3, hasMoreSegments: true };
const LAST: Layout = { before: 4, after: 0 };

/** Writes one log for each layout, and damages them while the server is stopped. */
async function damagedLogs(t: Context, layouts: readonly Layout[]): Promise<TrackedLog[]> {
  const server = new RestartedServer(t, await connect(t, 'first'), false);
  const logs = layouts.map((_, i) => new TrackedLog(server, t.name(), t.random.fork(`log ${i}`)));
  for (const [i, { before, after, hasMoreSegments }] of layouts.entries()) {
    await logs[i]!.create();
    for (let n = -before; n <= after; n++) await logs[i]!.append(batchOf(`record number ${n} `.repeat(20)));
    if (hasMoreSegments) await fill(logs[i]!, 1.3);
  }
  t.disruptive = true;
  await t.hook('stop');
  for (const { name } of logs) await t.hook('damage', { log: name });
  await t.start();
  server.client = await connect(t, 'after the damage');
  return logs;
}

/** Reads each batch at its own offset. Returns the errors, by the batch that could not be read. */
async function readEach({ t, server, name: log, model }: TrackedLog): Promise<Map<StoredBatch, ErrorAnswer>> {
  const allowed = t.target.endpoints.length > 1 ? ['DATA_LOSS', 'OVERLOADED'] : ['DATA_LOSS'];
  const errors = new Map<StoredBatch, ErrorAnswer>();
  for (const [i, batch] of model.batches.entries()) {
    const what = `FETCH from offset ${batch.baseOffset} of a log with one damaged byte`;
    const from = i === 0 ? FROM.earliest : FROM.offset;
    const response = await server.client.call('FETCH', {
      log,
      from,
      value: batch.baseOffset,
      max_bytes: 4_096,
    });
    if (response.error !== null) {
      errors.set(batch, demandError(response, what, allowed));
      continue;
    }
    const read = batchesOf(response.fields.batches);
    t.ok(read.length > 0, `the acked batch or DATA_LOSS for a ${what}`, 'no batch and no error');
    // A batch must not be skipped inside a response either.
    for (const [j, expected] of model.batches.slice(i, i + read.length).entries()) {
      expectBatch(t, read[j], expected, `batch ${j + 1} of a ${what}`);
    }
    const { committed_end } = response.fields;
    t.ok(
      committed_end >= model.end,
      `a committed_end of at least ${model.end} after the damage`,
      committed_end,
    );
  }
  return errors;
}

/** A damaged log may refuse appends. If it accepts one, the record must get a new offset. */
async function appendIfAccepted({ t, server: { client }, model, name }: TrackedLog): Promise<void> {
  const bytes = batchOf('after the damage');
  const { error, fields } = await client.call('PRODUCE', put(name, bytes));
  if (error !== null) return;
  const { base_offset: baseOffset, next_offset: nextOffset, append_time: appendTime, term } = fields;
  t.ok(
    baseOffset >= model.end,
    `an offset of at least ${model.end} for an append after the damage`,
    baseOffset,
  );
  model.batches.push({ bytes, baseOffset, nextOffset, appendTime, term, index: null });
}

async function expectNoSilentLoss(logs: readonly TrackedLog[]): Promise<void> {
  for (const log of logs) {
    await readEach(log);
    await appendIfAccepted(log);
  }
}

export const damageCases = [
  define(
    'damage-is-not-sent',
    'After damage on disk, each batch is sent intact or reported as DATA_LOSS, and no offset is reused.',
    'DUR-10 DUR-1 DUR-8',
    {
      exclusive: true,
      kills: ['srv:damaged-body-served', 'status:DATA_LOSS', 'srv:damage-reported-as-trim'],
    },
    async (t) => {
      const logs = await damagedLogs(t, [IN_OLD_SEGMENT, MIDDLE, FIRST]);
      const { server } = logs[0]!;
      await expectNoSilentLoss(logs);
      await produce(server.client, await t.log(server.client), 'other logs continue');
      // A server that has noticed the damage may store the consequences, and load them at its next start.
      await t.restart('stop');
      server.client = await connect(t, 'after another restart');
      await expectNoSilentLoss(logs);
    },
  ),

  define(
    'damage-is-no-torn-write',
    'Damage to the last acked batch after a clean stop is not discarded as an incomplete write.',
    'DUR-10 DUR-8',
    { exclusive: true, provisional: true, kills: ['srv:damage-reported-as-trim'] },
    async (t) => expectNoSilentLoss(await damagedLogs(t, [LAST])),
  ),

  define(
    'damage-range',
    'DATA_LOSS names the damaged offsets, and the other batches stay readable.',
    'DUR-13',
    { exclusive: true, kills: ['srv:damage-range-is-whole-log'] },
    async (t) => {
      for (const log of await damagedLogs(t, [IN_OLD_SEGMENT, MIDDLE])) {
        const errors = [...(await readEach(log))].filter(([, { name }]) => name === 'DATA_LOSS');
        const ranges = errors.map(([, { tlvs }]) => tlvs.range);
        const [damaged] = errors.at(-1) ?? [];
        if (damaged === undefined) continue;
        const expected = { log_start: damaged.baseOffset, committed_end: damaged.nextOffset };
        t.equal(ranges, [expected], 'the ranges of DATA_LOSS when each batch is read at its own offset');
      }
    },
  ),
];
