// docs/protocol/jobs.md: who may send each request, and who may see errors and results.
import { area } from '../../engine/case.ts';
import { JOB_ACTION, JOB_STATE, RESULT_KIND } from '../../wire/names.ts';
import { asRole } from '../featured.ts';
import { ANY_ROLE, expectPermitted } from '../permitted.ts';
import { Operator } from './operator.ts';
import { expectFound, STATES } from './searcher.ts';

const jobs = area('job', 'jobs')(
  'permissions',
  'Only an administrator changes jobs, and only a consumer sees their errors.',
  'JOB-15',
  { needs: ['roles'], kills: ['srv:job-error-for-all', 'accept:FORBIDDEN'] },
  async (t) => {
    const { named } = await Operator.withDead(t, ['a']);
    for (const role of ANY_ROLE) {
      const operator = new Operator(t, await asRole(t, role), named.log);
      for (const { error } of [
        await operator.expectJob(0, 'dead'),
        ...(await operator.expectListed('dead', [0])),
      ]) {
        t.equal(error, role === 'consumer' ? 'it failed' : '', `the error for the role ${role}`);
      }
    }
    await expectPermitted(t, 'DESCRIBE_JOB', named, ANY_ROLE);
    await expectPermitted(t, 'LIST_JOBS', { ...named, state: JOB_STATE.dead }, ANY_ROLE);
    await expectPermitted(t, 'CHANGE_JOB', { ...named, action: JOB_ACTION.retry }, ['admin']);
    for (const op of ['DISCARD_DEAD', 'PURGE_GROUP'] as const) await expectPermitted(t, op, named, ['admin']);
  },
);

const outcomes = area('outcome', 'outcomes')(
  'permissions',
  'Any permission shows an outcome, but only consume shows a result or an error.',
  'JOB-15 OUTCOME-10',
  { needs: ['roles'], kills: ['srv:result-for-all'] },
  async (t) => {
    const owner = await Operator.withDead(t, ['dead']);
    const { named } = owner;
    await owner.keepResults();
    await owner.produce('done');
    const { token } = await owner.getsOne(1, 1);
    const completions = [{ token, result_kind: RESULT_KIND.bytes, result: Buffer.from('secret') }];
    await expectPermitted(t, 'COMPLETE', { ...named, completions }, ['consumer']);
    await expectPermitted(t, 'JOB_STATUS', named, ANY_ROLE);
    await new Operator(t, await asRole(t, 'consumer'), named.log).expectResult(1, 'bytes', 'secret');
    for (const role of ['producer', 'admin'] as const) {
      const operator = new Operator(t, await asRole(t, role), named.log);
      await operator.expectResult(1, 'forbidden');
      t.equal((await operator.expectOutcome(0, 'dead')).error, '', `the error for the role ${role}`);
    }
  },
);

const search = area('search', 'job-search')(
  'permissions',
  'A search requires consume, and changing its jobs requires admin.',
  'JOB-15',
  { needs: ['roles'], kills: ['accept:FORBIDDEN'] },
  async (t) => {
    const owner = await Operator.begin(t, ['a']);
    const { named } = owner;
    for (const op of ['FIND_JOBS', 'SUMMARIZE_JOBS'] as const)
      await expectPermitted(t, op, { ...named, states: STATES.all }, ['consumer']);
    const selection = (await expectFound(t, owner, {}, [0])).selections.find(({ length }) => length > 0)!;
    await expectPermitted(t, 'CHANGE_JOBS', { ...named, action: JOB_ACTION.cancel, selection }, ['admin']);
  },
);

export const jobPermissionCases = [jobs, outcomes, search];
