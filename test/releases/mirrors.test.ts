// Mirrors and promoted logs go from the latest release to this build, back, and forward again. Each server is killed
// before it changes its build, and the source and the mirror change at different times.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { mirrorFlags, PATIENCE_MS, Site } from '../features/mirrors/support.ts';
import { endAll, freeAddress, serve, until } from '../support/sidecar.ts';
import { current, isLatest, testEachRelease } from './release.ts';

const test = suite('releases/mirrors');
test.after.each(endAll);

const PLAIN_LOGS = ['events', 'orders.p0', 'orders.p1'];

async function restartWith(site: Site, { program }, args: string[] = []): Promise<void> {
  await site.server?.end('SIGKILL');
  site.server = await serve({ program, args, dataDir: site.dataDir, listen: site.address });
}

/** A hub with a plain log, a topic and a table, and a standby that mirrors them. Both start with the release. */
class Sites {
  readonly hub: Site;
  readonly standby: Site;
  readonly flags: string[];
  readonly #values: string[] = [];
  readonly #table: Record<string, string> = {};

  static async start(release): Promise<Sites> {
    const sites = new Sites(new Site(await freeAddress()), new Site(await freeAddress()));
    await restartWith(sites.hub, release);
    for (const settings of ['events', 'orders --partitions 2', 'prices --compact --retain-time 1h']) {
      await sites.hub.user.lines(`log create ${settings}`);
    }
    // The trim gives the standby other offsets than the hub.
    await sites.hub.append('events', 'trimmed');
    await sites.hub.user.lines('log trim events 1');
    await restartWith(sites.standby, release, sites.flags);
    await sites.writeAndCheck(sites.hub);
    return sites;
  }

  constructor(hub: Site, standby: Site) {
    this.hub = hub;
    this.standby = standby;
    this.flags = [
      ...mirrorFlags(hub.address, 'events', 'copyPositions=true'),
      ...mirrorFlags(hub.address, 'orders'),
      ...mirrorFlags(hub.address, 'prices'),
    ];
  }

  /** Writes to every log of `writer`, and waits until the standby has each record once. */
  async writeAndCheck(writer: Site): Promise<void> {
    const step = this.#values.length;
    this.#values.push(`value ${step}`);
    for (const log of PLAIN_LOGS) await writer.append(log, `value ${step}`);
    await writer.put('prices', { [`key ${step}`]: 'new', [`key ${step - 2}`]: null });
    this.#table[`key ${step}`] = 'new';
    delete this.#table[`key ${step - 2}`];
    await writer.user.lines('position put events billing end');

    for (const log of PLAIN_LOGS) await this.standby.expectValues(log, this.#values);
    const readTable = () => this.standby.table('prices').catch(() => ({}));
    await until(async () => `key ${step}` in (await readTable()), PATIENCE_MS);
    assert.equal(await readTable(), this.#table);
    await until(() => this.standby.ask(isAtEnd), PATIENCE_MS);
  }

  async expectReadOnly(): Promise<void> {
    for (const log of [...PLAIN_LOGS, 'prices']) {
      const code = await this.standby.put(log, { key: 'local' }).catch((error) => error.code);
      assert.is(code, 'FENCED', log);
    }
  }

  async promote({ command }): Promise<void> {
    await this.hub.server.end('SIGKILL');
    for (const log of ['events', 'orders', 'prices']) {
      await command(['log', 'promote', log, '--to', this.standby.address]);
    }
  }
}

async function isAtEnd(client): Promise<boolean> {
  const { committedEnd } = await client.logs.describe('events');
  const positions = await client.positions.list('events');
  return positions.find(({ name }) => name === 'billing')?.offset === committedEnd;
}

testEachRelease(
  test,
  'mirrors continue through an upgrade and a rollback of either side, and after "upgrade finalize"',
  async (release) => {
    const sites = await Sites.start(release);
    const { hub, standby, flags } = sites;
    for (const build of [current, release, current]) {
      for (const [site, args] of [
        [standby, flags],
        [hub, []],
      ]) {
        await restartWith(site, build, args);
        await sites.writeAndCheck(hub);
        await sites.expectReadOnly();
      }
    }
    for (const site of [standby, hub]) {
      await site.user.lines('upgrade finalize --yes');
      await sites.writeAndCheck(hub);
    }
    await restartWith(standby, current, flags);
    await sites.writeAndCheck(hub);
    const losses = (await standby.status()).mirrors.map(({ lost }) => lost);
    assert.equal(losses, [0, 0, 0, 0]);
  },
  isLatest,
);

for (const promoter of ['this build', 'the release']) {
  testEachRelease(
    test,
    `logs that ${promoter} has promoted stay writable with both builds`,
    async (release) => {
      const sites = await Sites.start(release);
      const { hub, standby, flags } = sites;
      const [first, second] = promoter === 'the release' ? [release, current] : [current, release];
      await restartWith(standby, first, flags);
      await sites.writeAndCheck(hub);
      await sites.promote(first);
      // A setting that the operator has not removed yet must not revive the mirror.
      await restartWith(hub, release);
      for (const log of PLAIN_LOGS) await hub.append(log, 'at the old hub');
      for (const [build, args] of [
        [second, flags],
        [first, flags],
        [second, []],
        [current, []],
      ]) {
        await restartWith(standby, build, args);
        await sites.writeAndCheck(standby);
      }
      await standby.user.lines('upgrade finalize --yes');
      await restartWith(standby, current, flags);
      await sites.writeAndCheck(standby);
    },
    isLatest,
  );
}

test.run();
