// Commits, clock changes, crashes and leader changes.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { featured } from '../featured.ts';
import { describe } from '../help.ts';
import { clusterCase, type Nodes } from '../nodes.ts';
import { ACTION, HOUR_MS, Worker } from '../worker.ts';
import { expectTimer, takesAtLeast } from './checks.ts';
import { changedSettings, interruptedJob, openJobs, type Scenario, skippedJobs } from './scenarios.ts';

const define = area('lease', 'groups');
const defineJobs = area('job', 'jobs');
const defineAttempts = area('attempts', 'attempts', ['feature:groups', 'feature:jobs']);
const defineFair = area('fair', 'fair', ['feature:groups', 'feature:jobs']);
const KILL_HOOKS = ['hook:kill', 'hook:start'] as const;
const SYNC_MS = 400;

/** The clean restart after the crash also tests a server that writes a snapshot when it stops. */
async function acrossRestarts(t: Context, scenario: Scenario): Promise<void> {
  const worker = await Worker.withLog(t);
  const verify = await scenario(t, worker);
  await t.restart(t.target.hooks.has('powerloss') ? 'powerloss' : 'kill');
  if (t.target.hooks.has('stop')) {
    const recovered = await worker.colleague();
    await recovered.describe();
    // An open connection would delay the shutdown by its grace period.
    recovered.client.conn.destroy();
    await t.restart('stop');
  }
  await verify(await worker.colleague());
}

/** Prepares the state through one follower, kills the leader, and verifies the state through another node. */
async function acrossFailover(t: Context, nodes: Nodes, scenario: Scenario): Promise<void> {
  const { log, others } = await nodes.log();
  const worker = new Worker(t, await featured(t, { endpoint: others[0]! }), log, 'g');
  await t.log(worker.client, { log: worker.deadLog, replication: 3 });
  await nodes.until('three voters of the dead-letter log', async () => {
    const { replicas } = await describe(worker.client, worker.deadLog);
    return replicas.filter(({ role }) => role === 1).length === 3;
  });
  const verify = await scenario(t, worker);
  await nodes.end((await nodes.led(log)).leader, 'kill');
  for (const name of [log, worker.deadLog]) await nodes.led(name);
  const after = worker.on(await featured(t, { endpoint: nodes.up.at(-1)! }));
  await nodes.until('a leader that serves the group', () => after.describe());
  await verify(after);
}

const committed = define(
  'committed',
  'The responses to CLAIM and SETTLE wait for the sync.',
  'GROUP-39 GROUP-22',
  {
    exclusive: true,
    needs: ['hook:slowsync'],
    kills: ['srv:group-claim-before-commit', 'srv:group-settle-before-commit'],
  },
  async (t) => {
    const worker = await Worker.begin(t, ['a']);
    await t.hook('slowsync', { ms: SYNC_MS });
    const job = await takesAtLeast(t, SYNC_MS, 'a CLAIM on a slow disk', () => worker.getsOne(0, 1));
    await takesAtLeast(t, SYNC_MS, 'a SETTLE on a slow disk', () => worker.settles(job, ACTION.done));
  },
);

