// A backup never has a consumer's progress without the records that the consumer appended before it.
import { setImmediate as yieldTurn, setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { backUp } from '../../../src/node/backup/back-up.ts';
import { NodeDisk } from '../../../src/segment/disk/node-disk.ts';
import { journalLogOf } from '../../../src/wire/groups/task-format.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, temporaryFolder } from '../../support/sidecar.ts';

const test = suite('node/backup/progress');
test.after.each(endAll);

type Client = Awaited<ReturnType<typeof connect>>;
/** Runs before the backup reads a log. With 'trimmed', that read finds no segments. */
type BeforeRead = (client: Client, log: string, reads: number) => Promise<unknown>;

/** Creates the logs, each with one record, and backs them up. */
async function backUpWhile(logs: readonly string[], beforeRead: BeforeRead) {
  const server = await serve();
  await using client = await connect(server.address);
  const names = new Map<string, string>();
  for (const log of logs) {
    names.set((await client.logs.create(log)).logUid, log);
    await client.produce(log, { value: 'first' });
  }
  const reads: string[] = [];
  class Source extends NodeDisk {
    override async list(path: string): Promise<string[]> {
      const [, uid, generation] = path.split('/');
      const log = names.get(uid!);
      if (generation === undefined || log === undefined) return super.list(path);
      reads.push(log);
      const outcome = await beforeRead(client, log, reads.filter((one) => one === log).length);
      return outcome === 'trimmed' ? [] : super.list(path);
    }
  }
  const target = new NodeDisk(temporaryFolder(), 'heap');
  await target.makeDirectory('logs');
  const source = new Source(server.dataDir, 'heap');
  const backup = await backUp({ source, target, yieldTurn, sleep, monotonicMs: () => performance.now() });
  return { ...backup, reads, copyOf: (name: string) => backup.logs.find(({ log }) => log === name) };
}

async function bill(client: Client, output: string): Promise<void> {
  await client.produce(output, { value: 'invoice' });
  await client.positions.put('orders', 'billing', 1);
}

test('a log that was copied before the position is extended', async () => {
  const { faults, copyOf } = await backUpWhile(['invoices', 'orders'], async (client, log, reads) => {
    if (log === 'orders' && reads === 1) await bill(client, 'invoices');
  });
  assert.equal([faults, copyOf('invoices')!.nextOffset], [[], 2]);
});

test('a log that was created meanwhile is copied without the progress of its consumers', async () => {
  const { faults, copyOf } = await backUpWhile(['orders'], async (client, _log, reads) => {
    if (reads > 1) return;
    await client.logs.create('invoices');
    await bill(client, 'invoices');
    await client.positions.put('invoices', 'mailer', 1);
  });
  assert.equal([faults, copyOf('invoices')!.nextOffset, copyOf('invoices')!.progressIndex], [[], 1, 0]);
});

test('journal logs are finished after the jobs, and before the logs that their steps append to', async () => {
  const journal = journalLogOf('billing');
  const { faults, reads } = await backUpWhile(['audit', journal, 'orders'], async (client, log, count) => {
    if (log === 'orders' && count === 1) await bill(client, journal);
  });
  assert.equal([faults, reads], [[], ['audit', journal, 'orders', journal, 'orders', 'audit']]);
});

test('after a log has been copied again, the others are extended again', async () => {
  const { faults, copyOf } = await backUpWhile(['audit', 'orders', 'refunds'], async (client, log, reads) => {
    if (reads === 1) await client.positions.put(log, 'reader', 0);
    if (log === 'orders' && reads === 3) await bill(client, 'audit');
    return log === 'orders' && reads === 2 && 'trimmed';
  });
  assert.equal([faults, copyOf('audit')!.nextOffset], [[], 2]);
});

test('a backup has a fault if trims keep overtaking two logs with consumers', async () => {
  const { faults } = await backUpWhile(['a', 'b'], async (client, log, reads) => {
    await client.positions.put(log, `reader-${reads}`, 0);
    return reads % 2 === 0 && 'trimmed';
  });
  assert.match(faults.join(), /progress of consumers without their output/);
});

test.run();
