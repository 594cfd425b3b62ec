// Runs examples/apps/fastapi-jobs from its Compose file, and restarts each container while jobs are running.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ComposeProject } from '../support/containers/compose.ts';
import { hasContainers } from '../support/containers/image.ts';
import { shareLoopbackPort } from '../support/network.ts';
import { endAll, until } from '../support/sidecar.ts';
import { json, MockSite, send } from '../support/traffic.ts';

const suiteTest = suite('apps/fastapi-jobs');
suiteTest.after(endAll);
const test = hasContainers() ? suiteTest : suiteTest.skip;

const PARALLEL = 10;
const site = new MockSite();
const jobs: { location: string; path: string }[] = [];
let project: ComposeProject;
let address: string;
let sitePort: number;

/** Each path has a different length, so each job has a different result. */
async function enqueue(tenant = 'large'): Promise<string> {
  const path = `/${'x'.repeat(jobs.length)}`;
  const url = `http://127.0.0.1:${sitePort}${path}`;
  const { location } = await json(address, `/checks?tenant=${tenant}&url=${url}`, '');
  jobs.push({ location, path });
  return path;
}

/** Occupies the worker, and leaves more jobs waiting. */
async function fillWorker(): Promise<void> {
  site.hold();
  for (let count = 0; count < PARALLEL + 3; count++) await enqueue();
  await site.untilHeld(PARALLEL);
}

async function assertAllResults(): Promise<void> {
  site.release();
  for (const { location, path } of jobs) {
    const { state, result } = await json(address, `${location}?wait=50`);
    assert.equal({ state, result }, { state: 'done', result: { status: 200, bytes: path.length } });
  }
}

async function sidelog(...args: string[]) {
  const { code, stdout, stderr } = await project.service('sidelog').exec(['sidelog', ...args, '--json']);
  assert.is(code, 0, stderr);
  return JSON.parse(stdout);
}

test('the Compose file starts an app that runs a job and rejects invalid requests', async () => {
  project = new ComposeProject('examples/apps/fastapi-jobs/compose.yaml');
  sitePort = await site.listen();
  await shareLoopbackPort(project.service('app').host.runOptions.netns, sitePort);
  await project.up();
  address = await project.published(8000);
  await enqueue();
  await assertAllResults();
  assert.is((await send(address, '/checks/nonsense')).status, 404);
  assert.is((await send(address, '/checks?tenant=large&url=nonsense', '')).status, 422);
});

test("a small tenant's job overtakes a large tenant's waiting jobs", async () => {
  await fillWorker();
  const small = await enqueue('small');
  site.held.shift()!();
  await site.untilHeld(PARALLEL);
  assert.is(site.requests.at(-1)!.path, small);
  await assertAllResults();
});

for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
  test(`no request, job or result is lost when sidelog restarts after ${signal}`, async () => {
    await fillWorker();
    await project.service('sidelog').stop(signal);
    site.release();
    await Promise.all([enqueue(), project.service('sidelog').start().healthy()]);
    await assertAllResults();
  });

  test(`no job or result is lost when the app restarts after ${signal}`, async () => {
    await fillWorker();
    const stoppedMs = performance.now();
    await project.service('app').stop(signal);
    assert.ok(performance.now() - stoppedMs < 10_000, 'Docker would have killed the app');
    site.release();
    await project.service('app').start().healthy();
    await assertAllResults();
  });
}

test('after the restarts the nightly job is still scheduled, and the app can run it', async () => {
  assert.match(JSON.stringify(await sidelog('cron', 'list', 'checks')), '"0 3 * * *"');
  const { offset } = await sidelog('cron', 'run', 'checks', 'nightly');
  const showJob = () => sidelog('job', 'show', 'checks', 'tasks', String(offset));
  const result = await until(async () => (await showJob()).result, 60_000);
  assert.is(result.status, 200);
});

suiteTest.run();
