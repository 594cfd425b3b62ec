// Cuts the power of a real ext4 file system while 64 busy logs use the write journal. Unlike kill -9, a cut discards
// the segments' unsynced pages, so that acknowledged records remain only in the journal.
// ROUNDS sets the number of cuts in the first test.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { canMount, LoopDisk, unmountAll } from '../support/loop-disk.ts';
import {
  BUILT,
  endAll,
  hasProgram,
  run,
  type ServeOptions,
  type Server,
  serve,
  skipUnless,
  temporaryFolder,
  until,
} from '../support/sidecar.ts';
import { BusyLogs, hasReplayed, untilJournalCounts } from './busy-logs.mjs';
import { noReplayBuild } from './no-replay-build.ts';

const ROUNDS = Number(process.env['ROUNDS'] ?? 8);
const LOG_COUNT = 64;
/** This budget makes the journal's files small, so that checkpoints are frequent. */
const SMALL_JOURNAL = ['--memory-budget', '128MiB'];

const suiteTest = suite('crash/power-cut');
suiteTest.after.each(async () => {
  await endAll();
  unmountAll();
});
const test = skipUnless(
  hasProgram('python3') && canMount(),
  'power cuts need root, python3, mkfs.ext4 and a loop device',
)
  ? suiteTest
  : suiteTest.skip;

/** A server on a loop disk, with its busy logs. */
class Machine {
  readonly disk = new LoopDisk();
  readonly dataDir = join(this.disk.path, 'data');
  readonly logs = new BusyLogs(LOG_COUNT);
  server!: Server;

  static async create(options: ServeOptions = {}): Promise<Machine> {
    const machine = new Machine();
    await machine.start(options);
    await machine.logs.create(machine.server.port);
    return machine;
  }

  get hasJournal(): boolean {
    return existsSync(join(this.dataDir, 'write-journal.a'));
  }

  async start(options: ServeOptions = {}): Promise<void> {
    this.server = await serve({ ...options, dataDir: this.dataDir });
  }

  /** Writes to all logs, and cuts the power when `wait` resolves. */
  async cutAfter(wait: (address: string) => Promise<unknown>): Promise<void> {
    const cut = wait(this.server.address).then(() => this.disk.cutPower(this.server));
    await Promise.all([this.logs.writeUntilKilled(this.server.port), cut]);
  }

  cutWhileJournaling(groupCount = 1000): Promise<void> {
    return this.cutAfter((address) => untilJournalCounts(address, 'write_groups_total', groupCount));
  }

  /** Starts the server, and checks that it replays the journal and has every record. */
  async recover(options: ServeOptions = {}): Promise<void> {
    await this.start(options);
    await this.logs.adopt(this.server.port);
    await until(() => hasReplayed(this.server.output.stderr));
  }
}

test('every acknowledged record survives repeated cuts, before and after checkpoints', async () => {
  const machine = await Machine.create({ args: SMALL_JOURNAL });
  for (let round = 0; round < ROUNDS; round++) {
    await machine.cutAfter(async (address) => {
      // After two checkpoints, both files have been wiped and reused.
      await untilJournalCounts(address, 'checkpoints_total', round % 3);
      await untilJournalCounts(address, 'write_groups_total', 200 + ((round * 1237) % 3000));
    });
    await machine.disk.sidelog('verify');
    await machine.recover({ args: SMALL_JOURNAL });
  }
  // The replay itself must be durable.
  await machine.disk.cutPower(machine.server);
  assert.not(machine.hasJournal);
  await machine.disk.sidelog('verify');
  await machine.start();
  assert.is(await machine.logs.countLost(machine.server.port), 0);
});

test('a cut just after the journal has created its first file loses nothing', async () => {
  const machine = await Machine.create();
  await machine.cutAfter(() => until(() => machine.hasJournal, 30_000));
  await machine.disk.sidelog('verify');
  await machine.start();
  await machine.logs.adopt(machine.server.port);
  await machine.cutWhileJournaling();
  await machine.recover();
});

test('cuts during a replay lose nothing', async () => {
  const program = [process.execPath, '--require', './test/support/kill-at-sync.cjs', BUILT];
  const machine = await Machine.create();
  // A replay syncs each log twice, 16 logs at a time. Each list interrupts the replays of one journal.
  for (const syncNumbers of [[1], [20], [40, 20], [3, 30, 30], [80]]) {
    await machine.cutWhileJournaling();
    for (const number of syncNumbers) {
      const args = ['serve', '--data-dir', machine.dataDir, '--listen', '127.0.0.1:0'];
      const { code, stdout, stderr } = await run(args, {
        program,
        env: { KILL_AT_SEGMENT_SYNC: `${number}` },
      });
      await machine.disk.cutPower();
      const outcome = { code, stdout, hasReplayed: hasReplayed(stderr), hasJournal: machine.hasJournal };
      const interrupted = { code: null, stdout: '', hasReplayed: false, hasJournal: true };
      assert.equal(outcome, interrupted, `the replay was not interrupted at sync ${number}: ${stderr}`);
    }
    await machine.disk.sidelog('verify');
    await machine.start();
    await machine.logs.adopt(machine.server.port);
    assert.not(machine.hasJournal);
  }
  assert.is(await machine.logs.countLost(machine.server.port), 0);
});

test('a backup after a cut has every acknowledged record, and leaves the journal to the server', async () => {
  const machine = await Machine.create();
  for (const groupCount of [500, 5000]) {
    await machine.cutWhileJournaling(groupCount);
    const folder = temporaryFolder();
    const [backup, dataDir] = [join(folder, 'backup'), join(folder, 'restored')];
    await machine.disk.sidelog('backup', backup);
    await machine.disk.sidelog('restore', backup, '--data-dir', dataDir);
    const restored = await serve({ dataDir });
    assert.is(await machine.logs.countLost(restored.port), 0);
    await restored.end('SIGKILL');
    await machine.recover();
  }
});

test('a build without the replay loses acknowledged records, so the cuts above depend on it', async () => {
  const program = noReplayBuild();
  const machine = await Machine.create({ program });
  await machine.cutWhileJournaling();
  const copy = machine.disk.afterPowerCut();
  await machine.start({ program });
  const lostCount = await machine.logs.countLost(machine.server.port);
  assert.ok(lostCount > 0, 'the cut discarded no acknowledged record, so these tests prove nothing');
  console.log(`\n# without the replay, ${lostCount} of ${machine.logs.knownCount} records were lost`);
  const intact = await serve({ dataDir: join(copy.path, 'data') });
  assert.is(await machine.logs.countLost(intact.port), 0, 'the real build recovers them from the same image');
});

suiteTest.run();
