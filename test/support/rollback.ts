// A real server whose log `clicks` can lose its end, in a power failure or by a return to a disk snapshot.
import { cpSync, lstatSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Client } from '../../src/client/client.ts';
import { withClient } from './clients.ts';
import { freeAddress, type Server, serve, temporaryFolder } from './sidecar.ts';

export const LOST = ['lost1', 'lost2', 'lost3'];
export const NEW = ['new1', 'new2', 'new3', 'new4', 'new5', 'new6'];

/** Each value is also the record's key. */
export function append(client: Client, values: readonly string[]): Promise<unknown> {
  const records = values.map((value) => ({ key: value, value }));
  return client.produce('clicks', records);
}

/** Omits the socket that locks a data directory. */
export function copyDirectory(from: string, to: string): void {
  cpSync(from, to, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });
}

export class RollingLog {
  server: Server;
  readonly #synced = join(temporaryFolder(), 'data');

  private constructor(server: Server) {
    this.server = server;
  }

  /** The log has the record `kept` at offset 0, and then the records of LOST. `reader` gets a position at 0. */
  static async start({ reader }: { reader?: string } = {}): Promise<RollingLog> {
    const log = new RollingLog(await serve({ listen: await freeAddress() }));
    await withClient(log.address, async (client) => {
      await client.logs.create('clicks', { durability: 'interval', intervalMs: 60_000 });
      if (reader !== undefined) await client.positions.put('clicks', reader, 0);
      await append(client, ['kept']);
      log.server.child.kill('SIGSTOP');
      copyDirectory(log.server.dataDir, log.#synced);
      log.server.child.kill('SIGCONT');
      await append(client, LOST);
    });
    return log;
  }

  /** Like `start`, but the log has the durability `fsync`, and `rollBack` returns to a copy of the stopped node. */
  static async startWithSnapshot(): Promise<RollingLog> {
    const log = new RollingLog(await serve({ listen: await freeAddress() }));
    const { dataDir, address } = log.server;
    await withClient(address, async (client) => {
      await client.logs.create('clicks');
      await append(client, ['kept']);
    });
    await log.server.end();
    copyDirectory(dataDir, log.#synced);
    log.server = await serve({ dataDir, listen: address });
    await withClient(address, (client) => append(client, LOST));
    return log;
  }

  get address(): string {
    return this.server.address;
  }

  /** Returns to the copy. A writer appends `values` before any reader can connect again. */
  async rollBack(values: readonly string[] = NEW): Promise<void> {
    const { dataDir, address } = this.server;
    await this.server.end('SIGKILL');
    rmSync(dataDir, { recursive: true });
    copyDirectory(this.#synced, dataDir);
    const hidden = await serve({ dataDir });
    await withClient(hidden.address, (client) => append(client, values));
    await hidden.end();
    this.server = await serve({ dataDir, listen: address });
  }

  position(name: string): Promise<number | null> {
    return withClient(this.address, (client) => client.positions.get('clicks', name));
  }
}

/** The ways in which a log loses its end, each with the function that starts such a log. */
export const LOSSES = [
  ['a power failure', () => RollingLog.start()],
  ['a return to a snapshot', () => RollingLog.startWithSnapshot()],
] as const;
