// Shared by the tests of workers: one real server for a file, and a log with a group of its own for each test.
import { connect as connectSocket, createServer } from 'node:net';
import { connect } from '../../../src/client/client.ts';
import { endAll, serve } from '../../support/sidecar.ts';

/** Gives the tests of a suite `server`, `client` and `jobs`. */
export function withSidecar(test, args = []) {
  let logs = 0;
  test.before(async (context) => {
    context.server = await serve({ args });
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

/** Stands between a client and a port of loopback, and can hold back the bytes of either direction. */
export async function proxyTo(port) {
  const pairs = [];
  const writes = [];
  const server = createServer({ noDelay: true }, (near) => {
    const far = connectSocket({ port, host: '127.0.0.1', noDelay: true });
    pairs.push({ near, far });
    near.on('data', (chunk) => writes.push(chunk));
    for (const [from, to] of [
      [near, far],
      [far, near],
    ]) {
      from.on('data', (chunk) => to.write(chunk));
      from.on('error', () => undefined).on('close', () => to.destroy());
    }
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  server.unref();
  return {
    address: `127.0.0.1:${server.address().port}`,
    /** What the client has sent, as it arrived. */
    writes,
    holdRequests: () => pairs.at(-1).near.pause(),
    holdAnswers: () => pairs.at(-1).far.pause(),
    resume() {
      pairs.at(-1).near.resume();
      pairs.at(-1).far.resume();
    },
    cut: () => pairs.at(-1).near.destroy(),
  };
}

/** Keeps the event loop from turning. */
export function block(ms) {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
