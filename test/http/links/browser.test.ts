// Runs the commands, application, pages and nginx configuration of the guide, with Chromium and three nodes.
import { spawn } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CACHE } from '../../../.ci/cache.mjs';
import { Browser, hasBrowser } from '../../page/browser.ts';
import { TestCluster } from '../../support/cluster.ts';
import { blocksOf, readersFolder, runScript } from '../../support/manual.ts';
import { endAll, exitOf, freePort, skipUnless, until } from '../../support/sidecar.ts';
import { send } from '../support.ts';
import { createLog, linkFlags, SECRET, TIMEOUT_MS } from './support.ts';

const test = suite('http/links/browser');
const GUIDE = 'docs/guides/live-streams.md';
const NGINX = join(CACHE, 'web-servers/bin/nginx');
const WORDS = [' word', ' größe😀', '\n', '  two spaces', '\n\ndata: x\n', '<b>&amp;</b>', '\r\n'];
const MODES = {
  records: {
    heading: 'Read from a browser',
    signing: "'7', { secret",
    path: (_key) => '/v1/logs/chat/records',
    body: (key, value) => ({ key, value }),
  },
  stream: {
    heading: 'Use a stream when the text has an end',
    signing: "'answer/7', { stream: true, secret",
    path: (key) => `/v1/stream/chat/answer/${key}`,
    body: (_key, value) => [value],
    create: (url) => until(() => succeeds(url, 'PUT', []), TIMEOUT_MS),
    async finish(url) {
      await until(() => succeeds(url, 'POST', undefined, { 'stream-closed': 'true' }), TIMEOUT_MS);
      await browser.sees('#notice', /Complete/);
    },
  },
};
const children = [];
let browser = null;

process.prependListener('exit', () => children.map((child) => child.kill()));
test.after.each(async () => {
  await browser?.close();
  browser = null;
  await Promise.all(children.splice(0).map((child) => child.kill() && exitOf(child)));
  await endAll();
});

/** Starts the application and nginx, with the guide's ports replaced by free ones. */
async function startSite(mode, linkAddresses) {
  const [folder, port, appPort] = [readersFolder(), await freePort(), await freePort()];
  const app = blocksOf(GUIDE, 'js')[0].replace('3000', appPort).replace(MODES.records.signing, mode.signing);
  const site = blocksOf(GUIDE, 'nginx')[0]
    .replace(':8080', `:${port}`)
    .replace(':3000;', `:${appPort};`)
    .replace(/server 127.0.0.1:8401(.*)/, linkAddresses.map((address) => `server ${address}$1`).join('\n'));
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${name};`,
  );
  const config = `daemon off; master_process off; pid nginx.pid; error_log nginx.log; events {}
    http { access_log nginx.log; ${paths.join(' ')} ${site} }`;
  writeFileSync(join(folder, 'app.mjs'), app);
  writeFileSync(join(folder, 'page.html'), blocksOf(GUIDE, 'html', mode.heading)[0]);
  writeFileSync(join(folder, 'nginx.conf'), config);
  const options = { cwd: folder, stdio: 'inherit', env: { LINK_SECRET: SECRET, LINK_ORIGIN: '' } };
  children.push(spawn(process.execPath, ['app.mjs'], options));
  children.push(spawn(NGINX, ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr'], options));
  const url = `http://127.0.0.1:${port}/`;
  await until(() => succeeds(url), TIMEOUT_MS);
  return { url, readLog: () => readFileSync(join(folder, 'nginx.log'), 'utf8') };
}

const succeeds = (...request) =>
  send(...request).then(
    ({ status }) => status < 300,
    () => false,
  );

/** Appends a generated text word by word, and retries through any node without duplicates. */
class Author {
  text = '';
  #count = 0;

  constructor(cluster, mode, key) {
    Object.assign(this, { cluster, mode, key });
  }

