// The README's commands as a new user would type them, with a small input: real text in over TLS and
// plaintext, a kill -9 and a restart in between, and the same SHA-256 out.
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BUILT, cleanEnvironment, endAll, freePort, hasProgram, run, serve, skipUnless, temporaryFolder } from '../support/sidecar.ts';

const test = suite('cli/readme');
const readme = readFileSync('README.md', 'utf8');

test.after(endAll);

/** The blocks of shell commands under a heading. */
function commandsUnder(heading: string): string[] {
  const section = readme.slice(readme.indexOf(`## ${heading}`));
  return [...section.slice(0, section.indexOf('\n## ', 4)).matchAll(/```sh\n([\s\S]*?)```/g)].map(([, commands]) => commands!);
}

test('real text comes back over TLS, plaintext, kill -9 and a restart, compared by SHA-256', async () => {
  const needed = ['bash', 'sha256sum', 'mktemp'];
  if (!skipUnless(needed.every(hasProgram), `needs ${needed.join(', ')}`)) return;
  const folder = temporaryFolder();
  const port = await freePort();
  const text = readFileSync('docs/protocol.md', 'utf8').repeat(8);
  writeFileSync(join(folder, 'text'), Buffer.concat([Buffer.from(text), Buffer.from([0, 255, 13, 10, 10]), Buffer.from('end\n')]));
  const script = commandsUnder('Your data comes back')[0]!
    .replace('$PWD/dist/sidelog.cjs', BUILT)
    .replace(/^find .*$/m, `cp ${join(folder, 'text')} input.txt`)
    .replaceAll('8499', String(port))
    .replaceAll('node $SIDELOG', `${process.execPath} $SIDELOG`);
  assert.match(script, `127.0.0.1:${port}`);
  const { stdout, stderr, status } = spawnSync('bash', ['-e', '-c', `${script}\nwait $PID`], {
    encoding: 'utf8', timeout: 60_000,
    env: cleanEnvironment({ TMPDIR: folder }),
  });
  assert.is(status, 0, stderr);
  const sums = [...stdout.matchAll(/^([0-9a-f]{64}) /gm)].map((match) => match[1]!);
  assert.is(sums.length, 2, stdout);
  assert.is(sums[0], sums[1]);
  const produced = [...stdout.matchAll(/"records":(\d+)/g)].map((match) => Number(match[1]));
  assert.is(produced.length, 2, stdout);
  assert.ok(produced[0]! > 1000 && produced[1]! > 1000);
});

test('three nodes are a cluster when the block is pasted', async () => {
  if (!skipUnless(hasProgram('bash'), 'needs bash')) return;
  const folder = temporaryFolder();
  let script = commandsUnder('Three of them')[0]!;
  const ports = [await freePort(), await freePort(), await freePort()];
  script = script.replaceAll('840$n', '$(eval echo \\$port$n)').replace(/\b840([123])\b/g, (_, n: string) => String(ports[Number(n) - 1]));
  const variables = ports.map((port, i) => `port${i + 1}=${port};`).join(' ');
  const { stdout, stderr, status } = spawnSync('bash', ['-e', '-c', `${variables} shopt -s expand_aliases; alias sidelog="'${process.execPath}' '${BUILT}'"; trap 'kill $(jobs -p); wait' EXIT\n${script}`], {
    cwd: folder, encoding: 'utf8', timeout: 60_000, env: cleanEnvironment(),
  });
  assert.is(status, 0, stderr);
  assert.equal((JSON.parse(stdout) as { nodes: { node: string }[] }).nodes.map(({ node }) => node).sort(), ['n1', 'n2', 'n3']);
});

test('three nodes with mutual TLS come from the commands of the README', async () => {
  const [, certificates, start] = commandsUnder('Only who belongs here');
  const cwd = temporaryFolder();
  // The block before it has made certificates in the same folder.
  const script = `sidelog() { '${process.execPath}' '${BUILT}' "$@"; }\nsidelog certs init\n${certificates}`;
  const made = await run(['-ec', script], { program: ['sh'], cwd });
  assert.is(made.code, 0, made.stderr);
  const folder = join(cwd, 'cluster');
  const ports = { a: await freePort(), b: await freePort(), c: await freePort() };
  const nodes = await Promise.all((['a', 'b', 'c'] as const).map((name) => {
    const cwd = join(folder, `host-${name}`);
    cpSync(join(folder, name === 'a' ? 'certs' : `certs/${name}`), join(cwd, 'certs'), { recursive: true });
    const args = start!.trim().replace('--listen a', `--listen ${name}`).replace(/\b([abc]):8400/g, (_, host: 'a' | 'b' | 'c') => `127.0.0.1:${ports[host]}`).split(' ');
    return serve({ cwd, listen: null, args: args.slice(2) });
  }));
  assert.equal(nodes.map(({ ready }) => [ready['node'], ready['tls']]), [['a', true], ['b', true], ['c', true]]);
  const { stdout, stderr } = await run(['cluster', 'status', '--to', nodes[1]!.address, '--tls-dir', 'certs'], { cwd: folder });
  assert.equal((JSON.parse(stdout) as { nodes: { node: string }[] }).nodes.map(({ node }) => node).sort(), ['a', 'b', 'c'], stderr);
  await Promise.all(nodes.map((node) => node.end()));
});

test.run();
