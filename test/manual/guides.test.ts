// The examples of the guides, as a reader would run them from top to bottom.
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { blocksOf, promisedBy, readersFolder, runScript } from '../support/manual.ts';
import { endAll, freePort, run, serve } from '../support/sidecar.ts';

const test = suite('manual/guides');
test.after.each(endAll);

async function outputOf(program) {
  const folder = readersFolder();
  writeFileSync(join(folder, 'app.mjs'), program);
  const { code, stdout, stderr } = await runScript('node app.mjs', folder);
  assert.is(code, 0, stderr);
  return stdout;
}

test('the programs of the TypeScript guide print what it says', async () => {
  const server = await serve();
  const [first, ...snippets] = blocksOf('docs/guides/typescript.md', 'js');
  assert.is(await outputOf(first.replace('127.0.0.1:8400', server.address)), '0 paid\n');
  // The guide's last program embeds its own server, and has its own test.
  const body = [...snippets.slice(0, -1), ...blocksOf('docs/reference/typescript.md', 'js')].join('');
  const [imports] = first.split('\n');
  const head = `${imports} const client = await connect('${server.address}');`;
  assert.is(await outputOf(`${head}\n${body}await client.close();`), promisedBy(body));
});

test('the embedded server takes a record, and lets its app end', async () => {
  const [program] = blocksOf('docs/guides/typescript.md', 'js', 'Embed the server');
  assert.is(await outputOf(program), promisedBy(program));
});

test('the commands for producing, consuming and retention work in their order', async () => {
  const server = await serve();
  const folder = readersFolder();
  const pages = ['docs/guides/concepts.md', 'docs/guides/logs.md'];
  const script = pages.flatMap((page) => blocksOf(page, 'sh')).join('');
  const { code, stdout, stderr } = await runScript(script, folder, { SIDELOG_TO: server.address });
  assert.is(code, 0, stderr);
  assert.match(stdout, '"dropRead":true');
  const archived = readFileSync(join(folder, 'archive.ndjson'), 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  assert.equal(
    [archived.length, archived[0].key, archived[0].value, archived[300].value],
    [301, '7', '{"id":7}', '300'],
  );
});

test('the examples of the compaction guide print what it says', async () => {
  const server = await serve();
  const folder = readersFolder();
  const [program] = blocksOf('docs/guides/compaction.md', 'js');
  writeFileSync(join(folder, 'app.mjs'), program);
  const script = `${blocksOf('docs/guides/compaction.md', 'sh').join('')}node app.mjs`;
  const { code, stdout, stderr } = await runScript(script, folder, { SIDELOG_TO: server.address });
  assert.is(code, 0, stderr);
  assert.ok(stdout.endsWith(`Porto\n${promisedBy(program)}`), stdout);
});

test('three nodes with mutual TLS come from the commands of the cluster page', async () => {
  const [certificates, start] = blocksOf('docs/operating/cluster.md', 'sh', 'Start three nodes');
  const folder = readersFolder();
  const made = await runScript(certificates, folder);
  assert.is(made.code, 0, made.stderr);
  const ports = { a: await freePort(), b: await freePort(), c: await freePort() };
  const starting = Object.keys(ports).map((name) => {
    const cwd = join(folder, `host-${name}`);
    cpSync(join(folder, name === 'a' ? 'certs' : `certs/${name}`), join(cwd, 'certs'), { recursive: true });
    const command = start
      .replace('--listen a', `--listen ${name}`)
      .replace(/\b([abc]):8400/g, (_, host) => `127.0.0.1:${ports[host]}`);
    return serve({ cwd, listen: null, args: command.trim().split(' ').slice(2) });
  });
  const nodes = await Promise.all(starting);
  assert.ok(nodes.every(({ ready }) => ready.tls));
  const args = ['cluster', 'status', '--to', nodes[1].address, '--tls-dir', 'certs'];
  const { stdout, stderr } = await run(args, { cwd: folder });
  const names = JSON.parse(stdout).nodes.map(({ node }) => node);
  assert.equal(names.sort(), ['a', 'b', 'c'], stderr);
});

test.run();
