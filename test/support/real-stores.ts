// Real S3 stores, each with one empty bucket. They listen on loopback, and their update checks and telemetry
// are off. `fetch_stores` in .ci/fetch/common.sh puts the programs into the cache folder.
import { createHash, randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CACHE } from '../../.ci/cache.mjs';
import type { ObjectStore } from '../../src/features/bucket/store.ts';
import { openStore } from '../../src/features/bucket/stores/s3/open.ts';
import { signedHeaders } from '../../src/features/bucket/stores/s3/signature.ts';
import { storeEnvironment } from './s3-mock.ts';
import { exitOf, freePort, spawnSidelog, temporaryFolder, until } from './sidecar.ts';

const PROGRAMS = join(CACHE, 'stores', 'bin');
const KEYS = { accessKeyId: 'TESTKEY0000000001', secretAccessKey: 'q7/Zx+0123456789wvkj' };
const BUCKET = 'acme';
const WEED_PARTS = ['s3', 'master', 'volume', 'filer'];
const START_MS_MAX = 90_000;

interface Launch {
  readonly program: string;
  readonly args: readonly string[];
  readonly env?: Record<string, string>;
}

/** Each gets a folder, and eight ports from `port` on. The first is that of S3. */
const LAUNCHES = {
  minio: (folder: string, port: number): Launch => ({
    program: 'minio',
    args: ['server', '--quiet', '--address', `127.0.0.1:${port}`, join(folder, 'data')],
    env: {
      MINIO_ROOT_USER: KEYS.accessKeyId,
      MINIO_ROOT_PASSWORD: KEYS.secretAccessKey,
      MINIO_UPDATE: 'off',
      MINIO_CALLHOME_ENABLE: 'off',
      MINIO_BROWSER: 'off',
    },
  }),
  seaweedfs(folder: string, port: number): Launch {
    const credentials = [{ accessKey: KEYS.accessKeyId, secretKey: KEYS.secretAccessKey }];
    const identities = [{ name: 'test', credentials, actions: ['Admin', 'Read', 'Write', 'List'] }];
    writeFileSync(join(folder, 's3.json'), JSON.stringify({ identities }));
    const ports = WEED_PARTS.flatMap((part, at) => [
      `-${part}.port=${port + 2 * at}`,
      `-${part}.port.grpc=${port + 2 * at + 1}`,
    ]);
    const sockets = ['s3', 'filer'].map((part) => `-${part}.localSocket=${join(folder, `${part}.sock`)}`);
    const own = ['-ip=127.0.0.1', '-master.telemetry=false', '-master.peers=none', '-s3.port.iceberg=0'];
    const storage = [`-dir=${join(folder, 'data')}`, '-master.volumeSizeLimitMB=256', '-volume.max=32'];
    const s3 = ['-s3', `-s3.config=${join(folder, 's3.json')}`];
    return { program: 'weed', args: ['server', ...own, ...storage, ...s3, ...ports, ...sockets] };
  },
  rclone(folder: string, port: number): Launch {
    const key = `--auth-key=${KEYS.accessKeyId},${KEYS.secretAccessKey}`;
    const args = ['serve', 's3', `--addr=127.0.0.1:${port}`, key, '--config=', join(folder, 'data')];
    return { program: 'rclone', args };
  },
};

export type StoreName = keyof typeof LAUNCHES;

export interface RealStore {
  /** For a process, or for `openStore`. */
  readonly env: Record<string, string>;
  url(prefix: string): string;
  close(): Promise<void>;
}

export function hasRealStores(): boolean {
  return ['minio', 'weed', 'rclone'].every((program) => existsSync(join(PROGRAMS, program)));
}

export async function startRealStore(name: StoreName): Promise<RealStore> {
  const [folder, port] = [temporaryFolder(), await freePort(8)];
  mkdirSync(join(folder, 'data'));
  const { program, args, env: own } = LAUNCHES[name](folder, port);
  // No variable of whoever runs the tests reaches it.
  const variables = Object.entries({ ...own, HOME: folder, AWS_EC2_METADATA_DISABLED: 'true' });
  const bare = ['env', '-i', ...variables.map((pair) => pair.join('=')), join(PROGRAMS, program)];
  const child = spawnSidelog(args, { program: bare, cwd: folder, stdio: ['ignore', 'ignore', 'pipe'] });
  let said = '';
  child.stderr!.on('data', (chunk) => {
    said = (said + chunk).slice(-2000);
  });
  const env = storeEnvironment(`http://127.0.0.1:${port}`, KEYS.accessKeyId, KEYS.secretAccessKey);
  const url = (prefix: string): string => `s3://${BUCKET}/${prefix}`;
  const probe = openStore(url('probe'), env);
  await until(() => {
    if (child.exitCode !== null) throw new Error(`${name} has ended: ${said}`);
    return warmUp(`127.0.0.1:${port}`, probe).catch(() => false);
  }, START_MS_MAX);
  probe.close();
  const close = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exitOf(child);
    // SeaweedFS has no setting for the place of these.
    for (const [at, part] of WEED_PARTS.entries())
      rmSync(`/tmp/seaweedfs-${part}-grpc-${port + 2 * at + 1}.sock`, { force: true });
  };
  return { env, url, close };
}

/** SeaweedFS may take a first write, and then none for a quarter of a minute. */
async function warmUp(host: string, probe: ObjectStore): Promise<boolean> {
  await putBucket(host);
  for (let count = 0; count < 4; count++) await probe.create(randomUUID(), Buffer.alloc(1024));
  return true;
}

/** Sets a part of the bucket's configuration, such as `versioning`. */
export async function configureBucket({ env }: RealStore, part: string, xml: string): Promise<void> {
  const status = await putBucket(new URL(env.AWS_ENDPOINT_URL!).host, `${part}=`, xml);
  if (status !== 200) throw new Error(`PUT ?${part} has failed with ${status}`);
}

async function putBucket(host: string, query = '', body = ''): Promise<number> {
  const bodyHash = createHash('sha256').update(body).digest('hex');
  const unsigned = { host, 'content-md5': createHash('md5').update(body).digest('base64') };
  const request = { method: 'PUT', path: `/${BUCKET}`, query, headers: unsigned, bodyHash };
  const headers = signedHeaders(request, KEYS, 'us-east-1', Date.now());
  const response = await fetch(`http://${host}/${BUCKET}?${query}`, { method: 'PUT', headers, body });
  await response.arrayBuffer();
  return response.status;
}
