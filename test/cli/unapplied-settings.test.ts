// Settings that apply only when a log is created must not be ignored silently after an edit.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { serve } from '../support/in-process.ts';
import { Receiver } from '../features/forwards/http/support.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';

const test = suite('cli/unapplied-settings');
test.after.each(endAll);

/** Starts and stops a server. Returns each of its reports as "setting, log, remedy". */
async function reportsOf(
  dataDir: string,
  args: string[],
  whileRunning?: (address: string) => Promise<void>,
): Promise<string[]> {
  const server = await serve({ dataDir, args });
  await whileRunning?.(server.address);
  await server.end();
  const lines = server.output.stderr.split('\n').filter((line) => line.includes('"setting is not applied"'));
  return lines
    .map((line) => JSON.parse(line))
    .map(({ setting, log, remedy }) => `${setting}, ${log}, ${remedy}`);
}

test("a forward's budget is reported while it differs from its log's", async () => {
  const endpoint = await Receiver.start();
  const dataDir = temporaryFolder();
  const forward = ['--forward', `sales=${endpoint.url}`];
  const withBudget = (size: string): string[] => [...forward, '--forward-option', `sales.budget=${size}`];
  const raise = async (address: string): Promise<void> => {
    const client = await connect(address);
    assert.is((await client.logs.settings('sales')).budgetBytes, 4 * 2 ** 20);
    await client.logs.alter('sales', { budgetBytes: 100 * 2 ** 20 });
    await client.close();
  };
  try {
    assert.equal(await reportsOf(dataDir, withBudget('4MiB')), []);
    const reports = await reportsOf(dataDir, withBudget('100MiB'), raise);
    assert.match(reports.join('\n'), /^budget, sales, .*"sidelog log buffer sales --budget 100MiB".*$/);
    assert.equal(await reportsOf(dataDir, withBudget('100MiB')), []);
    assert.equal(await reportsOf(dataDir, forward), [], 'the default is not a wish');
  } finally {
    endpoint.close();
  }
});

test('--segment-bytes is reported while logs have an earlier default', async () => {
  const dataDir = temporaryFolder();
  const createOwn = async (address: string): Promise<void> => {
    const client = await connect(address);
    await client.logs.create('own', { segmentBytes: 2 ** 21 });
    await client.close();
  };
  assert.equal(await reportsOf(dataDir, ['--segment-bytes', '4MiB'], createOwn), []);
  assert.equal(await reportsOf(dataDir, ['--segment-bytes', '4MiB']), []);
  const reports = await reportsOf(dataDir, ['--segment-bytes', '8MiB']);
  assert.match(reports.join('\n'), /^--segment-bytes, default, .*create a new log.*$/);
});

test.run();
