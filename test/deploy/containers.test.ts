// The image that buildah builds from deploy/docker/Dockerfile, run as docs/operating/deploying.md and
// deploy/compose/compose.yaml say.
import { once } from 'node:events';
import { chownSync } from 'node:fs';
import { get } from 'node:http';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ComposeProject } from '../support/containers/compose.ts';
import { Container, type ContainerOptions, type Mount, newVolume } from '../support/containers/container.ts';
import { hasContainers, sidelogImage } from '../support/containers/image.ts';
import { Network } from '../support/network.ts';
import { endAll, until } from '../support/sidecar.ts';

const suiteTest = suite('deploy/containers');
suiteTest.after.each(endAll);
const test = hasContainers() ? suiteTest : suiteTest.skip;

const PRIVATE = { SIDELOG_PRIVATE_NETWORK: 'sidelog' };
const headers = { connection: 'close' };

async function append(address: string, body: string): Promise<void> {
  const response = await fetch(`http://${address}/v1/stream/default`, { method: 'POST', headers, body });
  assert.is(response.status, 204, await response.text());
}

async function read(address: string): Promise<string> {
  return (await fetch(`http://${address}/v1/stream/default?offset=-1`, { headers })).text();
}

/** Like `docker run --read-only -p 8400`. */
async function runServer(options: ContainerOptions): Promise<{ container: Container; address: string }> {
  const network = new Network();
  const host = network.addHost(['sidelog']);
  const container = new Container(sidelogImage(), host, { readOnly: true, ...options });
  await container.start().healthy();
  return { container, address: await network.publish(host, 8400) };
}

test('by default a published port does not reach the server, and the log says why', async () => {
  const { container, address } = await runServer({});
  // In Node 20, a process's first `fetch` never settles if the peer closes the connection immediately.
  const failure = await once(get(`http://${address}/readyz`), 'response').catch((error) => error);
  assert.match(String(failure.code), /^(ECONNRESET|EPIPE)$/);
  assert.match(container.output, /loopback in a container.*SIDELOG_PRIVATE_NETWORK/);
  assert.match((await container.exec(['touch', '/tmp/file'])).stderr, 'Read-only file system');
  assert.is(await container.stop(), 0);
});

for (const user of [undefined, '54321:54321']) {
  test(`on a private network, ${user ?? 'the default user'} serves a port and survives a kill`, async () => {
    const { container, address } = await runServer({ environment: PRIVATE, user });
    assert.is((await container.exec(['id', '-u'])).stdout, user === undefined ? '1000\n' : '54321\n');
    await append(address, 'hello');
    await container.stop('SIGKILL');
    await container.start().healthy();
    assert.is(await read(address), 'hello\n');
    assert.is(await container.stop(), 0);
    assert.not.match(container.output, /loopback in a container|"level":"(warn|error)"/);
  });
}

test('a second read-only container backs up a running server, and a third restores the backup', async () => {
  const volume = (): Mount => ({ type: 'volume', source: newVolume(), target: '/data' });
  const [data, restored] = [volume(), volume()];
  const backups: Mount = { type: 'bind', source: newVolume(), target: '/backups' };
  chownSync(backups.source, 1000, 0);
  const { container: server, address } = await runServer({ environment: PRIVATE, mounts: [data] });
  const runCommand = async (command: string[], mounts: Mount[]): Promise<void> => {
    const container = new Container(sidelogImage(), server.host, { command, mounts, readOnly: true });
    assert.is(await container.start().exited(), 0, container.output);
  };
  await append(address, 'kept');
  await runCommand(['backup', '/backups/monday'], [{ ...data, readOnly: true }, backups]);
  await runCommand(['restore', '/backups/monday'], [restored, backups]);
  assert.is(await read((await runServer({ environment: PRIVATE, mounts: [restored] })).address), 'kept\n');
});

test('the Compose file starts a cluster that survives a kill of all its containers', async () => {
  const project = new ComposeProject('deploy/compose/compose.yaml');
  await project.up();
  const [first, second] = [await project.published(8401), await project.published(8402)];
  await append(first, 'hello');
  await project.kill();
  await project.up();
  await until(async () => (await read(second)) === 'hello\n', 30_000);
  const status = await project.service('sidelog-3').exec(['sidelog', 'cluster', 'status', '--wait']);
  assert.is(status.code, 0, status.stderr);
  const addresses = JSON.parse(status.stdout).nodes.map(({ address }) => address);
  assert.equal(addresses.sort(), ['sidelog-1:8400', 'sidelog-2:8400', 'sidelog-3:8400']);
});

suiteTest.run();
