// Tests that Vitest and Jest both run. `fakes` is `vi` or `jest`, and `load` loads the library.
module.exports = function defineTests({ test, expect, fakes, load }) {
  async function runJob(client) {
    const log = `jobs-${require('node:crypto').randomUUID()}`;
    await client.logs.create(log);
    await client.ensureGroup(log, 'g', { resultsMs: 60_000, delayMs: 50 });
    await client.produce(log, { value: 'plain' });
    const sending = client.producer(log, { name: 'p', lingerMs: 5 }).send({ value: 'lingering' });
    // An hour of fake time must expire neither a request nor a lease.
    fakes.advanceTimersByTime(3_600_000);
    const waiting = client.groups.waitForJob(log, 'g', (await sending).offset);
    expect((await client.groups.waitForJob(log, 'g', 0, { maxWaitMs: 30 })).outcome).toBe(null);
    const errors = [];
    const handler = async ({ value }, { attempt }) => {
      fakes.advanceTimersByTime(3_600_000);
      await client.ping();
      if (attempt === 1) throw new Error('retry');
      return value;
    };
    await client.work(log, 'g', handler, {
      untilEmpty: true,
      onError: (error) => errors.push(error.message),
    });
    expect(errors).toEqual(['retry', 'retry']);
    expect(String((await waiting).result)).toBe('lingering');
    for await (const { value } of client.subscribe(log)) {
      expect(String(value)).toBe('plain');
      break;
    }
    expect(fakes.getTimerCount()).toBe(0);
  }

  test('jobs run under fake timers, and the client still works after them', async () => {
    if (process.env.FAKES === 'before loading') fakes.useFakeTimers();
    const client = await (await load()).connect(process.env.ADDRESS);
    fakes.useFakeTimers();
    await runJob(client);
    fakes.useRealTimers();
    await client.ping();
    fakes.useFakeTimers();
    await client.close();
  }, 60_000);
};
