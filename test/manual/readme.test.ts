// The README's commands, one after the other in one folder.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { blocksOf, promisedBy, readersFolder, runScript } from '../support/manual.ts';
import { endAll, freePort, hasProgram, serve, skipUnless } from '../support/sidecar.ts';

const test = suite('manual/readme');
test.after(endAll);

/** Moves the ports 8400 to 8410 to free ones, also where the shell computes the last digit. */
function withPorts(script, served, first) {
  return script
    .replace(/840(\$n)/g, (_, digit) => `$((${first} + ${digit}))`)
    .replace(/\b84[01]\d\b/g, (port) => (port === '8400' ? served : first + Number(port) - 8400));
}

test('its commands work in their order, and its last one stops what they have started', async () => {
  if (!skipUnless(hasProgram('curl'), 'it needs curl')) return;
  const server = await serve();
  const folder = readersFolder();
  const [program] = blocksOf('README.md', 'js');
  writeFileSync(join(folder, 'app.mjs'), program);
  const [, stop] = /To stop these examples, run `(.*)`/.exec(readFileSync('README.md', 'utf8'));
  const steps = [...blocksOf('README.md', 'sh'), 'node app.mjs\n', stop];
  const script = withPorts(steps.join(''), server.address.split(':')[1], await freePort(11));
  const result = await runScript(script, folder, { SIDELOG_TO: server.address });
  assert.is(result.code, 0, result.stderr);
  assert.match(result.stdout, /"records":\[\{"offset":0,.*"value":"hello"/);
  assert.equal(result.stdout.match(/^(tea|rice|salt)$/gm), ['tea', 'rice', 'salt']);
  for (const name of ['n1', 'n2', 'n3']) assert.match(result.stdout, `"node":"${name}"`);
  assert.ok(result.stdout.endsWith(promisedBy(program)), result.stdout);
  assert.not(result.leftRunning);
});

test('CI runs the test command that it names', () => {
  const [, command] = /^npm ci && (npm test)\b/m.exec(readFileSync('README.md', 'utf8'));
  assert.match(readFileSync('.ci/run', 'utf8'), new RegExp(`^step .* ${command}( \\|\\| finish)?$`, 'm'));
});

test.run();
