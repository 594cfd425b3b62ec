// docs/reference.md says what the code says. With RENEW=1 (`npm run reference`) it is written anew.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { endAll, freePort, run, serve, temporaryFolder, until } from '../support/sidecar.ts';
import { FILES, referenceText } from '../../reference/page.ts';

const test = suite('tidy/reference');
const PATH = 'docs/reference.md';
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
  const text = referenceText();
  if (process.env['RENEW'] === '1') writeFileSync(PATH, text);
  assert.ok(readFileSync(PATH, 'utf8') === text, `${PATH} is not what the code says; renew it: npm run reference`);
  for (const [, name] of scrape.matchAll(/^# TYPE (\S+)/gm)) assert.match(text, `| \`${name}\` |`);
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
