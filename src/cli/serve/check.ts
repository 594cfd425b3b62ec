// `sidelog serve --check`: runs the validation of a startup, and predicts the steps that would create something.
//
// Invariant: the check only reads. It takes no lock and opens no socket, so it can run beside the server.
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { linkSecretSource } from '../../access/link-secrets.ts';
import { BucketError } from '../../features/bucket/errors.ts';
import { checkDirectory } from '../../features/bucket/start/examine.ts';
import type { Forward } from '../../features/forwards/upstream.ts';
import { refuseWithoutBucket } from '../../node/bucket-note.ts';
import { isMember } from '../../node/cluster/belonging.ts';
import { LogFiles } from '../../node/logs/files.ts';
import { startupIdentity } from '../../node/identity.ts';
import { checkPoolDirectory } from '../../pooled.ts';
import { NodeDisk } from '../../segment/disk/node-disk.ts';
import { prepareNode, requirePeerCredentials } from '../../sidecar.ts';
import { flagName, SettingError, type Settings } from '../../start/config.ts';
import { checkReserve, StartError } from '../../start/start-checks.ts';
import { Watched } from '../../start/watched.ts';
import type { Logger } from '../../text/logger.ts';
import { type Address, formatAddress } from '../../text/units.ts';
import { checkSocketPath } from '../../tls/unix-socket.ts';
import { withErrorLabel } from '../../wire/errors.ts';
import { storeAt } from '../../wiring/bucket.ts';
import { checkForwards } from '../../wiring/bucket-preflight.ts';
import type { PeerTrust } from '../../wiring/peering.ts';

/** Rejects with the kind of error that a startup with these settings would report. */
export async function checkStartup(given: Settings, logger: Logger): Promise<void> {
  // An instance of a pool is a node whose bucket is inside the pool's prefix.
  const bucket = given.bucketPool ?? given.bucket;
  const { settings, trust, forwards } = await prepareNode({ ...given, bucket }, logger);
  const { dataDir, unixSocket, linkListen, linkSecretFile } = settings;
  const existing = checkPath('--data-dir', dataDir, writableAncestor);
  checkReserve({ ...settings, dataDir: existing });
  if (linkListen !== null) await Watched.open(linkSecretSource(linkSecretFile!), logger);
  const disk = openDisk(existing, settings);
  if (settings.bucketPool !== null) checkPoolDirectory(dataDir);
  else if (existsSync(dataDir)) await checkContents(disk, settings, trust, forwards);
  checkDistinctPorts(settings);
  if (unixSocket !== null) {
    checkPath('--unix-socket', unixSocket, (path) => {
      checkSocketPath(path);
      writableAncestor(dirname(path));
    });
  }
}

function checkPath<T>(flag: string, path: string, check: (path: string) => T): T {
  return withErrorLabel(StartError, `${flag} ${path}`, () => check(path));
}

/** Returns the directory, or its nearest ancestor that exists. Throws unless files can be created there. */
function writableAncestor(directory: string): string {
  let path = resolve(directory);
  while (!existsSync(path) && dirname(path) !== path) path = dirname(path);
  if (!statSync(path).isDirectory()) throw new Error(`${path} must be a directory, not a file`);
  accessSync(path, constants.W_OK | constants.X_OK);
  return path;
}

function openDisk(directory: string, { indexBackend }: Settings): NodeDisk {
  try {
    return new NodeDisk(directory, indexBackend);
  } catch (error) {
    throw new SettingError((error as Error).message, { cause: error });
  }
}

/** Compares the settings with the metadata in the data directory. */
async function checkContents(
  disk: NodeDisk,
  settings: Settings,
  trust: PeerTrust,
  forwards: readonly Forward[],
): Promise<void> {
  if (settings.bucket !== null) return checkBucketDirectory(disk, settings.bucket);
  await refuseWithoutBucket(disk);
  const identity = await startupIdentity(disk, await disk.list(''));
  if (identity !== null && (await isMember(disk, identity))) requirePeerCredentials(settings, trust);
  if (forwards.length === 0) return;
  const found = await new LogFiles(disk).look();
  const logs = found.flatMap(({ descriptor }) => (typeof descriptor === 'string' ? [] : [descriptor]));
  await checkForwards(
    forwards,
    logs.filter(({ deletedMs }) => deletedMs === undefined),
  );
}

async function checkBucketDirectory(disk: NodeDisk, bucket: string): Promise<void> {
  // Opening a store normalizes its URL, and sends no request.
  const { url } = await storeAt(bucket);
  await checkDirectory(disk, url).catch((error: unknown) => {
    throw error instanceof BucketError ? new StartError(`--bucket ${url}: ${error.message}`) : error;
  });
}

function checkDistinctPorts(settings: Settings): void {
  const earlier: { flag: string; address: Address }[] = [];
  for (const key of ['listen', 'metricsListen', 'linkListen'] as const) {
    const address = settings[key];
    if (address === null || address.port === 0) continue;
    const flag = `--${flagName(key)}`;
    const other = earlier.find((one) => covers(one.address, address) || covers(address, one.address));
    if (other !== undefined) {
      throw new StartError(
        `${flag} ${formatAddress(address)}: the port must differ from that of ${other.flag}`,
      );
    }
    earlier.push({ flag, address });
  }
}

/** Whether a socket that is bound to the first address also occupies the second. */
function covers({ host, port }: Address, other: Address): boolean {
  if (port !== other.port) return false;
  return host === other.host || host === '::' || (host === '0.0.0.0' && !other.host.includes(':'));
}
