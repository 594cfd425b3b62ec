// Runs Django's own tests of `django.tasks` against sidelog's backend and the built server.
//
//   node test/external/django/run.mjs FOLDER
//
// FOLDER is what `fetch_django_tests` of .ci/fetch/django.sh has prepared. The output ends with
// `N passed, N failed, N skipped`.
import { spawnSync } from 'node:child_process';
import { delimiter, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { home, serve } from '../../support/script-processes.mjs';

const TIME_MS_MAX = 600_000;

const [folder] = process.argv.slice(2);
if (folder === undefined) {
  console.error('usage: run.mjs FOLDER');
  process.exit(2);
}
const pathOf = (relative) => fileURLToPath(new URL(relative, import.meta.url));
const { address } = await serve(['--data-dir', join(home, 'data'), '--listen', '127.0.0.1:0']);
const imports = [pathOf('../../../clients/python'), resolve(folder, 'tests')];
const { status, error } = spawnSync(join(folder, 'bin/python'), ['-B', pathOf('suite.py')], {
  env: { SIDELOG_TO: address, PYTHONPATH: imports.join(delimiter) },
  stdio: 'inherit',
  timeout: TIME_MS_MAX,
});
if (error !== undefined) console.log(`FAILED: ${error.message}\n0 passed, 1 failed`);
process.exit(status ?? 1);
