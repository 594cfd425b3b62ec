// The commands of the guides to forwards, as a reader types them; only the ports are others. Each server has
// a terminal of its own.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { loadSettings } from '../../../../src/start/config.ts';
import { FORWARD_KEYS } from '../../../../src/start/forwards/given.ts';
import { checkedForward } from '../../../../src/start/forwards/options.ts';
import { blocksOf, readersFolder, runScript } from '../../../support/manual.ts';
import {
  cleanEnvironment,
  exitOf,
  freePort,
  hasProgram,
  skipUnless,
  until,
} from '../../../support/sidecar.ts';
import { fileWith, Receiver } from './support.ts';

const test = suite('features/forwards/http/guides');
const PAGES = ['docs/guides/forwarding.md', 'docs/guides/spool.md'];
const REFERENCE_PAGES = [
  'docs/reference/forwards.md',
  'docs/reference/spool.md',
  'docs/reference/kafka-forwards.md',
];

const servers = [];
test.after.each(() => {
  for (const server of servers.splice(0)) server.kill('SIGKILL');
});

/** Resolves with what each command but the servers has printed. */
async function follow(page, otherPorts) {
  const folder = readersFolder();
  const ports = { 8400: await freePort(), ...otherPorts };
  const variables = { SIDELOG_LISTEN: `127.0.0.1:${ports[8400]}`, SIDELOG_TO: `127.0.0.1:${ports[8400]}` };
  const printed = [];
  for (const line of blocksOf(page, 'sh').join('').trim().split('\n')) {
    const command = line.replace(/(?<=localhost:)\d+/g, (port) => ports[port]);
    if (command.startsWith('sidelog serve')) {
      const env = cleanEnvironment({ ...variables, PATH: `${join(folder, 'bin')}:${process.env.PATH}` });
      const server = spawn('bash', ['-c', `exec ${command}`], { cwd: folder, env });
      servers.push(server);
      await Promise.race([once(server.stdout, 'data'), exitOf(server)]);
      assert.is(server.exitCode, null, line);
    } else {
      const { code, stdout, stderr } = await runScript(command, folder, variables);
      assert.is(code, 0, `${line}: ${stderr}`);
      printed.push(stdout);
    }
  }
  return printed;
}

test('a record waits at the edge, and reaches the hub once that is there', async () => {
  const [, list, , , consumed] = await follow(PAGES[0], { 8401: await freePort() });
  assert.is(JSON.parse(list).behind, 1);
  assert.is(consumed, 'order 1\n');
});

test('a request to the spool reaches the endpoint', async () => {
  if (!skipUnless(hasProgram('curl'), 'it needs curl')) return;
  const receiver = await Receiver.start();
  await follow(PAGES[1], { 9000: new URL(receiver.url).port });
  const { url, body } = await until(() => receiver.requests[0]);
  assert.equal([url, String(body)], ['/api/orders', '{"id":1}']);
});

test('a forward with kafka:// fills a partitioned topic of a hub', async () => {
  const printed = await follow('docs/guides/forward-to-kafka.md', { 8401: await freePort() });
  assert.is(printed.at(-1), 'order 1\n');
});

test('the settings on the pages are accepted, and pages and chart know every key', () => {
  for (const block of PAGES.flatMap((page) => blocksOf(page, 'yaml'))) {
    assert.is(loadSettings({ config: fileWith(block) }, {}).forward.map(checkedForward).length, 2);
  }
  const text = REFERENCE_PAGES.map((page) => readFileSync(page, 'utf8')).join();
  for (const key of FORWARD_KEYS) assert.match(text, `\`${key}\``);
  const { forwards } = JSON.parse(readFileSync('deploy/helm/values.schema.json', 'utf8')).properties;
  assert.equal(
    forwards.additionalProperties.propertyNames.enum.toSorted(),
    [...FORWARD_KEYS, 'secret'].sort(),
  );
});

test.run();
