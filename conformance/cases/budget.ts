// docs/protocol-budget.md: SET_BUDGET and DESCRIBE_BUDGET.
import { setTimeout as delay } from 'node:timers/promises';
import { area } from '../engine/case.ts';
import { buildBatch } from '../wire/batch.ts';
import { NONE } from '../wire/layouts.ts';
import { featured } from './featured.ts';
import { put } from './help.ts';
import { playFeatureRows } from './vectors.ts';

const define = area('budget', 'budget');
const [OFF, ON, UNCHANGED] = [0, 1, 2];
const MIB = 1n << 20n;

const batchOf = (size: number): Buffer => buildBatch({ records: [{ value: Buffer.alloc(size) }] });

const settings = define(
  'settings',
  'Each setting changes independently, and an invalid request changes nothing.',
  'BUDGET-1 BUDGET-2 BUDGET-6',
  { kills: ['answer:DESCRIBE_BUDGET.budget_bytes', 'answer:DESCRIBE_BUDGET.drop_read'] },
  async (t) => {
    const client = await featured(t);
    const log = await t.log(client);
    const current = async (): Promise<unknown> => {
      const { budget_bytes, drop_read } = await client.ok('DESCRIBE_BUDGET', { log });
      return [budget_bytes, drop_read];
    };
    t.equal(await current(), [0n, OFF], 'a new log');
    await client.ok('SET_BUDGET', { log, budget_bytes: MIB, drop_read: UNCHANGED });
    t.equal(await current(), [MIB, OFF], 'after setting the budget');
    await client.ok('SET_BUDGET', { log, budget_bytes: NONE, drop_read: ON });
    await client.refused('SET_BUDGET', { log, budget_bytes: MIB - 1n, drop_read: OFF }, 'INVALID_ARGUMENT');
    t.equal(await current(), [MIB, ON], 'after enabling drop-read');
    await client.ok('SET_BUDGET', { log, budget_bytes: 0n, drop_read: UNCHANGED });
    t.equal(await current(), [0n, ON], 'after removing the budget');
    await playFeatureRows(t, client, 'budget');
  },
);

const full = define(
  'full',
  'A log that has reached its budget refuses records until the budget is raised.',
  'BUDGET-3 BUDGET-4',
  { kills: ['accept:STORAGE_FULL'] },
  async (t) => {
    const client = await featured(t);
    const log = await t.log(client);
    for (let i = 0; i < 18; i++) await client.ok('PRODUCE', put(log, batchOf(60_000)));
    await client.ok('SET_BUDGET', { log, budget_bytes: MIB, drop_read: UNCHANGED });
    await client.refused('PRODUCE', put(log, batchOf(1)), 'STORAGE_FULL');
    await client.ok('SET_BUDGET', { log, budget_bytes: 64n * MIB, drop_read: UNCHANGED });
    t.equal((await client.ok('PRODUCE', put(log, batchOf(1)))).base_offset, 18n, 'base_offset');
  },
);

const unread = define(
  'unread',
  'Drop-read keeps the records of a log without readers, and those that one reader has not passed.',
  'BUDGET-5',
  { needs: ['feature:conditional'], kills: ['answer:DESCRIBE_LOG.log_start'] },
  async (t) => {
    const client = await featured(t);
    const logs = [await t.log(client), await t.log(client)];
    for (const log of logs) await client.ok('PRODUCE', put(log, batchOf(1)));
    await client.ok('PUT_POSITION', { log: logs[1]!, name: 'slow', offset: 0n, expected: NONE });
    await client.ok('PUT_POSITION', { log: logs[1]!, name: 'fast', offset: 1n, expected: NONE });
    for (const log of logs) await client.ok('SET_BUDGET', { log, budget_bytes: NONE, drop_read: ON });
    // A server deletes in the background, so a wrong deletion needs time to appear.
    await delay(1_200);
    for (const log of logs) t.equal((await client.ok('DESCRIBE_LOG', { log })).log_start, 0n, 'log_start');
  },
);

export const budgetCases = [settings, full, unread];
