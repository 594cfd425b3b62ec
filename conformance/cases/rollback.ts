// The TLVs with which a reader of a log without fsync detects a rollback.
import { area } from '../engine/case.ts';
import type { Context } from '../engine/context.ts';
import type { Client } from '../net/client.ts';
import { tlv, u64 } from '../wire/codec.ts';
import type { Tlv } from '../wire/layouts.ts';
import { featured } from './featured.ts';
import { produce, readAll } from './help.ts';

const define = area('prev-term', 'prev-term');
const PREV_TERM = 3;

/** Returns a log with the durability `interval` and two records, and their term. */
async function unsyncedLog(t: Context, client: Client): Promise<{ log: string; term: bigint }> {
  const log = await t.log(client, { durability: 2, interval_ms: 100 });
  await produce(client, log, 'a', 'b');
  return { log, term: (await readAll(client, log))[0]!.term };
}

const termIn = (ext: readonly Tlv[]): bigint | null =>
  ext.find(({ type }) => type === PREV_TERM)?.value.readBigUInt64BE() ?? null;

const reported = define(
  'reported',
  'With the feature bit, a read of a log without fsync has the term of the record before its start.',
  'TERM-1 TERM-2',
  { kills: ['srv:prev-term-not-reported', 'srv:prev-term-without-bit'] },
  async (t) => {
    const client = await featured(t);
    const { log, term } = await unsyncedLog(t, client);
    const termAt = async (reader: Client, name: string, value: bigint): Promise<bigint | null> =>
      termIn((await reader.ok('FETCH', { log: name, value })).ext);
    t.equal(await termAt(client, log, 0n), 0n, 'prev_term at offset 0');
    for (const value of [1n, 2n])
      t.equal(await termAt(client, log, value), term, `prev_term at offset ${value}`);
    t.equal(await termAt(await t.ready(), log, 2n), null, 'prev_term without the feature bit');
    t.equal(await termAt(client, await t.log(client), 0n), null, 'prev_term of a log with fsync');
  },
);

const checked = define(
  'position',
  'A position with another term, or beyond the end, gets LOG_CHANGED in a log without fsync.',
  'TERM-3',
  { needs: ['feature:conditional'], kills: ['srv:prev-term-of-position-ignored'] },
  async (t) => {
    const client = await featured(t);
    const { log, term } = await unsyncedLog(t, client);
    const at = (offset: bigint, prevTerm: bigint) => ({
      log,
      name: 'p',
      offset,
      ext: [tlv(PREV_TERM, u64(prevTerm))],
    });
    const range = { range: { log_start: 0n, committed_end: 2n } };
    await client.ok('PUT_POSITION', at(1n, term));
    await client.refused('PUT_POSITION', at(2n, term + 1n), 'LOG_CHANGED', range);
    await client.refused('PUT_POSITION', at(3n, term), 'LOG_CHANGED', range);
    t.equal((await client.ok('GET_POSITION', { log, name: 'p' })).offset, 1n, 'the position');
  },
);

export const rollbackCases = [reported, checked];
