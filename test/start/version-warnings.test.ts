// A server warns at startup about each setting that its active version disables.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type ActiveVersion, notUpgraded } from '../../src/node/active-version.ts';
import { keepIdentity, readIdentity } from '../../src/node/identity.ts';
import { NodeDisk } from '../../src/segment/disk/node-disk.ts';
import { loadSettings } from '../../src/start/config.ts';
import { createLogger } from '../../src/text/logger.ts';
import { ErrorCode, ProtocolError } from '../../src/wire/errors.ts';
import { warnOfDisabledSettings } from '../../src/wiring/version-warnings.ts';
import { serve } from '../support/in-process.ts';
import { endAll, freeAddress, temporaryFolder, until } from '../support/sidecar.ts';

const EVENT = 'setting needs a higher active version';

const test = suite('start/version-warnings');
test.after.each(endAll);

async function dataDirAt(activeVersion: number): Promise<string> {
  const { dataDir, end } = await serve();
  await end();
  const disk = new NodeDisk(dataDir, 'mirror');
  await keepIdentity(disk, { ...(await readIdentity(disk)), activeVersion });
  return dataDir;
}

function warningsIn(log: string): { setting: string; reason: string }[] {
  const lines = log.split('\n').filter((line) => line.includes(EVENT));
  return lines.map((line) => JSON.parse(line));
}

test('a server names the flags that its active version disables, and no others', async () => {
  const secrets = join(temporaryFolder(), 'links.txt');
  writeFileSync(secrets, `${'a1'.repeat(32)} chat\n`, { mode: 0o600 });
  const both = ['--kafka', '--link-listen', '127.0.0.1:0', '--link-secret-file', secrets];
  const cases: [number, string[], string[]][] = [
    [4, both, ['--link-listen', '--kafka']],
    [4, [], []],
    [5, both, ['--kafka']],
    [6, both, []],
  ];
  for (const [version, args, flags] of cases) {
    const server = await serve({ dataDir: await dataDirAt(version), args });
    await server.end();
    const warnings = warningsIn(server.output.stderr);
    assert.equal(
      warnings.map(({ setting }) => setting),
      flags,
    );
    for (const { reason } of warnings) {
      assert.match(reason, new RegExp(`the active version is ${version}: .*"sidelog upgrade finalize"`));
    }
  }
});

test('a push warns without a job if the active version disables its option', async () => {
  const args = ['--push', `jobs/mail=http://${await freeAddress()}/`, '--push-option', 'jobs/mail.fair=true'];
  const { output } = await serve({ dataDir: await dataDirAt(4), args });
  const line = await until(() => output.stderr.split('\n').find((one) => one.includes('push is blocked')));
  assert.match(line, /"warn".*needs active version 5.*sidelog upgrade finalize/);
});

/** Runs the check for a node whose first request finds no leader, and returns what it logged. */
async function logWithoutLeader(stopsMeanwhile: boolean): Promise<string> {
  const server = { isStopping: false };
  let requests = 0;
  const activeVersion: ActiveVersion = {
    current: 1,
    raise: () => Promise.reject(new Error('the check must not raise the version')),
    async require(need) {
      server.isStopping = stopsMeanwhile;
      throw requests++ === 0 ? new ProtocolError(ErrorCode.NO_LEADER) : notUpgraded(need, 5, 'upgrade');
    },
  };
  let log = '';
  const write = (line: string): boolean => {
    log += line;
    return true;
  };
  let isDone = false;
  const settings = loadSettings({ kafka: true }, {});
  void warnOfDisabledSettings(settings, activeVersion, createLogger(write, 'json', 'info'), server).then(
    () => {
      isDone = true;
    },
  );
  await until(() => isDone);
  return log;
}

test('a cluster node warns when it has reached a majority, unless it is stopping by then', async () => {
  const [continued, stopped] = await Promise.all([logWithoutLeader(false), logWithoutLeader(true)]);
  assert.is(warningsIn(continued).length, 1);
  assert.match(continued, 'the active version is 5');
  assert.is(stopped, '');
});

test.run();