const monotonic = define(
  'monotonic',
  'Setting the wall clock back does not lengthen a lease.',
  'GROUP-50',
  { exclusive: true, needs: ['hook:clock'], kills: ['srv:group-lease-on-wall-clock'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a', 'b']);
    await worker.getsOne(0, 1, { max_records: 1 });
    await worker.getsOne(1, 1, { lease_ms: 600 });
    await t.hook('clock', { ms: -HOUR_MS });
    await worker.reaches('expired_leases', 1n);
    await expectTimer(t, worker, HOUR_MS, 'a lease after the clock change');
  },
);

const killed = define(
  'killed',
  'Jobs in every state, tokens, timers, totals and deletions survive a crash and a restart.',
  'GROUP-3 GROUP-49 GROUP-15',
  {
    exclusive: true,
    needs: KILL_HOOKS,
    kills: [
      'srv:group-recovery-ends-leases',
      'srv:group-recovery-ends-delays',
      'srv:group-recovery-without-timers',
      'srv:group-restart-forgets-totals',
    ],
  },
  async (t) => {
    await acrossRestarts(t, openJobs);
  },
);

const settingsKilled = defineJobs(
  'settings-killed',
  'Original and changed settings, lease lengths and snoozes survive a crash and a restart.',
  'JOB-2 JOB-4 JOB-7 JOB-8',
  {
    exclusive: true,
    needs: KILL_HOOKS,
    kills: ['srv:group-restart-forgets-original-settings', 'srv:group-lease-length-not-stored'],
  },
  async (t) => {
    await acrossRestarts(t, changedSettings);
  },
);

const interruptedKilled = defineAttempts(
  'interrupted-killed',
  'A job does not get a second interrupted attempt back after a crash and a restart.',
  'JOB-112 JOB-113 GROUP-3',
  { exclusive: true, needs: KILL_HOOKS, kills: ['srv:group-restart-forgets-interruptions'] },
  async (t) => {
    await acrossRestarts(t, interruptedJob);
  },
);

const crash = defineFair(
  'crash',
  'The settings, the skipped jobs and the held jobs of each key survive a crash and a restart.',
  'FAIR-14',
  {
    exclusive: true,
    needs: KILL_HOOKS,
    kills: ['srv:group-restart-forgets-skipped', 'srv:group-recovery-forgets-held-keys'],
  },
  async (t) => {
    await acrossRestarts(t, skippedJobs);
  },
);

const groupState = clusterCase(
  'group-state',
  'Jobs in every state, tokens, timers, totals and deletions survive a leader change.',
  'GROUP-32 GROUP-49 GROUP-15',
  { exclusive: true, needs: ['feature:groups', ...KILL_HOOKS], kills: ['srv:group-recovery-ends-leases'] },
  async (t, nodes) => {
    await acrossFailover(t, nodes, openJobs);
  },
);

const groupSettings = clusterCase(
  'group-settings',
  'Original and changed settings, lease lengths and snoozes survive a leader change.',
  'GROUP-32 JOB-7',
  { exclusive: true, needs: ['feature:jobs', ...KILL_HOOKS], kills: ['srv:group-lease-length-not-stored'] },
  async (t, nodes) => {
    await acrossFailover(t, nodes, changedSettings);
  },
);

const fairGroup = clusterCase(
  'fair-group',
  'The settings, the skipped jobs and the held jobs of each key survive a leader change.',
  'FAIR-18',
  {
    exclusive: true,
    needs: ['feature:fair', ...KILL_HOOKS],
    kills: ['srv:group-recovery-forgets-held-keys'],
  },
  async (t, nodes) => {
    await acrossFailover(t, nodes, skippedJobs);
  },
);

const forwardedClaim = clusterCase(
  'forwarded-claim',
  'A claim through a follower waits for a job, and uses no attempt if it is canceled.',
  'GROUP-13 GROUP-14',
  { needs: ['feature:groups'], kills: ['srv:group-forwarded-claim-not-released'] },
  async (t, nodes) => {
    const { log, others } = await nodes.log();
    const worker = new Worker(t, await featured(t, { endpoint: others[0]! }), log, 'g');
    const other = worker.on(await featured(t, { endpoint: others[1]! }));
    await worker.create();
    await worker.getsAfter(0, () => other.produce('a'));
    const id = await worker.startWaiting();
    worker.client.request('CANCEL', {}, { id });
    await worker.client.refusedAnswer('CLAIM', id, 'CANCELED');
    await other.produce('b');
    await other.getsOne(1, 1);
  },
);

export const durabilityCases = [
  committed,
  monotonic,
  killed,
  settingsKilled,
  interruptedKilled,
  crash,
  groupState,
  groupSettings,
  fairGroup,
  forwardedClaim,
];
