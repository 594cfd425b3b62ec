// Runs examples/apps/chat in Chromium, while the app and the server are killed and frozen.
import { spawnSync } from 'node:child_process';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { proxyTo } from '../support/proxy.ts';
import { send } from '../http/support.ts';
import { Browser, hasBrowser } from '../page/browser.ts';
import { blocksOf } from '../support/manual.ts';
import { skipUnless, until } from '../support/sidecar.ts';
import { Observer } from './chat/observer.ts';
import { ChatPage, install } from './chat/site.ts';
import { hasPackages, killApps, TIMEOUT_MS } from './local-processes.ts';

const test = suite('the chat app');
const WORKERS = 4;
const COMPLETE_TEXT = /^([A-Z][a-z ]+ within \d+ days\. ){2}See page \d+ of the acme handbook( \[.*\])?\.$/;
const MIDDLE = { name: 'partial', prompt: 'in the middle of generation' };
const BEFORE_CHARGE = { name: 'charge', prompt: 'between generation and the charge' };
/** Each fault interrupts four replies, one at each of these points. */
const POINTS = [
  MIDDLE,
  { name: 'generate', prompt: 'between the search and generation' },
  { name: 'generated', prompt: 'after the last word, before its checkpoint' },
  BEFORE_CHARGE,
];

let page = null;
let observer = null;
test.after(() => page?.browser.close());
test.after.each(() => {
  killApps();
  observer?.close();
});

function browserTest(title, body) {
  test(title, async () => {
    if (!hasPackages() || !skipUnless(hasBrowser, 'Chromium is missing')) return;
    page ??= new ChatPage(await Browser.start());
    observer = new Observer();
    await body();
  });
}

const messagesOf = (app, tenant) =>
  send(`${app.url}messages`, 'GET', undefined, { authorization: `Bearer ${tenant}-demo` });

/** Delays the next request that contains `text`. Resolves with a function that delivers it. */
async function delayRequest(proxy, text) {
  let delayed = null;
  proxy.onRequest = (chunk, { upstream }) => {
    if (chunk.includes(text)) {
      proxy.onRequest = null;
      delayed = upstream;
      upstream.cork();
    }
    upstream.write(chunk);
  };
  await until(() => delayed, TIMEOUT_MS);
  return () => delayed.uncork();
}

async function startImport(app) {
  await page.open(app, 'globex');
  await page.browser.click('Import 10,000 documents');
  await page.browser.sees('#notice', /10,000 documents are queued/);
}

async function describeGroup({ address }) {
  return (await send(`http://${address}/v1/logs/chat/groups/tasks`)).json;
}

/** Pauses a reply at each point in the first instance, during an import, and then starts a second instance. */
async function pauseReplies() {
  const site = await install(observer);
  const server = await site.startServer();
  const proxy = await proxyTo(site.address);
  const first = await site.startApp('npm run app', proxy.address);
  await page.open(first);
  observer.pauseAt(POINTS.map((point) => ({ ...point, port: first.port })));
  for (const { prompt } of POINTS) await page.ask(prompt);
  const paused = await Promise.all(POINTS.map((point) => observer.sees(point)));
  const from = observer.calls.length;
  const [second] = await Promise.all([site.startApp(), startImport(first)]);
  await page.open(first);
  for (const call of paused) if (call.text) await page.shows(call);
  return { site, server, proxy, first, second, from };
}

/** Checks the page that was open during the fault, and then a reloaded one. */
async function assertOneReplyEach({ second, from }) {
  const replies = await page.ended(POINTS.length);
  assert.equal(observer.all({ name: 'search' }, from), [], 'a stored search ran again');
  assert.equal(
    observer.all({ ...BEFORE_CHARGE, name: 'generate' }, from),
    [],
    'a stored generation ran again',
  );
  assert.equal(
    replies.map(({ prompt, state }) => [prompt, state]),
    POINTS.map(({ prompt }) => [prompt, 'Complete']),
  );
  for (const { prompt, text } of replies) {
    assert.match(text, COMPLETE_TEXT, text);
    assert.is(observer.all({ name: 'generated', prompt, text }).length, 1, `no call generated "${text}"`);
    const charged = new Set(observer.all({ name: 'charge', prompt }).map((call) => call.text));
    assert.equal([...charged], [text]);
  }
  const keys = new Set(observer.all({ name: 'charge' }).map((call) => call.idempotencyKey));
  assert.is(keys.size, POINTS.length, 'each reply has one idempotency key');
  await page.open(second);
  assert.equal(await page.ended(POINTS.length), replies);
}

