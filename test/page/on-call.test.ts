// Finding jobs in the dashboard and acting on them, in a real browser.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { endAll, run, serve, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';
import { Browser, hasBrowser } from './browser.ts';

const test = suite('page/on-call');
const inBrowser = skipUnless(hasBrowser, 'on-call work in a browser: there is no chromium')
  ? test
  : test.skip;
const PATIENCE_MS = 60_000;
const MARKUP = '<img src=x onerror=alert(1)>';

let browser: Browser;

test.before(async () => {
  if (hasBrowser) browser = await Browser.start();
});
test.before.each(() => browser?.screen(1200, 800, 'light'));
test.after.each(endAll);
test.after(() => browser?.close());

const job = (key, task = 'invoice', error = 'timeout', value = '{}') => ({ key, task, error, value });
const times = (length, make) => Array.from({ length }, (_, i) => make(i));

async function queueOf({ address }, settings = {}, token = '') {
  const api = async (method, path, body?) => {
    const headers = token ? { authorization: `Bearer ${token}` } : {};
    const url = `http://${address}/v1/logs/default/groups/mail${path}`;
    const response = await fetch(url, { method, headers, body: JSON.stringify(body) });
    const json = JSON.parse((await response.text()) || '{}');
    assert.ok(response.ok, json.message);
    return json;
  };
  const enqueue = async (jobs) => {
    const client = await connect({ address, ...(token && { token }) });
    const records = jobs.map(({ key, task, value }) => ({ key, value, headers: [['task', task]] }));
    const { baseOffset } = await client.produce('default', records);
    await client.close();
    return baseOffset;
  };
  const fail = async (jobs, settlement = { action: 'dead' }) => {
    const base = await enqueue(jobs);
    for (let left = jobs.length; left > 0;) {
      const { records } = await api('POST', '/claim?limit=1000&wait=10s');
      const failures = records.map(({ token, offset }) => ({
        token,
        error: jobs[offset - base].error,
        ...settlement,
      }));
      await api('POST', '/settle', failures);
      left -= records.length;
    }
    await until(async () => (await api('GET', '')).dying === 0, PATIENCE_MS);
  };
  await api('PUT', '', { leaseMs: 600_000, ...settings });
  return { api, enqueue, fail, home: `http://${address}/`, url: `http://${address}/#/default?group=mail` };
}

const focusedText = () => browser.evaluate('document.activeElement.innerText');

async function tabToAndPress(text: string): Promise<void> {
  for (let count = 0; (await focusedText()) !== text; count++) {
    assert.ok(count < 60, `the Tab key does not reach "${text}"`);
    await browser.press('Tab');
  }
  await browser.press('Enter');
}

async function assertFits(): Promise<void> {
  for (const width of [360, 800, 1200]) {
    await browser.screen(width, 800, 'dark');
    const tooWide = `[...document.querySelectorAll('html, section, form, dialog')]
      .filter((one) => one.scrollWidth > Math.min(${width}, one.clientWidth)).map((one) => one.id)`;
    assert.equal([width, await browser.evaluate(tooWide)], [width, []]);
  }
}

inBrowser("finds and retries one customer's job among 10,000 dead ones in three actions", async () => {
  const { api, fail, home } = await queueOf(await serve());
  assert.ok(
    (await fetch(`${home}v1/logs/default/groups/audit`, { method: 'PUT', body: '{"paused":true}' })).ok,
  );
  await browser.open(home);
  await browser.sees('#state', /^Healthy$/);
  const errorOf = (i) => (i % 4 === 0 ? `no tax rate for order ${i}` : 'timeout');
  await fail(times(10_000, (i) => job(i === 1233 ? 'acme' : `customer-${i % 300}`, 'invoice', errorOf(i))));
  await browser.sees('#state', /^10,000 dead jobs$/);

  await browser.enter('search-key', 'acme');
  await browser.click('Retry');
  await browser.click('Retry job');

  await browser.sees('#job-list', /1,233 acme invoice Waiting /);
  const { records } = await api('POST', '/claim?limit=10');
  assert.equal(
    records.map(({ offset }) => offset),
    [1233],
  );

  await browser.click('9,999 dead jobs');
  await browser.sees('#job-list', /Last error 9,999 customer-99 invoice .* 9,998 customer-98 /);
  await browser.sees(
    '#job-ranking',
    /^Errors 2 kinds in 9,999 jobs 7,499 timeout 2,500 no tax rate for order #$/,
  );
  await browser.click('no tax rate for order #');
  await browser.click('Retry 2,500 jobs');
  // A matching job that dies while the dialog is open is not part of the selection.
  await fail([job('late', 'invoice', errorOf(0))]);
  await browser.sees('#job-actions', /^Found 2,501 dead jobs/);
  await browser.click('Retry 2,500 dead jobs');
  await browser.sees('#outcome', /^Done: 2,500 retried\.$/);
  await browser.sees('#job-list', /Last error 10,000 late [^R]*Retry ?Discard ?$/);
  assert.is((await api('GET', '')).deadWaiting, 7500);

  // An unchanged list of dead jobs is not scanned again.
  await browser.sees('#job-actions', /^Found 1 dead job /);
  browser.requests = [];
  await until(() => browser.requests.filter((url) => url.endsWith('/mail')).length > 2, PATIENCE_MS);
  assert.not.match(browser.requests.join(), '/job-');
  assert.equal(browser.faults, []);
});

