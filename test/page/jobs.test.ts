// The dashboard's screens of a queue and of a forward, in a real browser.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';
import { Browser, hasBrowser } from './browser.ts';

const test = suite('page/jobs');
const inBrowser = skipUnless(hasBrowser, 'jobs in a browser: there is no chromium') ? test : test.skip;
const PATIENCE_MS = 60_000;
const TRACEBACK = 'Traceback:\n  File "send.py", line 3\nSMTPError: <img src=x onerror=alert(1)> \u202e';

let browser: Browser;
const servers: Server[] = [];

test.before(async () => {
  if (hasBrowser) browser = await Browser.start();
});
test.before.each(() => browser?.screen(1200, 700, 'light'));
test.after.each(endAll);
test.after(async () => {
  for (const server of servers) server.close().closeAllConnections();
  await browser?.close();
});

async function listen(listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  servers.push(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Requests to the group `mail` of the log `default`. Over HTTP a lease does not end with its connection. */
function apiOf(address: string, token = '') {
  return async (method: string, path: string, body?: object) => {
    const headers = {
      'content-type': 'application/json',
      ...(token && { authorization: `Bearer ${token}` }),
    };
    const url = `http://${address}/v1/logs/default/groups/mail${path}`;
    const response = await fetch(url, { method, headers, body: JSON.stringify(body) });
    assert.ok(response.ok, `${method} ${path}: ${response.status}`);
    return response.json();
  };
}

/** A job for each settlement; null leaves one running. */
async function withJobs(address: string, settlements: (object | null)[], token = '') {
  const api = apiOf(address, token);
  const client = await connect({ address, ...(token && { token }) });
  await client.produce(
    'default',
    settlements.map((_, i) => ({ value: `job-${i}` })),
  );
  await client.close();
  await api('PUT', '', { leaseMs: 600_000, maxAttempts: 2 });
  const { records } = await api('POST', `/claim?limit=${settlements.length}&worker=web-1`);
  const settled = settlements.flatMap((one, i) => (one === null ? [] : { token: records[i].token, ...one }));
  await api('POST', '/settle', settled);
  const deadCount = settled.filter(({ action }) => action === 'dead').length;
  await until(async () => (await api('GET', '')).deadWaiting === deadCount, PATIENCE_MS);
  return api;
}

/** Clicks a button that asks, by the beginning of its question. */
async function press(question: string): Promise<void> {
  const button = `document.querySelector('button[title^="${question}"]')`;
  await until(() => browser.evaluate(`((one) => (one?.click(), one !== null))(${button})`), PATIENCE_MS);
  await browser.sees('dialog[open]', new RegExp(`^${question.replace(/[()?]/g, '\\$&')}`));
}

async function confirm(question: string, outcome: RegExp): Promise<void> {
  await press(question);
  await browser.evaluate('document.getElementById("confirm-yes").click()');
  await browser.sees('#outcome', outcome);
}

const DEAD = { action: 'dead', error: TRACEBACK };

inBrowser('tells why a job died, raises the attempts, and retries just that job', async () => {
  const { address } = await serve();
  const api = await withJobs(address, [{}, DEAD, DEAD, null]);
  await browser.open(`http://${address}/`);
  await browser.sees('#groups', /default group mail · log Helper logs 1 0 1 0 0 0 2 .* 1 0$/);
  await browser.click('2');
  await browser.sees(
    '#job-tabs',
    /^Waiting 0 Running 1 Retrying 0 Scheduled 0 Recurring 0 Dead 2 Finished \d+$/,
  );
  await browser.sees('#job-list', / 1 – – [\d:]+ 1 job-1 SMTPError: <img src=x onerror=alert\(1\)> \\u202e /);
  await browser.sees('#workers', /web-1 \S+ 1 /);
  await browser.evaluate('document.querySelector(".job:last-child code").click()');
  await browser.sees('#job', /^Job 1 Dead .* File "send.py", line 3 .* Payload .* job-1 /);

  await browser.click('Close');
  await browser.sees('main', /Retry all/);
  await press('Change the attempt limit');
  await browser.enter('amount', '1000000');
  await browser.sees('#outcome', /maxAttempts/);
  await press('Change the attempt limit');
  await browser.enter('amount', '5');
  await browser.sees('#job-settings', /Attempts 5 /);
  await confirm('Retry job 1 in queue default (mail)?', /Job 1 is back in the queue/);
  await browser.sees('#job-tabs', /^Waiting 1 Running 1 .* Dead 1 Finished \d+$/);
  await browser.enter('job-offset', '1');
  await browser.sees('#job', /^Job 1 Waiting .* 0 of 5 /);
  const { records } = await api('POST', '/claim?limit=10');
  assert.equal(
    records.map(({ value }) => value),
    ['job-1'],
  );

  await api('POST', '/settle', { token: records[0].token });
  await browser.sees('#job', /^Job 1 Finished .* Outcome done /);
  await browser.click('Close');
  await browser.sees('#tiles', /Done per second 2 in total /);
  const peak = '100 - document.querySelectorAll("#tiles .line")[2].getBBox().y';
  await until(() => browser.evaluate(`${peak} > 5 && ${peak} < 100.1`), PATIENCE_MS);
  await browser.click('default');
  await browser.sees('#records', /job-3/);
  await browser.sees('main', /^(?!.*Retry all)/);
  assert.equal(browser.faults, []);
});

inBrowser('runs, cancels, discards and pauses, pages through jobs, and fits a phone', async () => {
  const { address } = await serve();
  const later = { action: 'again', delayMs: 300_000, error: 'busy' };
  const api = await withJobs(address, [later, later, null, ...Array(23).fill(DEAD)]);
  await browser.open(`http://${address}/#/default?group=mail&state=running`);
  await browser.sees('#job-list', / 2 – – web-1 [\d:]+ \d+ min.* 1 of 2 /);
  await browser.click('Retrying 2');
  await browser.sees('#job-list', / 0 – – [\d: -]+ \(in \d min.* 1 of 2 job-0 busy /);
  assert.match(await browser.evaluate('location.hash'), /&state=retrying$/);
  await confirm('Run job 0 ', /Job 0 is ready to run/);
  await confirm('Cancel job 1 ', /Job 1 was canceled/);
  await browser.sees('#job-list', /No jobs are retrying/);
  await confirm('Pause queue', /is paused/);
  await browser.sees('#subject', /Paused/);
  assert.equal((await api('POST', '/claim')).records, []);
  await confirm('Resume queue', /was resumed/);
  const { records } = await api('POST', '/claim?limit=10');
  assert.equal(
    records.map(({ offset }) => offset),
    [0],
  );

  await browser.click('Dead 23');
  await browser.click('Next ›');
  await browser.sees('#job-list', /Last error 5 .* 3 /);
  await confirm('Discard job 3 ', /Job 3 was discarded/);
  await browser.enter('job-offset', '4');
  await browser.sees('#job', /^Job 4 Dead .* job-4 /);
  await browser.screen(360, 700, 'light');
  const tooWide = `[...document.querySelectorAll('html, section')]
    .filter((one) => one.scrollWidth > Math.min(360, one.clientWidth)).map((one) => one.id)`;
  assert.equal(await browser.evaluate(tooWide), []);
  await browser.screen(1000, 700, 'light');
  await browser.click('Close');
  await browser.sees('main', /Retry all/);
  await browser.enter('job-offset', '99');
  await browser.sees('#job', /has no offset 99/);
  await browser.click('Close');

  // A job that dies while the question is open was not asked about.
  await press('Discard 22 dead jobs');
  await api('POST', '/settle', { token: records[0].token, ...DEAD });
  await browser.sees('#job-tabs', /Dead 23/);
  await browser.click('Discard 22 dead jobs');
  await browser.sees('#outcome', /22 discarded, 1 remaining/);
  await confirm('Retry 1 dead job ', /1 retried/);
  assert.equal(browser.faults, []);
});

inBrowser('changes nothing unless the viewer confirms, and nothing for a foreign page', async () => {
  const { address } = await serve();
  const api = await withJobs(address, [DEAD]);
  const dashboard = `http://${address}/#/default?group=mail&state=dead`;
  await browser.open(dashboard);
  await press('Discard job 0 ');
  await browser.press('Enter');
  await until(() => browser.evaluate('!document.querySelector("dialog").open'), PATIENCE_MS);
  assert.not.match(browser.requests.join(), 'discard');
  await browser.open(`http://${address}/#/default?group=..`);
  await browser.sees('#records', /job-0/);

  const discard = `http://${address}/v1/logs/default/groups/mail/jobs/0/discard`;
  const foreign = await listen((_, response) => {
    response.setHeader('content-type', 'text/html');
    response.end(`<iframe src="${dashboard}"></iframe><form method="post" action="${discard}"></form>`);
  });
  await browser.open(`${foreign}/`);
  await until(() => /frame-ancestors/.test(browser.faults.join()), PATIENCE_MS);
  await browser.evaluate(`fetch('${discard}', { method: 'POST', mode: 'no-cors' }).catch(() => null)`);
  await browser.evaluate('document.forms[0].submit()');
  const shown = (): Promise<string> => browser.evaluate<string>('document.body.innerText').catch(() => '');
  await until(async () => /other origins are refused/.test(await shown()), PATIENCE_MS);
  assert.is((await api('GET', '')).deadWaiting, 1);
});

inBrowser("acts with the viewer's permissions, and asks for a token that may do more", async () => {
  const cwd = temporaryFolder();
  const tokenOf = async (name: string): Promise<string> =>
    (await run(['token', 'create', name], { cwd })).stdout.trim();
  const [guest, reader, admin] = [await tokenOf('guest'), await tokenOf('reader'), await tokenOf('boss')];
  const rules = [
    'guest, *, produce',
    'reader, *, consume',
    'boss, *, produce',
    'boss, *, consume',
    'boss, *, admin',
  ];
  writeFileSync(join(cwd, 'policy.csv'), rules.map((rule) => `p, ${rule}\n`).join(''));
  const args = ['--tokens', 'tokens.csv', '--policy', 'policy.csv', '--no-local-identity'];
  const { address } = await serve({ cwd, args });
  const api = await withJobs(address, [DEAD], admin);
  await browser.open(`http://${address}/#/default?group=mail&state=dead&open=0`);
  await browser.sees('#state', /only clients with a token/);
  await browser.enter('token', guest);
  await browser.sees('#job', /^Job 0 Dead .* "guest" has no permission/);
  await browser.sees('main', /^(?!.*(SMTPError|job-0))/);
  await confirm('Retry job 0 ', /"guest" has no permission/);
  await browser.enter('token', reader);
  await browser.sees('#job', /SMTPError.* job-0 /);
  await confirm('Retry job 0 ', /"reader" has no permission/);
  assert.is((await api('GET', '')).deadWaiting, 1);
  // What is being typed is not sent.
  await browser.send('Input.insertText', { text: 'half' });
  const askedCount = browser.requests.length;
  await until(() => browser.requests.length > askedCount + 3, PATIENCE_MS);
  await browser.sees('#job', /SMTPError.* job-0 /);
  await browser.enter('token', admin);
  await confirm('Retry job 0 ', /back in the queue/);
});

inBrowser('lists the dead letters of a forward, and sends or discards each', async () => {
  const accepted: string[] = [];
  let isFixed = false;
  const upstream = await listen(async (request, response) => {
    const body = Buffer.concat(await request.toArray()).toString();
    if (isFixed) accepted.push(body);
    response.writeHead(isFixed ? 200 : 400).end('<b>no such field</b>');
  });
  const { address } = await serve({ args: ['--forward', `default=${upstream}/in`] });
  await run(['produce', 'default', '--to', address], { input: 'a\nb\nc\n' });
  await browser.open(`http://${address}/`);
  await browser.sees('#forwards', / 0 3 0 0$/);
  await browser.click('3 dead letters');
  await browser.sees('#job-list', / 0 [\d:]+ refused 400 <b>no such field<\/b> .* 2 /);
  await browser.evaluate('document.querySelectorAll(".job a")[1].click()');
  await browser.sees('#job', /^Dead letter of record 1 .* Download b /);
  isFixed = true;
  await confirm('Send record 1 ', /1 queued/);
  await confirm('Discard record 0 ', /1 discarded/);
  await browser.sees('#job-tabs', /^Dead letters 1 /);
  await confirm('Send 1 dead letter ', /1 queued/);
  await browser.sees('#job-list', /There are no dead letters/);
  assert.equal(accepted, ['b', 'c']);
  assert.equal(browser.faults, []);
});

inBrowser('jobs that wait with no worker are a problem in the dashboard, status and metrics', async () => {
  const { address } = await serve();
  const api = apiOf(address);
  await api('PUT', '', {});
  await run(['produce', 'default', '--to', address], { input: 'a\n' });
  await browser.open(`http://${address}/`);
  await browser.sees('#problems', /queue default \(mail\): jobs have waited \d\d s without a worker/);
  await browser.sees('#state', /Needs attention/);
  const metrics = await (await fetch(`http://${address}/metrics`)).text();
  assert.match(metrics, /^sidelog_group_unattended_seconds\{log="default",group="mail"\} \d\d/m);
  if (skipUnless(hasTerminal, 'the words of sidelog status: there is no script')) {
    assert.match((await onTerminal(['status', '--to', address])).screen, /group mail of default: NO WORKER/);
  }
  await browser.click('queue default (mail)');
  await browser.sees('#subject', /No worker/);
  await browser.click('Waiting 1');
  await browser.sees('#job-list', / 0 – – 0 of 10 a /);
  await api('POST', '/claim');
  await browser.sees('#state', /Healthy/);
});

const MARKUP = '<img src=x onerror=alert(1)>';

async function call(address: string, method: string, path: string, body?: object): Promise<void> {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`http://${address}/v1/logs/${path}`, {
    method,
    headers,
    body: JSON.stringify(body),
  });
  assert.ok(response.ok, await response.text());
}

inBrowser('lists waiting, scheduled and recurring jobs with payloads, and runs or cancels them', async () => {
  const { address } = await serve();
  const client = await connect(address);
  await client.groups.create('default', 'sqs');
  await client.produce(
    'default',
    Array.from({ length: 22 }, (_, i) => ({ value: `${MARKUP}${i}` })),
  );
  for (const value of ['soon', 'never'])
    await client.schedule(
      'default',
      { key: 'acme', headers: [['task', 'remind']], value },
      { afterMs: 7_200_000 },
    );
  await client.cron.set('default', 'report', { value: 'yearly' }, { expression: '0 9 1 1 *' });
  await client.logs.create('plain');
  await client.cron.set('plain', 'tick', { value: 'tock' }, { expression: '0 9 1 1 *' });
  await client.close();
  await browser.open(`http://${address}/`);
  await browser.sees('#groups', /Lost default SQS queue · log .*Helper logs 22 22 0 0 2 1 0 /);
  await browser.click('22');
  await browser.sees('#subject', /^SQS queue default /);
  await browser.sees('#job-list', /Payload 0 – – 0 of 10 <img src=x onerror=alert\(1\)>0 Cancel 1 /);
  await browser.click('Next ›');
  await confirm('Cancel job 20 in queue default?', /was canceled/);
  await browser.sees('#job-list', /Payload 21 – – 0 of 10 <[^>]+>21 Cancel First/);
  await browser.click('Scheduled 2');
  await browser.sees('#job-list', /acme remind [\d: -]+ \(in (2 h|1 h 5\d min)\) soon .* never /);
  await confirm('Run scheduled job', /is due now/);
  await browser.sees('#job-list', /^(?!.*soon).* never /);
  await confirm('Cancel scheduled job', /was canceled/);
  await browser.click('Recurring 1');
  await browser.sees('#job-list', /report – – 0 9 1 1 \* \(UTC\) [\d: -]+ \(in .* yearly /);
  await confirm('Run cron report', /was appended/);
  await confirm('Delete cron report', /was deleted/);
  await browser.sees(
    '#job-tabs',
    /^Waiting 23 Running 0 Retrying 0 Scheduled 0 Recurring 0 Dead 0 Finished \d+$/,
  );
  await browser.click('sidelog');
  await browser.sees('#schedules', /Next plain 0 1 [\d: -]+ \(in /);
  await browser.evaluate('document.querySelector("#schedules .number a").click()');
  await browser.sees('#job-list', /tick .* tock /);
  assert.equal(browser.faults, []);
});

inBrowser('shows an exact result, folds helper logs, and reports an unreachable push', async () => {
  const endpoint = await listen(() => undefined);
  await once(servers.pop()!.close(), 'close');
  const { address } = await serve({ args: ['--push', `hooks/send=${endpoint}/in`] });
  const api = apiOf(address);
  await api('PUT', '', { resultsMs: 3_600_000 });
  await call(address, 'POST', 'default/records', { value: 'job' });
  const [{ token }] = (await api('POST', '/claim')).records;
  const body = `{"token":"${token}","result":{"id":12345678901234567890,"html":"${MARKUP}"}}`;
  await fetch(`http://${address}/v1/logs/default/groups/mail/settle`, { method: 'POST', body });
  await browser.open(`http://${address}/#/default?group=mail&open=0`);
  await browser.sees(
    '#job',
    /Enqueued .* Started .* Finished .* Duration .* Attempts 1 Outcome done .* Result \{ "id": 12345678901234567890, "html": "<img src=x /,
  );
  await browser.click('sidelog');
  await browser.sees('#pushes', /hooks group send → http:\S+ \w+ /);
  await call(address, 'POST', 'hooks/records', { value: 'job' });
  await browser.sees('#problems', /queue hooks \(send\): the push cannot reach its endpoint/);
  await browser.sees('#overview', /^\s?Logs 2 \(and \d helper logs? under Queues\) (?!.*results)/);
  await browser.evaluate('document.querySelector("summary").click()');
  // The list stays expanded while the table is updated.
  await call(address, 'POST', 'default/records', { value: 'job' });
  await browser.sees('#groups', /Results: 1 record, [\d.]+ \w+ 1 1 0 /);
  assert.equal(browser.faults, []);
});

inBrowser('searches by key, also after a trim and without a key index', async () => {
  const { address } = await serve();
  const key = `a+b &?#${MARKUP}`;
  await call(address, 'PUT', 'orders', { keyIndex: true });
  const records = Array.from({ length: 42 }, (_, i) => ({ key: i % 2 ? 'other' : key, value: `v${i}` }));
  await call(address, 'POST', 'orders/records', records.slice(0, 38));
  await call(address, 'POST', 'orders/records', records.slice(38));
  await browser.open(`http://${address}/#/orders`);
  await browser.sees('#settings', /Key index on/);
  await browser.enter('key', key);
  await browser.sees('#subject', /^Records with key a\+b &\?#<img /);
  await browser.sees('#job-list', /Value 0 [\d:]+ v0 2 [\d:]+ v2 .* v38 First/);
  await browser.click('Next ›');
  await browser.click('40');
  await browser.sees('#detail', /v40 .* Key a\+b /);
  await browser.enter('other-key', 'none');
  await browser.sees('#job-list', /No record has this key/);
  await run(['log', 'trim', 'orders', '38', '--to', address]);
  for (const [keyIndex, from] of [
    [true, ''],
    [true, '&from=2'],
    [false, ''],
  ]) {
    await call(address, 'PATCH', 'orders', { keyIndex });
    await browser.open('about:blank');
    await browser.open(`http://${address}/#/orders?key=other${from}`);
    await browser.sees('#job-list', /Value 39 [\d:]+ v39 41 [\d:]+ v41 .* before offset 38\./);
  }
  assert.equal(browser.faults, []);
});

test.run();