test('the app passes a strict type check', async () => {
  if (!hasPackages()) return;
  const { folder } = await install();
  const tsc = [resolve('node_modules/typescript/bin/tsc'), '--noEmit', '--strict', '--skipLibCheck'];
  const options = ['--module', 'nodenext', '--allowImportingTsExtensions'];
  const result = spawnSync(process.execPath, [...tsc, ...options, 'app.ts'], { cwd: folder });
  assert.is(result.status, 0, String(result.stdout));
});

browserTest('npm start shows a reply or its failure, and only to the tenant that asked', async () => {
  const app = await (await install()).startApp('npm start');
  await page.open(app, 'globex');
  await page.ask('fail');
  await page.open(app);
  await page.ask('<b>Who approves refunds?</b>');
  const [reply, ...others] = await page.ended(1);
  assert.equal([reply.state, others], ['Complete', []]);
  assert.match(reply.text, COMPLETE_TEXT);
  await page.open(app, 'globex');
  assert.equal(
    (await page.ended(1)).map(({ prompt, state }) => [prompt, state]),
    [['fail', 'The reply failed.']],
  );

  const [acme] = JSON.parse((await messagesOf(app, 'acme')).text);
  const [globex] = JSON.parse((await messagesOf(app, 'globex')).text);
  const edited = globex.link.replace(globex.link.split('/').at(-3), acme.link.split('/').at(-3));
  assert.is((await send(edited)).status, 403);
  assert.is((await messagesOf(app, 'unknown')).status, 401);

  const [html] = blocksOf('docs/guides/live-streams.md', 'html', 'Write from a job');
  await page.browser.evaluate(`document.write(${JSON.stringify(html.replace('{{link}}', acme.link))})`);
  await page.browser.sees('#notice', /The job is done/);
  assert.is(await page.browser.evaluate('text.textContent'), reply.text, "the guide's page shows the reply");
  await app.stop();
});

browserTest('a second instance completes the replies of a killed app', async () => {
  const run = await pauseReplies();
  run.first.signal('SIGKILL');
  await assertOneReplyEach(run);
});

browserTest(
  'a frozen app that resumes cannot change the replies that a second instance took over',
  async () => {
    const run = await pauseReplies();
    const { first, second } = run;
    // A resumed worker notices its expired lease by itself. Only the fence can stop a word that it has already sent.
    const delaying = delayRequest(run.proxy, 'output/');
    observer.all(MIDDLE)[0].resume();
    const deliverStaleWord = await delaying;
    first.signal('SIGSTOP');
    const takeover = { ...MIDDLE, port: second.port };
    observer.pauseAt([takeover]);
    await page.shows(await observer.sees(takeover));
    deliverStaleWord();
    first.signal('SIGCONT');
    await observer.sees({ ...MIDDLE, name: 'closed', port: first.port });
    observer.pauseAt([]);
    await assertOneReplyEach(run);
    await observer.sees({ name: 'index', port: first.port });
  },
);

browserTest('the replies complete after the server is killed and restarted', async () => {
  const run = await pauseReplies();
  run.server.signal('SIGKILL');
  await run.server.ended();
  observer.pauseAt([]);
  await run.site.startServer();
  await assertOneReplyEach(run);
});

browserTest('the replies complete after the server is frozen for longer than the lease', async () => {
  const run = await pauseReplies();
  const { leaseMs } = await describeGroup(run.site);
  assert.ok(leaseMs > 0);
  run.server.signal('SIGSTOP');
  observer.pauseAt([]);
  await sleep(leaseMs + 1000);
  run.server.signal('SIGCONT');
  await assertOneReplyEach(run);
});

browserTest("a small tenant gets the next free workers during another tenant's import", async () => {
  const site = await install(observer);
  const app = await site.startApp('npm start');
  observer.pauseAt([{}]);
  await startImport(app);
  await observer.sees({ name: 'index' }, WORKERS - 1);
  await page.open(app);
  const prompts = ['first', 'second'];
  for (const prompt of prompts) await page.ask(prompt);
  // The leader finds the new jobs by reading ahead through the import.
  await until(async () => {
    const { fair, lanes } = await describeGroup(site);
    return !fair || lanes.some(({ key, waiting }) => key === 'acme' && waiting === prompts.length);
  }, TIMEOUT_MS);
  for (const [worker, prompt] of prompts.entries()) {
    const freedAtMs = performance.now();
    observer.calls[worker].resume();
    const next = await observer.sees({}, WORKERS + worker);
    assert.equal([next.name, next.prompt], ['search', prompt]);
    console.log(
      `# the ${prompt} reply started ${Math.round(next.atMs - freedAtMs)} ms after a worker was free`,
    );
  }
  observer.pauseAt([]);
  for (const { text } of await page.ended(2)) assert.match(text, COMPLETE_TEXT);
});

test.run();
