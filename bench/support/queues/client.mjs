// The client process of bench/groups.mjs, with the same loops for every system. Prints one JSON object.
//
//   node client.mjs '{"kind":"redis","ports":[6379],"task":"drain","limit":100,"jobs":100000,"runMs":1000}'
import { setTimeout as delay } from 'node:timers/promises';

const WORKERS = 3;
const FILL_IN_FLIGHT = 1000;

const options = JSON.parse(process.argv[2]);
const { kind, task, jobs, limit, runMs, group = `g${process.pid}` } = options;
const { openQueue } = await import(`./${kind}.mjs`);
const queue = await openQueue({ ...options, group });
const ownsGroup = options.group === undefined && task !== 'fill';

if (ownsGroup) await queue.createGroup(task !== 'wake');
const result = await { fill, drain, work, wake }[task]();
if (ownsGroup) await queue.deleteGroup();
console.log(JSON.stringify(result));
process.exit(0);

/** Appends each job on its own. */
async function fill() {
  let left = jobs;
  const keepAppending = async () => {
    while (left-- > 0) await queue.append();
  };
  await Promise.all(Array.from({ length: FILL_IN_FLIGHT }, keepAppending));
  return { jobs };
}

/** Each worker sends the settlement of its last claim together with its next claim, and waits for both. */
async function drain() {
  const workers = Array.from({ length: WORKERS }, queue.worker);
  const firstClaims = await Promise.all(workers.map((worker) => worker.claim(limit)));
  const beganMs = performance.now();
  let asked = WORKERS * limit;
  let done = 0;
  const keepWorking = async (worker, index) => {
    let claimed = firstClaims[index];
    while (asked + limit <= jobs && performance.now() - beganMs < runMs) {
      asked += limit;
      const count = claimed.length;
      [, claimed] = await Promise.all([worker.settle(claimed), worker.claim(limit)]);
      done += count;
    }
    await worker.settle(claimed);
    done += claimed.length;
  };
  await Promise.all(workers.map(keepWorking));
  return { done, rps: (done * 1000) / (performance.now() - beganMs) };
}

/** The same through `client.work()` of sidelog's own library, with as many jobs in work at once. */
async function work() {
  const beganMs = performance.now();
  const stop = new AbortController();
  let done = 0;
  const handler = () => {
    if (++done >= jobs || performance.now() - beganMs >= runMs) stop.abort();
  };
  const own = { parallel: limit, signal: stop.signal };
  await Promise.all(Array.from({ length: WORKERS }, () => queue.work(handler, own)));
  return { done, rps: (done * 1000) / (performance.now() - beganMs) };
}

/** The time from sending an append until a worker that waits has the job. */
async function wake() {
  const worker = queue.worker();
  const waits = [];
  for (const endMs = performance.now() + runMs; performance.now() < endMs;) {
    const claiming = worker.claim(1);
    await delay(1);
    const beganMs = performance.now();
    const appending = queue.append();
    const claimed = await claiming;
    waits.push(performance.now() - beganMs);
    await Promise.all([appending, worker.settle(claimed)]);
  }
  return { p50ms: waits.sort((a, b) => a - b)[waits.length >> 1] };
}
