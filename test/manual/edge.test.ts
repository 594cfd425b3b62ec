// The walkthrough of the edge guide, as one script. Only the ports differ.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { blocksOf, readersFolder, runScript } from '../support/manual.ts';
import { freePort } from '../support/sidecar.ts';

const test = suite('manual/edge');
const HEADINGS = ['Sales up, prices and commands down', 'Work offline', "Replace a shop's disk"];

test('sales go up, prices and commands come down, and a shop survives an outage and a new disk', async () => {
  const ports = { 8400: await freePort(), 8401: await freePort() };
  const page = HEADINGS.flatMap((heading) => blocksOf('docs/guides/edge.md', 'sh', heading)).join('');
  const script = page.replace(/\b840\d\b/g, (port) => ports[port]);
  const { code, stdout, stderr } = await runScript(script, readersFolder());
  assert.is(code, 0, stderr);
  const promised = [...page.matchAll(/# prints (.*)/g)].flatMap(([, lines]) => lines.split(', '));
  assert.ok(promised.length > 0);
  assert.equal(
    stdout.split('\n').filter((line) => /^[^{]/.test(line)),
    promised,
  );
});

test.run();
