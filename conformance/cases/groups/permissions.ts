// The permissions of the ops about groups, and the record content that statistics must hide.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { NONE, type OpName } from '../../wire/layouts.ts';
import { asRole, type Role } from '../featured.ts';
import { ACTION, HOUR_MS, Worker } from '../worker.ts';
import { FairGroup, fair } from './fair-group.ts';

const define = area('group', 'groups', ['roles']);
const defineJobs = area('job', 'jobs', ['roles']);
const defineFair = area('fair', 'fair', ['feature:groups', 'feature:jobs', 'roles']);
const ANY = ['producer', 'consumer', 'admin'] as const;

/** Sends each op in every role. The administrator goes last, because it may delete the group. */
async function expectPermissions(
  t: Context,
  allowed: Partial<Record<OpName, readonly Role[]>>,
): Promise<void> {
  const worker = await Worker.begin(t, ['a']);
  const { token } = await worker.getsOne(0, 1);
  const settlements = [{ token, action: ACTION.done, delay_ms: NONE, error: '' }];
  const request = { ...worker.named, lease_ms: HOUR_MS, settlements, tokens: [token] };
  for (const role of ['guest', ...ANY] as const) {
    const client = await asRole(t, role);
    for (const [op, roles] of Object.entries(allowed)) {
      const { status } = await client.call(op as OpName, request);
      t.equal(status, roles.includes(role) ? 'OK' : 'FORBIDDEN', `the response to ${op} for the ${role}`);
    }
  }
}

const ofGroups = define(
  'permissions',
  'Managing a group requires admin, and working requires consume.',
  'GROUP-33',
  { kills: ['srv:group-consumer-manages', 'srv:group-anyone-works'] },
  (t) =>
    expectPermissions(t, {
      CREATE_GROUP: ['admin'],
      DESCRIBE_GROUPS: ANY,
      CLAIM: ['consumer'],
      EXTEND: ['consumer'],
      SETTLE: ['consumer'],
      RETRY_DEAD: ['admin'],
      DELETE_GROUP: ['admin'],
    }),
);

const ofSettings = defineJobs(
  'settings-permissions',
  'Changing settings requires admin, and inspecting them requires any permission.',
  'JOB-101',
  { kills: ['srv:group-consumer-manages'] },
  (t) => expectPermissions(t, { DEFINE_GROUP: ['admin'], ALTER_GROUP: ['admin'], INSPECT_GROUPS: ANY }),
);

const hiddenErrors = define(
  'hidden-errors',
  'Only a client with consume sees the errors of open jobs.',
  'GROUP-51',
  { kills: ['srv:group-content-for-anyone'] },
  async (t) => {
    const owner = await Worker.begin(t, ['a']);
    await owner.fails(await owner.getsOne(0, 1), HOUR_MS);
    for (const role of ANY) {
      const worker = owner.on(await asRole(t, role));
      for (const { open } of [await worker.describe(), ...(t.has('jobs') ? [await worker.details()] : [])]) {
        t.equal(open[0]?.error, role === 'consumer' ? 'it failed' : '', `the error for the ${role}`);
      }
    }
  },
);

const hiddenLanes = defineFair(
  'hidden-lanes',
  'Only a client with consume sees the lanes, but every client sees their number.',
  'FAIR-17',
  { kills: ['srv:group-content-for-anyone'] },
  async (t) => {
    const group = await FairGroup.start(t, fair(1));
    await group.enqueue('a');
    await group.knows(1);
    for (const role of ANY) {
      const viewer = new FairGroup(t, await asRole(t, role), group.named.log, group.named.group);
      const { lane_count, lanes } = await viewer.inspect();
      t.equal(lane_count, 1, `lane_count for the ${role}`);
      t.equal(lanes.length, role === 'consumer' ? 1 : 0, `the number of listed lanes for the ${role}`);
    }
  },
);

export const permissionCases = [ofGroups, ofSettings, hiddenErrors, hiddenLanes];