  async write(count) {
    const { cluster, mode, key } = this;
    for (const end = this.#count + count; this.#count < end; this.#count++) {
      const word = `${WORDS[this.#count % WORDS.length]}${key}.${this.#count}`;
      const headers = {
        'producer-id': `author${key}`,
        'producer-epoch': '0',
        'producer-seq': `${this.#count}`,
      };
      const post = () =>
        succeeds(
          `http://${cluster.running[0].address}${mode.path(key)}`,
          'POST',
          mode.body(key, word),
          headers,
        );
      await until(post, TIMEOUT_MS);
      this.text += word;
    }
  }
}

async function assertShows({ text }) {
  const shown = () => browser.evaluate(`document.getElementById('text').textContent`);
  await until(async () => (await shown()).length >= text.length, TIMEOUT_MS).catch(() => {});
  assert.is(await shown(), text);
}

async function assertOtherKeyIsRefused() {
  const link = await browser.evaluate('events.url');
  const read = (url) =>
    browser.evaluate(`fetch('${url}').then(async (r) => r.status + ' ' + await r.text())`);
  const forged = link.replace(/(?<=\/chat\/)[^/]+/, (key) =>
    Buffer.from(atob(key).replace('7', '8')).toString('base64url'),
  );
  assert.match(await read(forged), /^403 .*LINK_INVALID/);
  assert.not.match(await read(`${link.split('?')[0]}?key=8`), 'word8');
}

for (const [name, mode] of Object.entries(MODES)) {
  test(`a ${name} link shows exactly its text after a reload, a killed leader and a full outage`, async () => {
    if (!skipUnless(hasBrowser && existsSync(NGINX), 'Chromium or nginx is missing')) return;
    const firstPort = await freePort(4);
    const args = (number) => linkFlags(undefined, `127.0.0.1:${firstPort + number}`);
    const cluster = await TestCluster.start(3, { args });
    await createLog(cluster.nodes[0]);
    await cluster.voters('chat', 3);
    const authors = ['7', '8'].map((key) => new Author(cluster, mode, key));
    for (const { key } of authors) await mode.create?.(`http://${cluster.nodes[0].address}${mode.path(key)}`);
    const write = (count) => Promise.all(authors.map((author) => author.write(count)));
    // nginx takes the nodes in turn, so the reloaded page reads from the leader.
    const leader = await cluster.leaderOf('chat');
    const nodes = cluster.nodes.filter((node) => node !== leader).toSpliced(1, 0, leader);
    const site = await startSite(
      mode,
      nodes.map(({ server }) => server.ready.linkAddress),
    );
    browser = await Browser.start();
    for (const _ of ['load', 'reload']) {
      await Promise.all([write(30), browser.open(site.url)]);
      await assertShows(authors[0]);
    }
    const connections = () => browser.requests.filter((url) => url.includes('/v1/link/')).length;
    const writing = write(60);
    await browser.sees('#text', /7\.65/);
    await Promise.all([leader.end('SIGKILL'), writing]);
    await write(5);
    await assertShows(authors[0]);
    assert.ok(connections() > 1, 'the page has reconnected');
    await assertOtherKeyIsRefused();
    await cluster.stopAll('SIGKILL');
    const before = connections();
    await until(() => connections() >= before + 2, TIMEOUT_MS);
    await cluster.startAll();
    await write(10);
    await assertShows(authors[0]);
    await mode.finish?.(`http://${cluster.nodes[0].address}${mode.path('7')}`);
    assert.equal(browser.faults, []);
    assert.not.match(site.readLog(), '/v1/link/');
  });
}

test('the commands of the guide run as written', async () => {
  const port = await freePort(2);
  const script = blocksOf(GUIDE, 'sh')
    .join('')
    .replace(/:840([01])/g, (_, last) => `:${port + Number(last)}`);
  const variables = { SIDELOG_LISTEN: `127.0.0.1:${port}`, SIDELOG_TO: `127.0.0.1:${port}` };
  const { code, stdout, stderr } = await runScript(
    `alias curl='curl -fsS'\n${script}`,
    readersFolder(),
    variables,
  );
  assert.is(code, 0, stderr);
  assert.is(stdout.match(/Hello/g).length, 3, stdout);
  assert.match(stdout, '["Once upon"," a time"]');
});

test.run();
