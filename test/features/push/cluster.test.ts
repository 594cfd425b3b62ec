// Three real nodes push jobs and the runs of a one-second cron to an application that uses only HTTP, while
// the nodes and the application are killed in turn. JOBS sets the number of jobs, and ROUNDS that of kills.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { send } from '../../http/support.ts';
import { TestCluster } from '../../support/cluster.ts';
import { until } from '../../support/sidecar.ts';
import { App, cleanUp, type Received } from './app.ts';

const test = suite('push/cluster');
test.after.each(cleanUp);

const ROUNDS = Number(process.env['ROUNDS'] ?? 4);
const JOBS_PER_ROUND = Math.ceil(Number(process.env['JOBS'] ?? 10_000) / ROUNDS);
const JOBS = ROUNDS * JOBS_PER_ROUND;
const WAIT_MS = 120_000;
const LOOKUPS_AT_ONCE = 32;
const GROUP = 'groups/mail';

const isPoison = (body: string): boolean => Number(body) % 100 === 7;

/** Sends a request about the log `jobs` to each node in turn until one accepts it. */
function callerOf({ addresses }: TestCluster) {
  let turn = 0;
  return async (path: string, ...rest) => {
    const attempt = async () => {
      const url = `http://${addresses[turn++ % addresses.length]}/v1/logs/jobs/${path}`;
      const response = await send(url, ...rest).catch(() => null);
      return response !== null && response.status < 300 && response;
    };
    return (await until(attempt, WAIT_MS)).json;
  };
}

/** Checks that the runs from `firstDue` on have no uncounted gap, and that none after `stoppedAt` is missed. */
function assertCronRuns(
  runs: Received[],
  firstDue: number,
  stoppedAt: number,
  counted: { runs: number; missed: number },
): void {
  let [expectedDue, missedInAll] = [firstDue, 0];
  for (const { headers } of runs) {
    const missed = Number(headers['sidelog-cron-missed'] ?? 0);
    assert.is(Number(headers['sidelog-cron-due']), expectedDue + missed * 1000);
    expectedDue += (missed + 1) * 1000;
    missedInAll += missed;
  }
  assert.is(runs.length, counted.runs);
  // The change of the schedule counts overdue runs as missed, and no later run has a header that reports them.
  const overdueMax = Math.floor((stoppedAt - expectedDue) / 1000) + 1;
  const overdue = counted.missed - missedInAll;
  assert.ok(overdue >= 0 && overdue <= overdueMax, `${overdue} runs were overdue, of at most ${overdueMax}`);
}

test('every job ends with the right status, and every cron run is appended once or counted', async () => {
  const lastByOffset: Received[] = [];
  const app = await App.start((request, response) => {
    lastByOffset[Number(request.headers['sidelog-offset'])] = request;
    if (isPoison(request.body)) response.writeHead(400, { 'sidelog-job': 'dead' });
    else response.writeHead(200, { 'content-type': 'text/plain' });
    response.end(`handled ${request.body}`);
  });
  const cluster = await TestCluster.start(3, { args: () => ['--push', `jobs/mail=${app.url}`] });
  const call = callerOf(cluster);
  await call(GROUP, 'PATCH', { resultsMs: 3_600_000 });
  await cluster.voters('jobs', 3);
  const record = { value: 'tick' };
  const { nextDue: firstDue } = await call('crons/tick', 'PUT', { everyMs: 1000, record });

  for (let round = 0; round < ROUNDS; round++) {
    const first = round * JOBS_PER_ROUND;
    const jobs = Array.from({ length: JOBS_PER_ROUND }, (_, i) => ({ value: `${first + i}` }));
    await call('records', 'POST', jobs, { 'Idempotency-Key': `round-${round}` });
    await until(() => app.received.length > first + JOBS_PER_ROUND / 8, WAIT_MS);
    const leader = await cluster.leaderOf('jobs');
    const victim = round % 2 === 0 ? leader : cluster.nodes.find((node) => node !== leader)!;
    await victim.end('SIGKILL');
    app.close();
    await victim.start();
    await app.listen();
  }
  // A new schedule stops the runs and keeps the counters.
  const counted = await call('crons/tick', 'PUT', { expression: '0 0 29 2 *', record });
  const stoppedAt = Date.now();
  await until(async () => (await call(GROUP)).backlog === 0, WAIT_MS);

  assert.is(lastByOffset.length, JOBS + counted.runs);
  const bodies = Array.from(lastByOffset, (request) => request?.body);
  const enqueued = Array.from({ length: JOBS }, (_, job) => `${job}`);
  assert.equal(
    bodies.filter((body) => body !== record.value),
    enqueued,
  );
  const runs = lastByOffset.filter(({ body }) => body === record.value);
  assertCronRuns(runs, firstDue, stoppedAt, counted);
  for (let first = 0; first < bodies.length; first += LOOKUPS_AT_ONCE) {
    const lookups = bodies.slice(first, first + LOOKUPS_AT_ONCE).map(async (body, i) => {
      const { outcome, result } = await call(`${GROUP}/jobs/${first + i}`);
      if (isPoison(body)) assert.is(outcome, 'dead', `job ${body}`);
      else assert.equal([outcome, result], ['done', `handled ${body}`]);
    });
    await Promise.all(lookups);
  }
});

test.run();
