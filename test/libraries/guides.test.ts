// The guides to the libraries, as a reader follows them: install it from the clone, and run each piece of code.
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CACHE } from '../../.ci/cache.mjs';
import { blocksOf, runScript } from '../support/manual.ts';
import * as real from '../support/sidecar.ts';
import { eventually, LIBRARIES, Program } from './support.ts';

const test = suite('libraries/guides');
test.after(real.endAll);

const TOOLS = join(CACHE, 'python-tools/bin');

async function outputOf(script, folder, env = {}) {
  const { code, stdout, stderr } = await runScript(script, folder, env);
  assert.is(code, 0, stdout + stderr);
  return stdout;
}

function installCommand(page) {
  return blocksOf(page, 'sh')[0].replace('/path/to/sidelog/examples/clients', `'${LIBRARIES}'`);
}

/** The comment after each line that prints. */
function promisedBy(code) {
  return [...code.matchAll(/(?:print|Println)\(.*\) +(?:#|\/\/) (.*)/g)]
    .map(([, line]) => `${line}\n`)
    .join('');
}

async function checkApp(command, port, env) {
  const app = new Program(command, [], env);
  const signUp = () => fetch(`http://127.0.0.1:${port}/user-1`, { method: 'POST' }).catch(() => null);
  assert.ok((await eventually(signUp)).ok);
  await app.says('sent user-1');
  assert.equal(await app.stop(), ['sent user-1']);
}

test('Python: it installs with its types, and the code prints what the guide says', async () => {
  if (!real.skipUnless(existsSync(join(TOOLS, 'mypy')), 'it needs what .ci/run fetches for Python')) return;
  const page = 'docs/guides/python.md';
  const [folder, server] = [real.temporaryFolder(), await real.serve()];
  const env = { SIDELOG_TO: server.address, PYTHONPATH: join(folder, 'packages') };
  const offline = `--no-index --no-build-isolation --disable-pip-version-check --target packages`;
  const install = blocksOf(page, 'sh')[0].trim().replace('/path/to/sidelog', `'${process.cwd()}'`);
  await outputOf(`'${TOOLS}'/${install} ${offline}`, folder);
  // test/apps/fastapi-guide.test.ts runs the FastAPI app.
  const pieces = blocksOf(page, 'python').filter((code) => !code.includes('fastapi'));
  writeFileSync(join(folder, 'pieces.py'), pieces.join(''));
  assert.is(await outputOf('python3 pieces.py', folder, env), promisedBy(pieces.join('')));
  assert.ok(existsSync(join(folder, 'packages/sidelog/py.typed')));
  await outputOf(`'${TOOLS}/mypy' --strict --python-version 3.15 pieces.py packages/sidelog`, folder);
});

test('Go: it is a module, and the code prints what the guide says', async () => {
  if (!real.skipUnless(real.hasProgram('go'), 'it needs go')) return;
  const page = 'docs/guides/go.md';
  const [folder, port, server] = [real.temporaryFolder(), await real.freePort(), await real.serve()];
  const env = { SIDELOG_TO: server.address, GOPROXY: 'off' };
  const [app, ...pieces] = blocksOf(page, 'go');
  const imports = ['context', 'errors', 'fmt', 'log', 'sidelog', 'time'].map((name) => `import "${name}"\n`);
  const connecting = 'ctx := context.Background(); client, err := sidelog.Connect(ctx); check(err)';
  const main = `func main() {\n${connecting}\n${pieces.join('')}}\n${app.slice(app.indexOf('func check'))}`;
  writeFileSync(join(folder, 'app.go'), app.replace('8000', port));
  writeFileSync(join(folder, 'pieces.go'), `package main\n${imports.join('')}${main}`);
  await outputOf(`go mod init app\n${installCommand(page)}go build app.go\ngo build pieces.go`, folder, env);
  await checkApp([join(folder, 'app')], port, env);
  assert.is(await outputOf('./pieces', folder, env), promisedBy(pieces.join('')));
  assert.is(await outputOf('gofmt -l . && go vet', join(LIBRARIES, 'go')), '');
});

test.run();
