// docs/protocol/jobs.md: what survives a crash and a leader change.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { clusterCase } from '../nodes.ts';
import { expectFields } from '../observe.ts';
import { acrossFailover, acrossRestart, KILL_HOOKS, type Scenario } from '../recovery.ts';
import { ACTION, HOUR_MS } from '../worker.ts';
import { COMPLETION_TLV } from './attempts.ts';
import { Operator, tlvValue } from './operator.ts';
import { ACME, addJobs, expectChanged, expectFound, STATES } from './searcher.ts';

async function actionsSurvive(t: Context, { client, log, crash }: Scenario): Promise<void> {
  const before = new Operator(t, client, log);
  await before.create({ delay_ms: HOUR_MS });
  const purged = await before.sibling('purged');
  await before.produce('dead', 'discarded', 'retried', 'run', 'canceled while held', 'delayed', 'canceled');
  const jobs = await before.gets([0, 1, 2, 3, 4, 5], { max_records: 6 });
  for (const job of jobs.slice(0, 3)) await before.deadLetter(job);
  for (const offset of [3, 5]) await before.trySettle(jobs[offset]!, ACTION.again, 'later', BigInt(HOUR_MS));
  await before.alter({ max_attempts: 3 });
  await client.ok('PURGE_GROUP', purged.named);
  await before.change(1, 'discard');
  await before.change(2, 'retry');
  await before.change(3, 'run');
  for (const offset of [4, 6]) await before.change(offset, 'cancel');

  const operator = new Operator(t, await crash(), log);
  const [dead] = await operator.expectListed('dead', [0]);
  expectFields(t, dead!, { attempts: 1, error: 'it failed', letter_offset: 0n }, 'the dead job');
  expectFields(t, await operator.expectJob(5, 'delayed'), { attempts: 1, error: 'later' }, 'the delayed job');
  await operator.trySettle(jobs[4]!, ACTION.release);
  for (const offset of [1, 4, 6]) await operator.expectJob(offset, 'finished');
  await operator.inspects({ max_attempts: 3, dead_waiting: 1n, discarded: 1n, canceled: 2n });
  await operator.expectListed('waiting', [2, 3]);
  await operator.change(3, 'cancel');
  await operator.getsOne(2, 1);
  await operator.produce('new');
  await new Operator(t, operator.client, log, 'purged').gets([7]);
}

async function outcomesSurvive(t: Context, { client, log, crash }: Scenario): Promise<void> {
  const before = new Operator(t, client, log);
  await before.create();
  await before.keepResults();
  await before.produce('lost');
  await before.produce('purged');
  await client.ok('TRIM', { log, offset: 1n });
  await client.ok('PURGE_GROUP', before.named);
  await before.produce('discarded', 'dead', 'settled', 'completed', 'held', 'canceled');
  await before.change(7, 'cancel');
  const [discarded, dead, settled, completed, held] = await before.gets([2, 3, 4, 5, 6]);
  await before.deadLetter(discarded!);
  await before.handleAllDead('DISCARD_DEAD');
  await before.deadLetter(dead!);
  await before.settles(settled!, ACTION.done);
  await before.complete(completed!, 'before');
  const completion = tlvValue(await before.expectResult(5, 'bytes', 'before'), COMPLETION_TLV);

  const operator = new Operator(t, await crash(), log);
  const outcomes = ['lost', 'canceled', 'discarded', 'dead', 'done', 'done', 'none', 'canceled'] as const;
  for (const [offset, outcome] of outcomes.entries()) await operator.expectOutcome(offset, outcome);
  await operator.expectResult(4, 'empty');
  await operator.complete(completed!, 'repeated', 'alreadySettled');
  t.equal(
    tlvValue(await operator.expectResult(5, 'bytes', 'before'), COMPLETION_TLV),
    completion,
    'the TLV completion',
  );
  await operator.complete(held!, 'after');
  await operator.expectResult(6, 'bytes', 'after');
}

async function searchesSurvive(t: Context, { client, log, crash }: Scenario): Promise<void> {
  const before = new Operator(t, client, log);
  await before.create();
  await addJobs(before);
  const search = { states: STATES.all, key: ACME, limit: 1 };
  const first = await client.ok('FIND_JOBS', { ...before.named, ...search });
  const acme = await expectFound(t, before, search, [2, 0, 3, 5]);
  const other = await expectFound(t, before, { key: Buffer.from('other') }, [1, 4]);
  for (const action of ['cancel', 'discard'] as const)
    await expectChanged(t, before, action, other.selections, { changed: 1, skipped: 1 });

  const operator = new Operator(t, await crash(), log);
  await expectFound(t, operator, { ...search, cursor: first.next }, [2, 0, 3, 5].slice(first.jobs.length));
  await expectFound(t, operator, { error: 'tax', task: 'report' }, [0]);
  await expectChanged(t, operator, 'retry', other.selections, { changed: 0, skipped: 2 });
  await expectChanged(t, operator, 'discard', acme.selections, { changed: 2, skipped: 2 });
  await expectFound(t, operator, {}, [3, 5]);
}

export const jobDurabilityCases = [
  area('job', 'jobs')(
    'killed',
    'After a crash, the effects of all actions and of a purge are intact.',
    'JOB-2',
    { exclusive: true, needs: KILL_HOOKS, kills: ['srv:job-cancel-in-memory'] },
    acrossRestart(actionsSurvive),
  ),
  area('outcome', 'outcomes')(
    'killed',
    'After a crash, outcomes and results are intact, and new results are stored.',
    'OUTCOME-6 OUTCOME-9 JOB-2',
    { exclusive: true, needs: KILL_HOOKS, kills: ['srv:outcomes-in-memory', 'srv:results-in-memory'] },
    acrossRestart(outcomesSurvive),
  ),
  area('search', 'job-search')(
    'killed',
    'After a crash, cursors and selections are valid, and their changes are intact.',
    'SEARCH-10 JOB-2',
    { exclusive: true, needs: KILL_HOOKS, kills: ['srv:search-tokens-in-memory'] },
    acrossRestart(searchesSurvive),
  ),
  clusterCase(
    'job-actions',
    'The actions that a follower accepted are intact after a leader change.',
    'JOB-16',
    { exclusive: true, needs: ['feature:jobs', ...KILL_HOOKS], kills: ['srv:job-cancel-in-memory'] },
    acrossFailover(actionsSurvive),
  ),
  clusterCase(
    'outcomes',
    'Outcomes and results are intact after a leader change.',
    'OUTCOME-6 OUTCOME-9 JOB-16',
    { exclusive: true, needs: ['feature:outcomes', ...KILL_HOOKS], kills: ['srv:results-in-memory'] },
    acrossFailover(outcomesSurvive),
  ),
  clusterCase(
    'job-search',
    'Another node accepts cursors and selections after a leader change.',
    'SEARCH-10 JOB-16',
    { exclusive: true, needs: ['feature:job-search', ...KILL_HOOKS], kills: ['srv:search-tokens-in-memory'] },
    acrossFailover(searchesSurvive),
  ),
];
