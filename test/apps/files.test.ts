// The checks that run the example apps are long. These quick ones catch a renamed file or a forgotten app.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { tierOf } from '../runner/selection.mjs';

const test = suite('apps/files');

const entries = readdirSync('examples/apps', { withFileTypes: true });
const apps = entries.filter((entry) => entry.isDirectory()).map(({ name }) => name);

test('every app is in the index and has a test outside the quick tier', () => {
  const index = readFileSync('examples/apps/README.md', 'utf8');
  for (const app of apps) {
    assert.match(index, `(${app}/README.md)`);
    assert.ok(['slow', 'long'].includes(tierOf(`test/apps/${app}.test.ts`)), app);
  }
});

test("every path that an app's Dockerfile copies from the repository exists", () => {
  const dockerfiles = apps.map((app) => `examples/apps/${app}/Dockerfile`).filter(existsSync);
  const lines = dockerfiles.flatMap((file) => readFileSync(file, 'utf8').match(/^COPY (?!--from).*/gm) ?? []);
  assert.ok(lines.length > 0);
  for (const path of lines.flatMap((line) => line.split(' ').slice(1, -1))) assert.ok(existsSync(path), path);
});

test.run();
