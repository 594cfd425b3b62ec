// Topics, mirrors and lifted fences. No public op creates these states, so the cases use optional hooks.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import type { Client } from '../../net/client.ts';
import { batchOf } from '../../wire/batch.ts';
import { PARTITIONS } from '../../wire/tlvs.ts';
import { featured } from '../featured.ts';
import { describe, holds, produce, put } from '../help.ts';
import { APPEND_OPS, logFor } from './append-ops.ts';

const defineLog = area('log', 'core');
const defineFence = area('fence', 'conditional', ['hook:unfence']);
const defineProduce = area('produce', 'core');
const TOKEN = 7n;
const COPY_MS = 15_000;

/** Returns the TLV's value in hex. */
async function partitionsOf(client: Client, log: string): Promise<string | undefined> {
  const { ext } = await client.ok('DESCRIBE_LOG', { log });
  return ext.find(({ type }) => type === PARTITIONS)?.value.toString('hex');
}

const plainLog = defineLog(
  'no-partitions',
  'A plain log has no TLV partitions.',
  'LOG-60',
  { kills: ['srv:partitions-of-plain-log'] },
  async (t) => {
    const client = await t.ready();
    t.equal(await partitionsOf(client, await t.log(client)), undefined, 'the TLV partitions');
  },
);

const topic = defineLog(
  'partitions',
  "A topic's optional TLV partitions has its count, and the partitions have no such TLV.",
  'LOG-60 LOG-61',
  { needs: ['hook:topic'], kills: ['srv:partitions-of-plain-log', 'srv:partitions-one-less'] },
  async (t) => {
    const log = t.name();
    await t.hook('topic', { log });
    t.logs.push(log);
    for (const client of [await t.ready(), await featured(t)]) {
      const count = await partitionsOf(client, log);
      if (count === undefined) t.note('the server omits the TLV partitions');
      else t.equal(count, '0003', 'the TLV partitions, in hex');
      for (const partition of ['p0', 'p1', 'p2']) {
        t.equal(await partitionsOf(client, `${log}.${partition}`), undefined, `the TLV of ${partition}`);
      }
    }
  },
);

async function unfencedLog(t: Context, client: Client): Promise<string> {
  const log = await t.log(client);
  await client.ok('FENCE', { log, token: TOKEN });
  await t.hook('unfence', { log });
  return log;
}

const lifted = defineFence(
  'lifted',
  'A log whose fence was lifted accepts only appends without a token.',
  'FENCE-9 FENCE-5',
  { kills: ['srv:lifted-fence-still-required', 'srv:lifted-token-appends'] },
  async (t) => {
    const client = await t.ready();
    const log = await unfencedLog(t, client);
    t.equal((await describe(client, log)).fence, 0n, 'the fence in LOG');
    await produce(client, log, 'accepted');
    await client.refused('PRODUCE', { ...put(log, batchOf('stale')), fence: TOKEN }, 'FENCED', { fence: 0n });
    await holds(t, client, log, ['accepted']);
  },
);

const formerTokens = defineFence(
  'former-tokens',
  'After a fence was lifted, a new token must exceed the highest former one.',
  'FENCE-10',
  { kills: ['srv:lifted-token-reused', 'srv:lifted-token-not-reported'] },
  async (t) => {
    const client = await t.ready();
    const log = await unfencedLog(t, client);
    for (const token of [TOKEN, 1n])
      await client.refused('FENCE', { log, token }, 'FENCED', { fence: TOKEN });
    await client.ok('FENCE', { log, token: TOKEN + 1n });
    await client.refused('PRODUCE', put(log, batchOf('x')), 'FENCED', { fence: TOKEN + 1n });
  },
);

async function untilCopied(t: Context, log: string): Promise<void> {
  const client = await t.ready();
  const startMs = performance.now();
  while ((await client.call('DESCRIBE_LOG', { log })).fields?.committed_end !== 1n) {
    t.inTime(performance.now() - startMs < t.ms(COPY_MS), startMs, 'the mirror copies a record', 'no copy');
    await t.pause(50);
  }
}

async function expectReadOnly(t: Context, log: string): Promise<void> {
  const client = await featured(t);
  for (const fence of t.has('conditional') ? [0n, TOKEN] : [0n]) {
    await client.refused('PRODUCE', { ...put(log, batchOf('local')), fence }, 'FENCED', { fence: 0n });
  }
  for (const { op, profile, request } of APPEND_OPS) {
    if (t.has(profile)) await client.refused(op, request(log, 'local'), 'FENCED', { fence: 0n });
  }
  await holds(t, client, log, ['copied']);
}

const mirror = defineProduce(
  'mirror',
  'A mirror refuses every op that appends, with or without a token, also after a restart.',
  'PROD-23',
  {
    needs: ['hook:mirror', 'hook:stop', 'hook:start'],
    exclusive: true,
    kills: ['srv:mirror-accepts-produce', 'srv:mirror-accepts-other-appends', 'srv:mirror-reports-token'],
  },
  async (t) => {
    const client = await featured(t);
    const source = await logFor(t, client, t.has('keys') ? 'APPEND_IF' : 'APPEND_ONCE');
    await produce(client, source, 'copied');
    const log = t.name();
    await t.hook('mirror', { log, source });
    t.logs.push(log);
    await t.restart('stop');
    await untilCopied(t, log);
    await expectReadOnly(t, log);
    await t.restart('stop');
    await expectReadOnly(t, log);
  },
);

export const logStateCases = [plainLog, topic, lifted, formerTokens, mirror];
