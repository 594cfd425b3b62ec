// The examples of the API pages pass their type checkers, and print their stated output against a real server.
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CACHE } from '../../.ci/cache.mjs';
import { execute } from '../libraries/examples/foreign.ts';
import { endAll, hasProgram, serve, skipUnless, temporaryFolder } from '../support/sidecar.ts';

const test = suite('site/examples');
test.after(endAll);

function filesIn(folder, suffix) {
  const names = readdirSync(folder).filter((name) => name.endsWith(suffix));
  assert.ok(names.length > 0, `${folder} has no examples`);
  return names.map((name) => join(folder, name));
}

async function outputOf(command, env = {}) {
  const { code, stdout, stderr } = await execute(command, { env });
  assert.is(code, 0, `${command.join(' ')}\n${stdout}${stderr}`);
  return String(stdout);
}

function statedOutput(path) {
  const [, comment] = readFileSync(path, 'utf8').split(' Output:\n');
  return comment.replace(/^(\/\/|#) /gm, '');
}

test('the TypeScript examples compile and print their stated output', async () => {
  const folder = temporaryFolder();
  cpSync('examples/api/typescript', folder, { recursive: true });
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(resolve('.'), join(folder, 'node_modules/sidelog'));
  symlinkSync(resolve('node_modules/@types'), join(folder, 'node_modules/@types'));
  const compilerOptions = { strict: true, module: 'nodenext', types: ['node'], skipLibCheck: true };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  await outputOf([process.execPath, 'node_modules/typescript/bin/tsc', '-p', folder]);

  const env = { SIDELOG_TO: (await serve()).address };
  for (const path of filesIn(folder, '.ts'))
    assert.is(await outputOf([process.execPath, path.replace(/ts$/, 'js')], env), statedOutput(path), path);
});

test('the Python examples print their stated output', async () => {
  if (!skipUnless(hasProgram('python3'), 'it needs python3')) return;
  const env = {
    SIDELOG_TO: (await serve()).address,
    PYTHONPATH: 'clients/python',
    PYTHONPYCACHEPREFIX: temporaryFolder(),
  };
  for (const path of filesIn('examples/api/python', '.py'))
    assert.is(await outputOf(['python3', path], env), statedOutput(path), path);
});

test('the Python examples pass mypy', async () => {
  const mypy = join(CACHE, 'python-tools/bin/mypy');
  if (!skipUnless(existsSync(mypy), 'it needs the mypy that .ci/long fetches')) return;
  await outputOf([mypy, '--strict', '--cache-dir=/dev/null', 'examples/api/python'], {
    MYPYPATH: 'clients/python',
  });
});

test('the Go examples print their stated output', async () => {
  if (!skipUnless(hasProgram('go'), 'it needs go')) return;
  const folder = 'examples/clients/go';
  const env = { EXAMPLES_SERVER: (await serve()).address };
  const output = await outputOf(['go', 'test', '-C', folder, '-count=1', '-v'], env);
  const source = filesIn(folder, '_test.go')
    .map((path) => readFileSync(path, 'utf8'))
    .join('');
  // Go silently omits an example that states no output.
  for (const name of source.match(/(?<=^func )Example\w*/gm)) assert.match(output, `--- PASS: ${name} `);
});

test.run();