inBrowser('keeps the filter across pages, a reload and Back, and works with the keyboard alone', async () => {
  const { api, fail, url } = await queueOf(await serve());
  await fail(
    times(50, (i) => job(`k${i % 2}`, i < 46 ? 'send' : 'bill', i === 48 ? 'Card Declined' : 'busy')),
  );
  await browser.open(`${url}&state=dead`);
  await browser.sees('#job-list', /error 49 k1 bill /);
  await browser.enter('filter-key', 'k0');
  await browser.sees('#job-actions', /^Found 25 dead jobs/);
  await browser.click('Next ›');
  await browser.sees('#job-list', /error 8 k0 send .* 0 k0 /);
  await browser.evaluate('document.body.replaceChildren(); location.reload()');
  await until(
    () => browser.evaluate('document.querySelector(".job") !== null').catch(() => false),
    PATIENCE_MS,
  );
  await browser.sees('#job-list', /error 8 k0 send /);
  await browser.enter('filter-task', 'bill');
  await browser.sees('#job-actions', /^Found 2 dead jobs/);
  await browser.enter('filter-error', 'card decl');
  await browser.sees('#job-actions', /^Found 1 dead job /);
  assert.is(await browser.evaluate('location.href'), `${url}&state=dead&key=k0&task=bill&error=card%20decl`);
  await browser.evaluate('history.back()');
  await browser.sees('#job-actions', /^Found 2 dead jobs/);
  const fields = '[...document.querySelectorAll("#job-filter input")].map((one) => one.value)';
  assert.equal(await browser.evaluate(fields), ['k0', 'bill', '']);

  await tabToAndPress('46');
  await browser.sees(
    '#job:focus',
    /^Job 46 Dead .* Key k0 Task bill Enqueued [\d:]+ Failed at [\d:]+ Attempts 1 /,
  );
  await tabToAndPress('Close');
  await browser.sees('#job-list :focus', /^46$/);
  await tabToAndPress('Discard 2 jobs');
  await browser.sees('dialog[open]', /with key "k0" and task "bill"/);
  await tabToAndPress('Discard 2 dead jobs');
  await browser.sees('#job-list', /^No jobs match/);
  assert.is((await api('GET', '')).deadWaiting, 48);
  await tabToAndPress('Clear');
  await browser.sees('#job-list', /error 49 k1 .* 47 k1 /);
  await browser.open(`${url}&state=dead&cursor=invalid`);
  await browser.sees('#job-list', /cursor.* First/);
});

for (const fair of [false, true]) {
  inBrowser(
    `shows the largest tenants of a ${fair ? 'fair' : 'plain'} queue, and cancels one's jobs`,
    async () => {
      const { api, enqueue, fail, url } = await queueOf(await serve(), { fair });
      await fail([job('small'), job('other')], { action: 'again', delayMs: 300_000 });
      await enqueue(times(1500, (i) => job(i % 100 === 0 ? 'small' : 'large')));
      await browser.open(url);
      await browser.sees('#subject', /^Queue default group mail /);
      const ranking = fair
        ? /keys 1,485 large 0 running 16 small /
        : /oldest 1,000 jobs 988 large .* 11 small /;
      await browser.sees('#job-ranking', ranking);
      await browser.click('large');
      await browser.click('Cancel 1,485 jobs');
      await browser.click('Cancel 1,485 waiting jobs');
      await browser.sees('#outcome', /^Done: 1,485 canceled\.$/);
      await browser.open(`${url}&state=delayed&key=small`);
      await browser.click('Run 1 job');
      await browser.click('Run 1 retrying job');
      await browser.sees('#outcome', /^Done: 1 ready to run\.$/);
      const { backlog, delayed } = await api('GET', '');
      assert.equal([backlog, delayed], [17, 1]);
      assert.equal(browser.faults, []);
    },
  );
}

