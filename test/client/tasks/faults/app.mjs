// An application that a test controls with JSON lines on stdin and stdout (app.ts). app.py is its Python twin.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';

const { JobError, Queue } = createRequire(import.meta.url)(process.argv[2]);
const paused = new Map();
const send = (message) => console.log(JSON.stringify(message));
let queue;
let task;

/** Reports that the handler has reached a point, and does what the test responds. */
async function reach(point, order, value = null) {
  const pause = randomUUID();
  send({ pause, point, order, value });
  const action = await new Promise((resume) => paused.set(pause, resume));
  if (action !== 'continue') throw new JobError('requested by the test', { action });
}

async function processOrder({ order, padding, timesOut }, job) {
  try {
    await reach('start', order, job.id);
    await job.emit('start');
    const { receipt } = await job.step('charge', async ({ idempotencyKey }) => {
      const created = randomUUID();
      await job.emit(created);
      await reach('in charge', order, idempotencyKey);
      if (timesOut && job.attempt === 1 && !job.signal.aborted) await once(job.signal, 'abort');
      // Applications often ignore the errors of progress reports.
      await job.emit('charged').catch(() => {});
      return { receipt: created, padding };
    });
    await reach('after charge', order, receipt);
    const mail = await job.step('mail', async ({ idempotencyKey }) => {
      await reach('in mail', order, idempotencyKey);
      return randomUUID();
    });
    await reach('after mail', order, mail);
    await job.emit(mail);
    return [receipt, mail];
  } finally {
    await reach('exit', order);
  }
}

const commands = {
  define({ address, name, tasks, crons, ...options }) {
    queue = new Queue(name, { connection: { address }, ...options });
    task = tasks.map((taskName) => queue.task(taskName, processOrder)).at(-1);
    for (const cron of crons) task.cron({ name: cron, expression: '0 3 29 2 *', input: { order: cron } });
  },
  enqueue: async ({ input, afterMs }) => (await task.enqueue(input, { afterMs })).id,
  work: (options) => queue.work(options),
  isKnown: async ({ id }) => (await queue.status(id)) !== null,
  result: ({ id }) => queue.result(id),
  cancel: ({ id }) => queue.cancel(id),
  async output({ id }) {
    let values = [];
    for await (const event of queue.output(id)) {
      if (event.type === 'reset') values = [];
      if (event.type === 'value') values.push(event.value);
    }
    return values;
  },
};

createInterface({ input: process.stdin }).on('line', async (line) => {
  const { pause, action, call, command, options } = JSON.parse(line);
  if (pause !== undefined) return paused.get(pause)(action);
  try {
    send({ call, value: await commands[command](options) });
  } catch (error) {
    send({ call, error: `${error.code ?? error.name}: ${error.message}` });
  }
});
