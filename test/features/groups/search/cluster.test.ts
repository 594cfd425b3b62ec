// Searches through any node of a simulated cluster, and bulk retries during which the leader is killed.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { GROUPS } from '../../../../src/replica/modules/groups/groups.ts';
import { ALL_STATES } from '../../../../src/wire/groups/job-search/messages.ts';
import { JobAction } from '../../../../src/wire/groups/jobs.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { CLAIM, CREATE_GROUP, INSPECT_GROUPS, SETTLE } from '../../../../src/wire/operations/groups.ts';
import { CHANGE_JOBS, FIND_JOBS } from '../../../../src/wire/operations/job-search.ts';
import { CREATE, DEAD } from '../support.ts';
import { kill, replicaOn, Story } from '../../../sim/story.ts';
import { offsetsOf, range } from './support.ts';

const test = suite('features/groups/search/cluster');

const NAMES = { log: 'jobs', group: 'mail' };
const SEARCH = { states: ALL_STATES, error: 'odd', cursor: Buffer.alloc(0), order: 0, limit: 0 };

async function withDead(logSettings = {}) {
  const story = await new Story(3).start();
  await story.create(story.nodes[0], 'jobs', logSettings);
  await story.pass(3);
  const leader = story.leaderOf('jobs');
  const others = story.nodes.filter((node) => node !== leader);
  const call = ({ op, request, response }, fields = {}, node = others[0]) =>
    story.call(node, op, request, { ...NAMES, ...fields }, response);
  const failAll = async () => {
    const { records } = await call(CLAIM, { maxRecords: 100, maxBytes: 0, waitMs: 1_000, leaseMs: 0 });
    const settlements = records.map(({ token, offset }) => {
      return { token, action: DEAD, delayMs: NONE, error: offset % 2 ? 'odd' : 'even' };
    });
    if (records.length > 0) await call(SETTLE, { settlements });
    await story.pass(3);
    return offsetsOf(records);
  };
  await call(CREATE_GROUP, CREATE);
  for (const at of range(6)) await story.produce(leader, 'jobs', `${at}`);
  await failAll();
  await story.transfer('jobs.mail.dead', others[1]);
  return { story, leader, call, failAll };
}

test('each page of a search can go to another node, even one without a replica', async () => {
  const { story, call } = await withDead({ replication: 1 });
  const found = [];
  let { cursor } = SEARCH;
  for (const node of story.nodes) {
    const page = await call(FIND_JOBS, { ...SEARCH, limit: 1, cursor }, node);
    found.push(...offsetsOf(page.jobs));
    cursor = page.next;
  }
  assert.equal([found, cursor.length], [[1, 3, 5], 0]);
});

for (const stage of ['overlay', 'state']) {
  test(`a retry runs each job once if its leader dies when the ${stage} has the change`, async () => {
    const { story, leader, call, failAll } = await withDead();
    const retry = { ...NAMES, action: JobAction.RETRY, selection: (await call(FIND_JOBS, SEARCH)).selection };
    const link = await story.connect(leader);
    link.deliver(() => link.call(CHANGE_JOBS.op, CHANGE_JOBS.request, retry, CHANGE_JOBS.response, () => {}));
    await story.until(
      () => replicaOn(leader, 'jobs')[stage].modules.of(GROUPS).get('mail').totals.retried > 0,
    );
    kill(leader);
    await story.pass(10);
    const ran = await failAll();
    await call(CHANGE_JOBS, retry);
    assert.equal([...ran, ...(await failAll())], [1, 3, 5]);
    assert.is((await call(INSPECT_GROUPS)).groups[0].retried, 3);
  });
}

test.run();
