// A hub or a gateway that keeps its address and its data across restarts.
import { join } from 'node:path';
import * as assert from 'uvu/assert';
import type { Client, SidelogError } from '../../../src/client/client.ts';
import type { MirrorStatus } from '../../../src/wire/statistics.ts';
import { TopicUser } from '../../serve/topics/support.ts';
import { readAll, readValues, withClient } from '../../support/clients.ts';
import { type Placement, run, serve } from '../../support/in-process.ts';
import {
  freeAddress,
  type ServeOptions,
  type Server,
  temporaryFolder,
  until,
} from '../../support/sidecar.ts';

export const PATIENCE_MS = 40_000;

export function mirrorFlags(address: string, log: string, ...options: string[]): string[] {
  const flags = options.flatMap((option) => ['--mirror-option', `${log}.${option}`]);
  return ['--mirror', `${log}=sidelog://${address}/${log}`, ...flags];
}

export class Site {
  readonly address: string;
  dataDir = join(temporaryFolder(), 'data');
  server!: Server;
  readonly #options: ServeOptions & Placement;

  static async start(args: readonly string[] = [], options: ServeOptions & Placement = {}): Promise<Site> {
    const site = new Site(await freeAddress(), { ...options, args });
    await site.start();
    return site;
  }

  constructor(address: string, options: ServeOptions & Placement = {}) {
    this.address = address;
    this.#options = options;
  }

  get user(): TopicUser {
    return new TopicUser(this.server);
  }

  async start(args = this.#options.args): Promise<void> {
    this.server = await serve({ ...this.#options, args, dataDir: this.dataDir, listen: this.address });
  }

  async restart(args?: readonly string[]): Promise<void> {
    await this.server.end();
    await this.start(args);
  }

  ask<T>(use: (client: Client) => Promise<T>): Promise<T> {
    return withClient(this.address, use);
  }

  /** Appends each value as a batch of its own. */
  append(log: string, ...values: string[]): Promise<void> {
    return this.ask(async (client) => {
      for (const value of values) await client.produce(log, [{ value }]);
    });
  }

  async put(log: string, rows: Readonly<Record<string, string | null>>): Promise<void> {
    const records = Object.entries(rows).map(([key, value]) => ({ key, value }));
    await this.ask((client) => client.produce(log, records));
  }

  values(log: string): Promise<string[]> {
    return this.ask((client) => readValues(client, log));
  }

  async table(log: string): Promise<Record<string, string>> {
    const records = await this.ask((client) => readAll(client, log));
    const latest = new Map(records.map(({ key, value }) => [String(key), value]));
    return Object.fromEntries([...latest].flatMap(([key, value]) => (value ? [[key, String(value)]] : [])));
  }

  async status(): Promise<{ mirrors: MirrorStatus[]; notes: string[] }> {
    return (await fetch(`http://${this.address}/status`)).json() as never;
  }

  untilState(log: string, state: MirrorStatus['state'], error = /^/): Promise<MirrorStatus> {
    const matches = (row: MirrorStatus): boolean =>
      row.log === log && row.state === state && error.test(row.lastError);
    return this.#until(async () => (await this.status()).mirrors.find(matches));
  }

  /** Waits for that number of records, and then compares them. */
  async expectValues(log: string, expected: readonly string[]): Promise<void> {
    await this.#until(async () => (await this.values(log).catch(() => [])).length >= expected.length);
    assert.equal(await this.values(log), expected);
  }

  /** Returns a function that restarts the site from the backup. */
  async backUp(): Promise<() => Promise<void>> {
    const backup = join(temporaryFolder(), 'backup');
    assert.is((await run(['backup', backup, '--data-dir', this.dataDir])).code, 0);
    return async () => {
      await this.server.end();
      this.dataDir = join(temporaryFolder(), 'data');
      assert.is((await run(['restore', backup, '--data-dir', this.dataDir])).code, 0);
      await this.start();
    };
  }

  #until<T>(holds: () => Promise<T | undefined | false>): Promise<T> {
    return until(holds, PATIENCE_MS).catch(async (cause: unknown) => {
      throw new Error(`the mirrors are ${JSON.stringify((await this.status()).mirrors)}`, { cause });
    });
  }
}

/** Starts a hub with the log `events`, and a gateway that follows it. */
export async function startPair(settings = '', ...options: string[]): Promise<[Site, Site]> {
  const hub = await Site.start();
  await hub.user.lines(`log create events ${settings}`.trim());
  const gateway = await Site.start(mirrorFlags(hub.address, 'events', ...options));
  await gateway.untilState('events', 'following');
  return [hub, gateway];
}

/** Checks that the log `default` accepts appends without a token, and still refuses the lifted one. */
export function expectLiftedFence(site: Site, token: number): Promise<void> {
  return site.ask(async (client) => {
    const codeOf = ({ code }: SidelogError): unknown => code;
    await client.produce('default', [{ value: 'open' }]);
    assert.is(await client.produce('default', [{ value: 'old' }], { fence: token }).catch(codeOf), 'FENCED');
    assert.is(await client.fence('default', token).catch(codeOf), 'FENCED');
  });
}
