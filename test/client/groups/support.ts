// Shared by the tests of workers: one real server for a file, and a log with a group of its own for each test.
import { connect } from '../../../src/client/client.ts';
import { serve } from '../../support/in-process.ts';
import { endAll } from '../../support/sidecar.ts';

/** Gives the tests of a suite `server`, `client` and `jobs`. */
export function withSidecar(test, args = [], options = {}) {
  let logs = 0;
  test.before(async (context) => {
    context.server = await serve({ ...options, args });
    context.client = await connect(context.server.address);
    /** Resolves with the name of a new log that has these records and the group g. */
    context.jobs = async (records, settings = {}) => {
      const log = `jobs${logs++}`;
      await context.client.logs.create(log);
      await context.client.groups.create(log, 'g', { delayMs: 1, ...settings });
      const inputs = records.map((record) => (typeof record === 'string' ? { value: record } : record));
      if (inputs.length > 0) await context.client.produce(log, inputs);
      return log;
    };
  });
  test.after(async ({ client }) => {
    await client.close();
    await endAll();
  });
}

export function numbered(count) {
  return Array.from({ length: count }, (_, i) => String(i));
}

/** A promise that the test resolves. */
export function gate() {
  let open = null;
  const opened = new Promise((resolve) => {
    open = resolve;
  });
  return { open, opened };
}

export function aborted(signal) {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    signal.addEventListener('abort', resolve);
  });
}

/** Resolves with what the promise rejects with. */
export function failureOf(promise) {
  return promise.then(
    () => Promise.reject(new Error('it should have failed')),
    (error) => error,
  );
}

/** Keeps the event loop from turning. */
export function block(ms) {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
