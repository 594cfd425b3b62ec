// Starts the emulators of Google Cloud Storage and Azure Blob Storage on loopback, each with the empty bucket
// `acme`. Google's also has `versioned`.
// `fetch_emulators` in .ci/fetch/common.sh installs them. Every provider variable of the caller is overridden.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { CACHE } from '../../.ci/cache.mjs';
import { sharedKeyAuthorization } from '../../src/features/bucket/stores/azure/signature.ts';
import type { RealStore } from './real-stores.ts';
import { exitOf, freePort, spawnSidelog, temporaryFolder, until } from './sidecar.ts';

const FAKE_GCS = join(CACHE, 'emulators/bin/fake-gcs-server');
const AZURITE = join(CACHE, 'emulators/node_modules/.bin/azurite-blob');
const NODE_26 = join(CACHE, 'node_modules/node/bin/node');
const ACCOUNT = 'testaccount';
const KEY = Buffer.from('a dummy key for the emulator').toString('base64');

const EMULATORS = {
  'fake-gcs-server': (port: number, origin: string) => ({
    scheme: 'gs',
    command: [FAKE_GCS, '-scheme=http', '-host=127.0.0.1', `-port=${port}`, '-backend=memory'],
    env: { STORAGE_EMULATOR_HOST: origin, GOOGLE_APPLICATION_CREDENTIALS: '', GCE_METADATA_HOST: '' },
    async createBucket() {
      const create = (bucket: object) =>
        fetch(`${origin}/storage/v1/b`, { method: 'POST', body: JSON.stringify(bucket) });
      await create({ name: 'versioned', versioning: { enabled: true } });
      return create({ name: 'acme' });
    },
  }),
  azurite: (port: number, origin: string) => ({
    scheme: 'az',
    command: [
      ...[`AZURITE_ACCOUNTS=${ACCOUNT}:${KEY}`, NODE_26, AZURITE, '--disableTelemetry', '--silent'],
      ...['--inMemoryPersistence', '--blobHost', '127.0.0.1', '--blobPort', String(port)],
    ],
    env: {
      AZURE_STORAGE_CONNECTION_STRING: `AccountName=${ACCOUNT};AccountKey=${KEY};BlobEndpoint=${origin}/${ACCOUNT}`,
    },
    createBucket() {
      const headers = { 'x-ms-date': new Date().toUTCString(), 'x-ms-version': '2023-11-03' };
      const request = {
        method: 'PUT',
        path: `/${ACCOUNT}/acme`,
        query: { restype: 'container' },
        headers,
      } as const;
      const authorization = sharedKeyAuthorization(request, ACCOUNT, KEY);
      return fetch(`${origin}${request.path}?restype=container`, {
        method: 'PUT',
        headers: { ...headers, authorization },
      });
    },
  }),
};

export const EMULATOR_NAMES = ['fake-gcs-server', 'azurite'] as const;

export function hasEmulators(): boolean {
  return [FAKE_GCS, AZURITE, NODE_26].every((path) => existsSync(path));
}

export async function startEmulator(name: keyof typeof EMULATORS): Promise<RealStore> {
  const port = await freePort();
  const { scheme, command, env, createBucket } = EMULATORS[name](port, `http://127.0.0.1:${port}`);
  const child = spawnSidelog([], {
    program: ['env', '-i', ...command],
    cwd: temporaryFolder(),
    stdio: 'ignore',
  });
  await until(async () => {
    if (child.exitCode !== null) throw new Error(`${name} exited with code ${child.exitCode}`);
    return (await createBucket().catch(() => null))?.ok === true;
  }, 90_000);
  const close = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exitOf(child);
  };
  return { env, url: (prefix) => `${scheme}://acme/${prefix}`, close };
}
