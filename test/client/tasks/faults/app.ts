// Runs app.mjs or app.py as a process, and records what its handlers do.
import { createInterface } from 'node:readline';
import * as assert from 'uvu/assert';
import { withClient } from '../../../support/clients.ts';
import {
  BUILT,
  endAll,
  exitOf,
  hasProgram,
  skipUnless,
  spawnSidelog,
  until,
} from '../../../support/sidecar.ts';

export const QUEUE = 'shop';
export const GROUP = 'tasks';
export const JOURNAL = 'shop.tasks.steps';
export const DAY_MS = 86_400_000;
const TIMEOUT_MS = 60_000;
const DEFAULTS = {
  name: QUEUE,
  tasks: ['order'],
  crons: [],
  maxAttempts: 50,
  delayMs: 10,
  resultsMs: DAY_MS,
};
/** `root` is the folder of the release whose library the program uses, or null for this build. */
const PROGRAMS = {
  TypeScript: (root) => [
    process.execPath,
    'test/client/tasks/faults/app.mjs',
    root === null ? BUILT : `${root}/dist/sidelog.cjs`,
  ],
  Python: (root) => [
    'env',
    `PYTHONPATH=${root ?? '.'}/clients/python`,
    'PYTHONPYCACHEPREFIX=build/pycache',
    'python3',
    'test/client/tasks/faults/app.py',
  ],
};

export const eventually = (condition) => until(condition, TIMEOUT_MS);

/** Uses a new client, which has not pinned any log's uid. */
export const admin = ({ address }, use) => withClient({ address }, use);

export const describeGroup = (server) => admin(server, (client) => client.groups.describe(QUEUE, GROUP));

export const retryDead = (server) => admin(server, (client) => client.groups.retryDead(QUEUE, GROUP));

export function untilEmptied(server, log) {
  return admin(server, (client) =>
    eventually(async () => {
      const { logStart, committedEnd } = await client.logs.describe(log);
      return logStart > 0 && logStart === committedEnd;
    }),
  );
}

class App {
  stderr = '';
  #responses = new Map();
  #calls = 0;

  constructor(program, onEvent) {
    this.child = spawnSidelog([], { program });
    // A test may kill the process while a response is on its way.
    this.child.stdin.on('error', () => {});
    this.child.stderr.on('data', (chunk) => (this.stderr += chunk));
    createInterface({ input: this.child.stdout }).on('line', (line) => {
      const message = JSON.parse(line);
      if (message.pause !== undefined) {
        const resume = (action = 'continue') => this.#send({ pause: message.pause, action });
        return onEvent({ ...message, app: this, resume });
      }
      if (message.error !== undefined) this.stderr += `a call failed with ${message.error}\n`;
      this.#responses.set(message.call, message);
    });
  }

  #send(message) {
    this.child.stdin.write(`${JSON.stringify(message)}\n`);
  }

  /** Starts a command, and returns a function that waits for its value. */
  begin(command, options = {}) {
    const call = this.#calls++;
    this.#send({ call, command, options });
    return async () => {
      const { error, value } = await eventually(() => this.#responses.get(call));
      if (error !== undefined) throw new Error(error);
      return value;
    };
  }

  call(command, options) {
    return this.begin(command, options)();
  }

  /** Returns the error message of a command that must fail. */
  failure(command, options) {
    return this.call(command, options).then(
      (value) => assert.unreachable(`${command} returned ${JSON.stringify(value)}`),
      (error) => (error.message.includes(`${TIMEOUT_MS} ms`) ? Promise.reject(error) : error.message),
    );
  }

  /** Defines the queue that later commands use. */
  define(options) {
    return this.call('define', { ...DEFAULTS, ...options });
  }

  enqueue(order, { afterMs, ...input } = {}) {
    return this.call('enqueue', { input: { order, ...input }, afterMs });
  }

  drain(parallel = 1) {
    return this.call('work', { parallel, untilEmpty: true });
  }

  kill() {
    this.child.kill('SIGKILL');
    return exitOf(this.child);
  }
}

/** The processes of one test, and the points that their handlers have reached, in order. */
export class Apps {
  all = [];
  events = [];
  #breakpoints = new Map();

  constructor(language) {
    this.language = language;
    this.otherLanguage = language === 'Python' ? 'TypeScript' : 'Python';
  }

  async start({ address }, { language = this.language, root = null, ...options } = {}) {
    const app = new App(PROGRAMS[language](root), (event) => this.#record(event));
    this.all.push(app);
    await app.define({ address, ...options });
    return app;
  }

  #record(event) {
    this.events.push(event);
    const breakpoint = this.#breakpoints.get(event.order);
    if (breakpoint?.point === event.point && breakpoint.event === null) breakpoint.event = event;
    else event.resume();
  }

  /** Enqueues an order, and returns once its handler is paused at the point. A worker must be running. */
  async runUntil(app, order, point, options) {
    const breakpoint = { point, event: null };
    this.#breakpoints.set(order, breakpoint);
    const id = await app.enqueue(order, options);
    const { resume } = await eventually(() => breakpoint.event);
    return { id, order, resume };
  }

  valuesAt(order, point) {
    return this.events
      .filter((event) => event.order === order && event.point === point)
      .map(({ value }) => value);
  }

  /** Checks the guarantees of steps, and returns the value of each. */
  checkSteps(order) {
    const points = this.events.filter((event) => event.order === order).map(({ point }) => point);
    return ['charge', 'mail'].map((step) => {
      const values = this.valuesAt(order, `after ${step}`);
      const history = `${step} of ${order} (${points.join(', ')})`;
      assert.is(new Set(values).size, 1, `${history} must have one value`);
      assert.is(
        new Set(this.valuesAt(order, `in ${step}`)).size,
        1,
        `${history} must have one idempotency key`,
      );
      assert.ok(points.lastIndexOf(`in ${step}`) < points.indexOf(`after ${step}`), `${history} ran again`);
      return values[0];
    });
  }

  /** Waits for a job, and checks its steps, result and output. `reader` is an output call that began earlier. */
  async checkDone(app, { id, order, reader }) {
    const result = await app.call('result', { id });
    const output = ['start', result[0], 'charged', result[1]];
    assert.equal(result, this.checkSteps(order));
    assert.equal(await app.call('output', { id }), output);
    if (reader !== undefined) assert.equal(await reader(), output);
  }
}

/** Runs a test's body, and prints what the processes logged if it fails. */
export async function withApps(language, body) {
  if (!skipUnless(hasProgram('python3'), 'python3 is not installed')) return;
  const apps = new Apps(language);
  try {
    await body(apps);
  } catch (error) {
    for (const { stderr } of apps.all) console.error(stderr.slice(-1000));
    throw error;
  } finally {
    await endAll();
  }
}

/** TASK_TESTS is a regular expression that selects tests by title. */
export function testEachLanguage(test, name, body) {
  for (const language of Object.keys(PROGRAMS)) {
    const title = `${language}: ${name}`;
    if (new RegExp(process.env.TASK_TESTS ?? '').test(title)) test(title, () => withApps(language, body));
  }
}
