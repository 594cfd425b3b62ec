// package.json owns the version. The program gets it at the build; the files that cannot ask for it agree.
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, run, serve } from '../support/sidecar.ts';
import { RELEASES } from './builds.mjs';

const read = (path) => readFileSync(path, 'utf8');
const { version } = JSON.parse(read('package.json'));

const test = suite('releases/numbering');

test.after(endAll);

test('the program says the version of the package, wherever it is asked', async () => {
  assert.is((await run(['--version'])).stdout, `${version}\n`);
  const { address, ready } = await serve();
  assert.is(ready.version, version);
  assert.is((await (await fetch(`http://${address}/status`)).json()).version, version);
  assert.match(await (await fetch(`http://${address}/metrics`)).text(), `sidelog_info{version="${version}"`);
});

test('the lock file and the chart have it', () => {
  const lock = JSON.parse(read('package-lock.json'));
  assert.equal([lock.version, lock.packages[''].version], [version, version]);
  assert.match(read('deploy/helm/Chart.yaml'), `\nversion: ${version}\nappVersion: ${version}\n`);
});

test('the changelog has it first, and then each earlier release under its version, date and commit', () => {
  const headings = [...read('CHANGELOG.md').matchAll(/^## ([^:\n]*)/gm)].map(([, heading]) => heading);
  // Changes collect under this heading until the next version is started.
  if (headings[0] === 'Unreleased') headings.shift();
  const [first, ...rest] = headings.map((heading) => heading.replace(/\d{4}-\d\d-\d\d/, 'DATE'));
  assert.is(first.replace('unreleased', 'DATE'), `${version} (DATE)`);
  assert.equal(rest, RELEASES.map((release) => `${release.version} (DATE, ${release.commit})`).reverse());
  assert.not(RELEASES.some((release) => [release.version, `${release.version}.0`].includes(version)));
});

test.run();