inBrowser('hostile, binary and very long fields stay text, can be filtered by, and fit a phone', async () => {
  const { enqueue, fail, url, home } = await queueOf(await serve());
  const linked = [
    `a+b &?#%"'\u202e${MARKUP}`,
    Buffer.from([0xfb, 0xff, 0]),
    'two\nlines',
    ' é😀 ',
    'é'.repeat(500),
  ];
  const jobs = [
    ...linked.map((key) => job(key, MARKUP, MARKUP, `{"id":12345678901234567890,"html":"${MARKUP}"}`)),
    job('k'.repeat(60_000), 't'.repeat(5000), 'x'.repeat(1000), 'v'.repeat(300_000)),
    job('', Buffer.from([0xff]), '__proto__', Buffer.from([0, 0xfe])),
  ];
  await fail(jobs);
  await enqueue(jobs);
  for (const offset of linked.keys()) {
    await browser.open(`${url}&state=dead`);
    await browser.sees(
      '#job-list',
      /error 6 empty binaryff .* k{200}… t{200}… .* binaryfb ff 00 .*\\u202e<img /,
    );
    await browser.evaluate(
      `document.querySelector('tr:has([data-id="${offset}"]) [data-head=Key] a').click()`,
    );
    await browser.sees('#jobs', new RegExp(`Found 1 dead job .* Last error ${offset} `));
  }
  await browser.click('Discard 1 job');
  await assertFits();
  await browser.click('Back');
  for (const [query, text] of [
    ['&state=dead', /3 kinds in 7 jobs 5 <img src=x .* 1 __proto__/],
    ['&state=waiting', /Largest tenants .*<img src=x /],
    [`&cause=${encodeURIComponent(MARKUP.repeat(5))}`, /× error "<img src=x .* No jobs match/],
    ['&open=0', /Payload .* \{ "id": 12345678901234567890, "html": "<img .* Headers task <img /],
    ['&open=5', /The first 64 KiB of 300,000 bytes/],
    ['&open=6', /Payload .* 0000 00 fe /],
  ]) {
    await browser.open(url + query);
    await browser.sees('main', text);
    await assertFits();
    assert.equal([await browser.evaluate('document.images.length'), browser.faults], [0, []]);
  }
  await browser.open(home);
  await browser.sees('#groups', /default group mail/);
  await browser.screen(360, 800, 'dark');
  assert.is(await browser.evaluate('document.documentElement.scrollWidth'), 360);
});

inBrowser('a filter needs the read permission, and a bulk action needs admin', async () => {
  const cwd = temporaryFolder();
  const tokens = {};
  for (const name of ['guest', 'reader', 'boss'])
    tokens[name] = (await run(['token', 'create', name], { cwd })).stdout.trim();
  const rules = [
    'guest, *, produce',
    'reader, *, consume',
    'boss, *, produce',
    'boss, *, consume',
    'boss, *, admin',
  ];
  writeFileSync(join(cwd, 'policy.csv'), rules.map((rule) => `p, ${rule}\n`).join(''));
  const args = ['--tokens', 'tokens.csv', '--policy', 'policy.csv', '--no-local-identity'];
  const { api, fail, url } = await queueOf(await serve({ cwd, args }), {}, tokens.boss);
  await fail([job('acme'), job('acme'), job('other')]);
  await browser.open(`${url}&state=dead`);
  await browser.sees('#state', /only clients with a token/);
  await browser.enter('token', tokens.guest);
  await browser.sees('main', /^(?!.*(acme|invoice|timeout)).* hidden .* requires the read permission/);
  await browser.enter('filter-key', 'acme');
  await browser.sees('#jobs', /^(?!.*Discard).*"guest" has no permission/);
  for (const [name, outcome, left] of [
    ['reader', /"reader" has no permission/, 3],
    ['boss', /Done: 2 retried/, 1],
  ]) {
    await browser.enter('token', tokens[name]);
    await browser.click('Retry 2 jobs');
    await browser.click('Retry 2 dead jobs');
    await browser.sees('#outcome', outcome);
    assert.is((await api('GET', '')).deadWaiting, left);
  }
});

inBrowser('a trim hides neither dead jobs nor the outcome of a finished job', async () => {
  const server = await serve();
  const { api, enqueue, fail, url } = await queueOf(server);
  await fail([job('acme')]);
  await enqueue([job('acme')]);
  await enqueue([job('acme')]);
  await api('POST', '/settle', { token: (await api('POST', '/claim?limit=1')).records[0].token });
  assert.is((await run(['log', 'trim', 'default', '2', '--to', server.address])).code, 0);
  await browser.open(`${url}&key=acme`);
  await browser.sees('#job-list', /error 0 acme invoice Dead .* 2 acme invoice Waiting /);
  // A job's page follows the job through a retry and a second failure.
  await browser.click('0');
  await browser.sees('#job', /^Job 0 Dead .* timeout /);
  await api('POST', '/jobs/0/retry');
  const [{ token }] = (await api('POST', '/claim?limit=1&wait=10s')).records;
  await api('POST', '/settle', { token, action: 'dead', error: 'declined' });
  await browser.sees('#job', /^Job 0 Dead .* Key acme .* declined /);
  await browser.click('Close');
  await browser.sees('main', /Found 2 jobs/);
  await browser.enter('job-offset', '1');
  await browser.sees('#job', /Attempts not recorded.* Outcome done .* The log has deleted this job's record/);
});

test.run();
