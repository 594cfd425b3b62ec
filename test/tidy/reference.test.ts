// The generated reference matches the code. With RENEW=1 (`npm run reference`), this test rewrites its pages.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { endAll, freePort, run, serve, temporaryFolder, until } from '../support/sidecar.ts';
import { FILES, GENERATED_FOLDER, referencePages } from '../../tools/reference/page.ts';

const test = suite('tidy/reference');
let scrape = '';
let files: string[] = [];

// With TLS, as a cluster, and after some work a server has all its metrics, and shows their labels.
test.before(async () => {
  const cwd = temporaryFolder();
  await run(['certs', 'init'], { cwd });
  const tls = ['--tls-cert', 'certs/server.pem', '--tls-key', 'certs/server-key.pem'];
  const forward = ['--forward', `out=http://127.0.0.1:${await freePort()}`];
  const server = await serve({ cwd, args: [...tls, ...forward, '--insecure-peers'] });
  const client = await connect(server.address);
  await client.produce('default', { value: 'x' });
  await client.positions.put('default', 'reader', 0);
  await client.logs.describe('none').catch(() => null);
  await client.groups.create('default', 'workers', { from: 'next' });
  await client.close();
  await until(async () => {
    scrape = await (await fetch(`http://${server.address}/metrics`)).text();
    return scrape.includes('state="idle"} 1');
  }, 60_000);
  await server.end();
  files = readdirSync(server.dataDir, { recursive: true, encoding: 'utf8' });
});
test.after(endAll);

test('the reference is current', () => {
  const pages = referencePages();
  for (const [path, text] of pages) {
    if (process.env['RENEW'] === '1') writeFileSync(path, text);
    assert.ok(readFileSync(path, 'utf8') === text, `${path} does not match the code; run: npm run reference`);
  }
  assert.equal(readdirSync(GENERATED_FOLDER).filter((file) => !pages.has(`${GENERATED_FOLDER}/${file}`)), [], 'delete these pages');
  const metrics = pages.get(`${GENERATED_FOLDER}/metrics.md`)!;
  for (const [, name] of scrape.matchAll(/^# TYPE (\S+)/gm)) assert.match(metrics, `| \`${name}\` |`);
});

test('the storage format lists every file that a server leaves', () => {
  // Without what stands for a number or an id.
  const told = FILES.replace(/<.*?>|\d/g, '').split(/[\s/]/);
  assert.ok(files.length > 10);
  assert.equal(files.filter((path) => !told.includes(basename(path, '.tmp').replace(/[\da-f]{32}|\d/g, ''))), [], 'add them to docs/storage-format.md §1');
});

test('the advice for operators names only metrics that there are', () => {
  const pages = ['docs/operating/monitoring.md', 'docs/reference/monitoring.md'];
  const named = pages.flatMap((page) => readFileSync(page, 'utf8').match(/(?<=`)sidelog_\w+(?=`)/g)!);
  assert.equal(named.filter((name) => !scrape.includes(`# TYPE ${name} `)), []);
});

test.run();
