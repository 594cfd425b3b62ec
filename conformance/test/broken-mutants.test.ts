// A mutant that crashes the server with a ReferenceError must not count as caught.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { buildMutantServer } from '../selftest/build-server.ts';
import { baseOf, type MutantBases, runMutant } from '../selftest/mutant-run.ts';
import { plan } from '../selftest/plan.ts';
import { ReusedServer } from '../selftest/reused-server.ts';

const test = suite('conformance/broken-mutants');
const OPTIONS = { scale: 1, seed: 1, jobs: 1 };
const BROKEN = 'srv:fence-ignored';
const INTACT = 'srv:position-set-without-comparing';
let folder = '';
let program = '';

const firstCaseOf = (mutant: string) =>
  plan()
    .get(mutant)!
    .filter((it) => baseOf(it) === 'own')
    .slice(0, 1);

test.before(async () => {
  const code = readFileSync(await buildMutantServer(process.cwd()), 'utf8');
  folder = mkdtempSync(join(tmpdir(), 'sidelog-broken-mutant-'));
  program = join(folder, 'server.cjs');
  writeFileSync(program, code.replaceAll('MUT("fence-ignored")', '($& && renamedVariable)'));
});

test.after(() => rmSync(folder, { recursive: true }));

test('on a server of its own, the cases of a broken mutant end with an error', async () => {
  const [result] = await runMutant(BROKEN, firstCaseOf(BROKEN), program, {} as MutantBases, OPTIONS);
  assert.is(result!.status, 'error');
  assert.match(result!.reason, /ReferenceError: renamedVariable is not defined$/);
});

test('on a reused server, the error does not affect the next mutant', async () => {
  const server = new ReusedServer(program);
  try {
    const [broken] = await server.run(BROKEN, firstCaseOf(BROKEN), OPTIONS);
    const [intact] = await server.run(INTACT, firstCaseOf(INTACT), OPTIONS);
    assert.equal([broken!.status, intact!.status], ['error', 'fail']);
  } finally {
    await server.stop();
  }
});

test.run();
