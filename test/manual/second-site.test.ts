// The runbook for a second site, with real servers and its commands as they are printed. Only the addresses differ.
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../support/clients.ts';
import { blocksOf, readersFolder, runScript } from '../support/manual.ts';
import { endAll, freeAddress, serve, skipUnlessInstalled, until } from '../support/sidecar.ts';

const test = suite('manual/second-site');
test.after(endAll);

const GROUPS = ['ship', 'mail'];
const HOUR_MS = 3_600_000;
/** The runbook promises that a job is not repeated if it was finished this long before a failure. */
const SAFE_AFTER_MS = 5_000;

class Sites {
  folder = readersFolder();
  addresses = {};
  servers = {};
  /** The jobs that each group has run, at any site. */
  ran = { ship: [], mail: [] };

  blocks(heading) {
    return blocksOf('docs/operating/second-site.md', 'sh', heading).map((block) =>
      block.replace(/east:8400|west:8400|127\.0\.0\.1:8499/g, (address) => this.addresses[address]),
    );
  }

  async shell(block) {
    const host = /^# On (\w+)/.exec(block)?.[1] ?? '.';
    const { code, stdout, stderr } = await runScript(`cd ${host}\n${block}`, this.folder);
    assert.is(code, 0, stderr);
    return { stdout, stderr };
  }

  async start(name, block) {
    const [, host, command] = /^# On (\w+)\nsidelog serve (.*)/s.exec(block);
    mkdirSync(join(this.folder, host), { recursive: true });
    const [, directory, , listen, ...args] = command.replaceAll('\\\n', '').trim().split(/\s+/);
    this.servers[name] = await serve({ dataDir: join(this.folder, host, directory), listen, args });
  }

  async restartWithoutMirrors(name) {
    const { dataDir, address } = this.servers[name];
    await this.servers[name].end();
    this.servers[name] = await serve({ dataDir, listen: address });
  }

  at(name, use) {
    return withClient(this.servers[name].address, use);
  }

  work(name, group, limit = 100) {
    return this.at(name, async (client) => {
      for (const { token, record } of await client.claim('jobs', group, { limit })) {
        this.ran[group].push(String(record.value));
        await client.settle('jobs', group, { token, action: 'done' });
      }
    });
  }

  workUntil(name, group, job) {
    return until(() => this.work(name, group).then(() => this.ran[group].includes(job)));
  }

  /** Adds two jobs, of which the group `mail` finishes only the first, and an order that `billing` has read. */
  async doBusiness(name, label) {
    for (const group of GROUPS) await this.work(name, group);
    await this.at(name, async (client) => {
      await client.produce('jobs', [{ value: `${label} 1` }, { value: `${label} 2` }]);
      const { nextOffset } = await client.produce('orders', [{ value: label }]);
      await client.positions.put('orders', 'billing', nextOffset);
      await client.schedule('jobs', { value: `${label} reminder` }, { afterMs: HOUR_MS });
    });
    await this.work(name, 'ship');
    await this.work(name, 'mail', 1);
  }

  state(name) {
    return this.at(name, async (client) => ({
      unread:
        (await client.logs.describe('orders')).committedEnd -
        (await client.positions.get('orders', 'billing')),
      crons: (await client.cron.list('jobs')).map(({ name }) => name),
      scheduled: (await client.schedules.list('jobs')).records.map(({ value }) => String(value)),
    }));
  }
}

const stateWith = (...labels) => ({
  unread: 0,
  crons: ['report'],
  scheduled: labels.map((label) => `${label} reminder`),
});

test('a queue is drilled, moves to the second site and back, and survives an unplanned takeover', async () => {
  if (!skipUnlessInstalled('bash')) return;
  const sites = new Sites();
  for (const address of ['east:8400', 'west:8400', '127.0.0.1:8499'])
    sites.addresses[address] = await freeAddress();
  const east = sites.addresses['east:8400'];
  await sites.start('east', `# On east\nsidelog serve --data-dir data --listen ${east}`);
  await sites.shell(`export SIDELOG_TO=${east}
    sidelog log create orders; sidelog log create jobs --drop-read
    sidelog group create jobs ship; sidelog group create jobs mail
    sidelog cron set jobs report '0 0 1 1 *' yearly`);
  const [startStandby] = sites.blocks('Set up the standby');
  await sites.start('west', startStandby);
  await sites.doBusiness('east', 'first');
  await sites.shell(sites.blocks('Check that the standby is ready')[0]);

  const [copy, startCopy, promoteCopy] = sites.blocks('Run a drill');
  await sites.shell(copy);
  await sites.start('drill', startCopy);
  await sites.shell(promoteCopy);
  assert.equal(await sites.state('drill'), stateWith('first'));
  await sites.servers.drill.end();

  const move = async (from, to, [wait, promote]) => {
    await sites.shell(wait);
    await sites.servers[from].end();
    assert.match((await sites.shell(promote)).stderr, /^(.* last had every record \d+ s ago.*\n)*$/);
    await sites.restartWithoutMirrors(to);
  };
  await sites.doBusiness('east', 'second');
  await move('east', 'west', sites.blocks('Move to the standby'));
  assert.equal(await sites.state('west'), stateWith('first', 'second'));

  const [startNewEast, ...moveBack] = sites.blocks('Move back');
  await sites.start('east', startNewEast);
  await sites.doBusiness('west', 'third');
  await move('west', 'east', moveBack);

  await sites.start('west', startStandby.replace('--data-dir data', '--data-dir data-2'));
  await sites.doBusiness('east', 'fourth');
  const [due] = (await sites.at('east', (client) => client.schedules.list('jobs'))).records;
  await sites.at('east', (client) => client.schedules.run('jobs', due.id));
  await sites.workUntil('east', 'ship', 'first reminder');
  await sleep(SAFE_AFTER_MS);
  await sites.servers.west.end();
  await sites.at('east', (client) => client.produce('orders', [{ value: 'missing' }]));
  await sites.servers.east.end('SIGKILL');
  await sites.start('west', startStandby.replace('--data-dir data', '--data-dir data-2'));
  await sites.shell(sites.blocks('Take over after a failure')[0]);
  assert.equal(await sites.state('west'), stateWith('second', 'third', 'fourth'));

  await sites.at('west', async (client) => {
    for (const { id } of (await client.schedules.list('jobs')).records)
      await client.schedules.run('jobs', id);
  });
  const labels = ['first', 'second', 'third', 'fourth'];
  const expected = [
    ...labels.flatMap((label) => [`${label} 1`, `${label} 2`]),
    ...stateWith(...labels).scheduled,
  ];
  for (const group of GROUPS) {
    await sites.workUntil('west', group, 'fourth reminder');
    assert.equal(sites.ran[group], expected);
  }

  const [startOld, recover] = sites.blocks('Recover the missing records');
  await sites.start('old', startOld.replace('--data-dir data', '--data-dir data-2'));
  const [promote] = recover.split('\nsidelog consume');
  await sites.shell(recover.replace('OFFSET', JSON.parse((await sites.shell(promote)).stdout).sourceOffset));
  const { records } = await sites.at('west', (client) => client.fetch('orders', { from: 'earliest' }));
  assert.equal(
    records.map(({ value }) => String(value)),
    [...labels, 'missing'],
  );
});

test.run();
