// What the files of deploy/ set is there to be set, and the service of systemd is as closed as it says.
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { loadSettings, unknownVariables } from '../../src/start/config.ts';
import { hasProgram, skipUnless, temporaryFolder } from '../support/sidecar.ts';

const test = suite('deploy/files');

test('every variable is a setting, with a value that is taken', () => {
  for (const file of ['compose/compose.yaml', 'docker/Dockerfile', 'systemd/sidelog.service']) {
    const text = readFileSync(join('deploy', file), 'utf8').replace(/^#.*$/gm, '');
    const given = [...text.matchAll(/\b(SIDELOG_\w+)(?:: |=)(?:"([^"]*)"|([^\s}]+))/g)].map(([, name, quoted, plain]) => [name!, quoted ?? plain!]);
    assert.ok(given.length > 0, file);
    for (const [name, value] of given) {
      assert.equal(unknownVariables({ [name!]: value }), [], file);
      loadSettings({}, { [name!]: value });
    }
  }
});

test('systemd understands the service, and finds little that it could do', () => {
  if (!skipUnless(hasProgram('systemd-analyze'), 'there is no systemd-analyze')) return;
  const file = join(temporaryFolder(), 'sidelog.service');
  writeFileSync(file, readFileSync('deploy/systemd/sidelog.service', 'utf8').replace('=/usr/local/bin/sidelog', `=${process.execPath}`));
  const judge = (...args: string[]) => spawnSync('systemd-analyze', [...args, file], { encoding: 'utf8' });
  const { status, stderr } = judge('verify');
  assert.is(status, 0, stderr);
  assert.not.match(stderr, 'sidelog.service');
  // Of 100; without its sandbox the service has 92.
  const { status: isOpen, stdout, stderr: why } = judge('security', '--offline=true', '--threshold=20');
  assert.is(isOpen, 0, stdout + why);
});

test.run();
