// Runs the FastAPI app of docs/guides/python.md under uvicorn and gunicorn, through a server restart.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Container, newVolume } from '../support/containers/container.ts';
import { buildImage, hasContainers, sidelogImage } from '../support/containers/image.ts';
import { blocksOf } from '../support/manual.ts';
import { Network, shareLoopbackPort } from '../support/network.ts';
import { endAll, until } from '../support/sidecar.ts';
import { json, MockSite } from '../support/traffic.ts';

const suiteTest = suite('apps/fastapi-guide');
suiteTest.after.each(endAll);
const test = hasContainers() ? suiteTest : suiteTest.skip;

const [APP] = blocksOf('docs/guides/python.md', 'python', 'asyncio and FastAPI');
const JOBS = 40;
const PARALLEL = 10;
const SERVERS = [
  { processes: 1, command: 'uvicorn app:app --host 0.0.0.0' },
  // With --preload, the app creates its clients before gunicorn forks.
  { processes: 2, command: 'gunicorn app:app -b 0.0.0.0 -k uvicorn_worker.UvicornWorker -w 2 --preload' },
];

async function start(command: string, processes: number, site: MockSite) {
  const network = new Network();
  const host = network.addHost(['app']);
  const sitePort = await site.listen();
  await shareLoopbackPort(host.runOptions.netns, sitePort);
  const source = newVolume();
  writeFileSync(join(source, 'app.py'), APP.replace('9000', sitePort));
  const server = new Container(sidelogImage(), host);
  const app = new Container(buildImage('test/apps/fastapi-guide/Dockerfile', '.'), host, {
    command: command.split(' '),
    mounts: [{ type: 'bind', source, target: '/app' }],
  });
  await server.start().healthy();
  app.start();
  await until(() => !app.isRunning || app.output.match(/startup complete/g)?.length === processes, 60_000);
  assert.ok(app.isRunning, app.output);
  return { server, app, address: await network.publish(host, 8000) };
}

for (const { command, processes } of SERVERS) {
  test(`under ${command.split(' ')[0]}, jobs share an HTTP client and survive a server restart`, async () => {
    const site = new MockSite();
    const { server, app, address } = await start(command, processes, site);
    const jobs: string[] = [];
    const enqueue = async (tenant: string, to: string) => {
      const { id } = await json(address, `/jobs?tenant=${tenant}&to=${to}`, '');
      jobs.push(`/jobs/${id}`);
    };
    site.hold();
    await Promise.all(Array.from({ length: JOBS }, (_, number) => enqueue('large', `user-${number}`)));
    await site.untilHeld(PARALLEL * processes);
    await enqueue('small', 'ada');
    site.held.shift()!();
    await site.untilHeld(PARALLEL * processes);
    assert.match(site.requests[PARALLEL * processes]!.body, 'ada');

    await server.stop('SIGKILL');
    site.release();
    await Promise.all([enqueue('large', 'grace'), server.start().healthy()]);
    for (const job of jobs) {
      await until(async () => (await json(address, job)).state === 'done', 60_000);
    }
    assert.is(new Set(site.requests.map(({ body }) => body)).size, jobs.length);
    assert.ok(site.connections < site.requests.length, 'the jobs did not reuse any connection');
    await app.stop();
    assert.is(app.output.match(/shutdown complete/g)?.length, processes, app.output);
    assert.not.match(app.output, 'Traceback');
  });
}

suiteTest.run();
