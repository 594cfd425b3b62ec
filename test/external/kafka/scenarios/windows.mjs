// Final window results of Kafka Streams, which keeps its stream time and its last emitted window in commit metadata.
import { join } from 'node:path';
import { home } from '../../../support/script-processes.mjs';

const WINDOW_MS = 10;

/** Runs an application twice, with a clean shutdown. Returns the number of results that it has repeated. */
async function countRepeats(t, method) {
  await t.setup.createTopic();
  const results = [];
  let time = Date.now();
  for (const run of ['first', 'second']) {
    const startTime = time;
    const application = t.client.join({
      clientId: t.topic,
      method,
      windowMs: WINDOW_MS,
      stateDir: join(home, t.topic),
    });
    await t.until(`the ${run} run has closed a new window`, async () => {
      if (application.error) throw application.error;
      time += WINDOW_MS;
      await t.setup.produce([{ value: run, time }], { key: 'key' });
      return application.values.some((windowStart) => windowStart > startTime);
    });
    await application.stop();
    results.push(...application.values);
  }
  return results.length - new Set(results).size;
}

export const WINDOW_SCENARIOS = Object.fromEntries(
  ['suppress', 'emitStrategy'].map((method) => [
    `a restart repeats no final window result, ${method}`,
    { needs: 'windows', expected: 0, run: (t) => countRepeats(t, method) },
  ]),
);
