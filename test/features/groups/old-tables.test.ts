// Startup raises the active version, but a group table keeps its old rules until the leader's first change. Any
// request can be the first one that such a table gets.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { GroupTable } from '../../../src/replica/modules/groups/groups.ts';
import { GROUPS } from '../../../src/replica/modules/groups/groups.ts';
import { SERVER_IDENTITY } from '../../../src/serve/permissions/policy.ts';
import { Settle } from '../../../src/wire/groups/groups.ts';
import { EMPTY_RESULT } from '../../../src/wire/groups/job-outcomes.ts';
import { JobAction, JobState } from '../../../src/wire/groups/jobs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { COMPLETE, JOB_STATUS } from '../../../src/wire/operations/outcomes.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import type { World } from '../../replica/support.ts';
import { type GroupCalls, groupCalls } from './calls.ts';
import { writeGroupsAtVersion } from './old-tables.ts';
import { Operator } from './operator.ts';
import { replicaOf, withGroup } from './support.ts';

const test = suite('features/groups/old-tables');

const { DEAD, DELAYED, FINISHED, HELD, WAITING } = JobState;
const NAMES = { log: 'jobs', group: 'mail' };
const HOUR_MS = 3_600_000;
/** The states of the jobs before the request. */
const BEFORE = [DEAD, HELD, DELAYED, JobState.NOT_REACHED];

/** `token` belongs to the running job. */
type Request = (group: GroupCalls, token: Buffer, logs: Logs) => Promise<unknown>;

function settle(action: Settle): Request {
  return (group, token) => group.settle([{ token, action, delayMs: HOUR_MS, error: 'why' }]);
}

function changeJob(offset: number, action: JobAction): Request {
  return (group) => group.changeJob({ offset }, action);
}

/** Each request, and the jobs whose state it changes. */
const REQUESTS: Record<string, [Request, Record<number, JobState>?]> = {
  describe: [(group) => group.describe()],
  config: [(group) => group.config()],
  'list jobs': [(group) => group.listJobs({ state: DEAD })],
  status: [
    (_group, _token, logs) => logs.invoke(JOB_STATUS, { ...NAMES, offset: 0, letterOffset: NONE, waitMs: 0 }),
  ],
  'create another': [(_group, _token, logs) => groupCalls(logs, 'jobs', 'other').create({ fair: true })],
  'change a limit': [(group) => group.alter({ maxAttempts: 9 })],
  'enable fairness': [(group) => group.alter({ fair: true })],
  'enable results': [(group) => group.alter({ resultsMs: HOUR_MS })],
  claim: [(group) => group.claim(), { 3: HELD }],
  extend: [(group, token) => group.extend([token], { leaseMs: HOUR_MS })],
  done: [settle(Settle.DONE), { 1: FINISHED }],
  again: [settle(Settle.AGAIN), { 1: DELAYED }],
  snooze: [settle(Settle.SNOOZE), { 1: DELAYED }],
  dead: [settle(Settle.DEAD), { 1: DEAD }],
  complete: [
    (_group, token, logs) => logs.invoke(COMPLETE, { ...NAMES, completions: [{ token, ...EMPTY_RESULT }] }),
    { 1: FINISHED },
  ],
  'retry all': [(group) => group.retryDead(0), { 0: WAITING }],
  'discard all': [(group) => group.discardDead(0), { 0: FINISHED }],
  'retry one': [changeJob(0, JobAction.RETRY), { 0: WAITING }],
  'discard one': [changeJob(0, JobAction.DISCARD), { 0: FINISHED }],
  'run now': [changeJob(2, JobAction.RUN), { 2: WAITING }],
  cancel: [changeJob(3, JobAction.CANCEL), { 3: FINISHED }],
  purge: [(group) => group.purge(), { 2: FINISHED, 3: FINISHED }],
};

function tableOf(world: World): GroupTable {
  return replicaOf(world).state.modules.of(GROUPS);
}

/** Returns a node that has replayed a group table of this version. */
async function withOldTable(version: 2 | 3 | 4): Promise<{ world: World; token: Buffer }> {
  const resumeUpgrades = writeGroupsAtVersion(version);
  try {
    const { world: old, worker } = await withGroup({ leaseMs: HOUR_MS }, ['a', 'b', 'c', 'd']);
    const [dead, held, delayed] = await worker.claim(3);
    await worker.settle([dead], Settle.DEAD);
    await worker.settle([delayed], Settle.AGAIN, { delayMs: HOUR_MS });
    await old.advance(1_000);
    const world = await old.restart();
    assert.equal(await statesOf(world), BEFORE);
    return { world, token: held.token };
  } finally {
    resumeUpgrades();
  }
}

async function statesOf(world: World): Promise<JobState[]> {
  const operator = new Operator(world);
  const states: JobState[] = [];
  for (const offset of BEFORE.keys()) states.push((await operator.do('describeJob', { offset })).state);
  return states;
}

for (const version of [2, 3, 4] as const) {
  test(`each request works as the first one on a table of active version ${version}, and is replayed`, async () => {
    for (const [name, [request, changes]] of Object.entries(REQUESTS)) {
      const { world, token } = await withOldTable(version);
      const { isUpgraded, isV4, isV5 } = tableOf(world);
      assert.equal([isUpgraded, isV4, isV5], [version >= 3, version >= 4, false]);
      const logs = world.service.open(SERVER_IDENTITY);
      await Promise.all([request(groupCalls(logs, 'jobs', 'mail'), token, logs), world.advance(1_000)]);
      const restarted = await world.restart();
      assert.equal(await statesOf(restarted), Object.assign([...BEFORE], changes), name);
      assert.ok(tableOf(restarted).isV5, name);
    }
  });
}

test.run();
