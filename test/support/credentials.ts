// A CA and a token file in a temporary folder, and clients that use them.
import { join } from 'node:path';
import * as assert from 'uvu/assert';
import type { ClientOptions } from '../../src/client/types.ts';
import { withClient } from './clients.ts';
import { run } from './in-process.ts';
import { temporaryFolder } from './sidecar.ts';

export type Credential = Pick<ClientOptions, 'tls' | 'token'>;

export class Credentials {
  readonly #cwd = temporaryFolder();

  path(name: string): string {
    return join(this.#cwd, name);
  }

  /** Runs a command in the folder, and returns its output. */
  async run(line: string): Promise<string> {
    const { code, stdout, stderr } = await run(line.split(' '), { cwd: this.#cwd });
    assert.is(code, 0, stderr);
    return stdout.trim();
  }

  async certificate(name: string): Promise<Credential> {
    await this.run(`certs issue client ${name}`);
    return { tls: { dir: this.path(`certs/${name}`) } };
  }

  async token(name: string): Promise<Credential> {
    return { token: await this.run(`token create ${name}`) };
  }
}

/** Rejects if the request fails for another reason than its credential. */
export async function isAccepted(address: string, credential: Credential): Promise<boolean> {
  try {
    await withClient({ address, ...credential }, (client) => client.logs.list());
    return true;
  } catch (error) {
    if (/was revoked|no longer valid/.test((error as Error).message)) return false;
    throw error;
  }
}
