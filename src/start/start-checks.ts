// What a sidecar needs of its surroundings to start: the data directory, the port, file descriptors. Every
// error names the setting that helps; nothing here stays open.
import { existsSync, mkdirSync, readdirSync, readFileSync, statfsSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { tryOr, withErrorLabel } from '../wire/errors.ts';
import { SettingError } from './config.ts';
import type { Settings } from './config.ts';
import { syncAncestors } from './durable-directory.ts';
import { blockSizeOf } from '../segment/disk/node-disk-space.ts';
import { UnixSocketError } from '../tls/unix-socket.ts';
import { exactSize, formatAddress, formatSize, isLoopback } from '../text/units.ts';

/** The sidecar cannot start here and now; `message` says what to do. */
export class StartError extends Error {
  override name = 'StartError';
}

/** Makes the data directory if it is missing, readable by its owner only. Throws StartError. */
export function makeDataDirectory(path: string): void {
  withErrorLabel(StartError, `--data-dir ${path}: cannot be made`, () => {
    makeFolders(resolve(path));
    if (!existsSync(join(path, 'node.json'))) syncAncestors(path);
  });
  if (!statSync(path).isDirectory()) throw new StartError(`--data-dir ${path}: there is a file at this path`);
}

/** One folder after the other, because mkdir with `recursive` tries for ever where no folder can be made (/proc). */
function makeFolders(path: string): void {
  if (existsSync(path)) return;
  const parent = dirname(path);
  if (parent !== path) makeFolders(parent);
  try {
    mkdirSync(path, { mode: 0o700 });
  } catch (error) {
    // Another process may have made it at the same time.
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST' || !existsSync(path)) throw error;
  }
}

/** What is known of those who come here, and their way, when the settings were read. */
export interface Reach {
  readonly hasTls: boolean;
  /** Certificates or tokens tell who a client is. */
  readonly knowsClients: boolean;
  /** Certificates tell which node of the cluster another one is. */
  readonly knowsNodes: boolean;
  /** The node that this one's certificate names; '' = none. */
  readonly certified: string;
}

/**
 * Refuses a port that other hosts reach until everything is there that makes it safe, or was declined in words. One
 * message names all that is missing. Throws SettingError.
 */
export function checkReach(settings: Settings, reach: Reach): void {
  const { listen, allowAnonymous, allowPlaintext, noLocalIdentity } = settings;
  if (isLoopback(listen.host)) {
    if (!noLocalIdentity || reach.knowsClients || allowAnonymous) return;
    throw new SettingError('--no-local-identity leaves nobody who could connect: give --tls-dir, --client-ca or --tokens, which tell who a client is');
  }
  const files = [
    ...(reach.hasTls || allowPlaintext ? [] : ['TLS']),
    ...(reach.knowsClients || allowAnonymous ? [] : ['certificates that tell who a client is']),
    ...(takesPeers(settings, reach) || !wantsPeers(settings) ? [] : ['certificates, or a --cluster-secret-file, that tell who is a node of the cluster']),
  ];
  // A node with a bucket or a pool is always alone, and an empty data directory is its normal state.
  const hasBucket = settings.bucket !== null || settings.bucketPool !== null;
  const isNew = !hasBucket && settings.bootstrapExpect === null && settings.join.length === 0 && !existsSync(join(settings.dataDir, 'node.json'));
  const needsName = settings.advertise === null && isWildcard(listen.host) && (takesPeers(settings, reach) || files.length > 0);
  if (files.length === 0 && !isNew && !needsName) return;
  const address = formatAddress(listen);
  const missing = [
    ...files,
    ...(needsName ? [`--advertise, because ${address} is no address that other nodes can dial`] : []),
    ...(isNew ? ['--bootstrap-expect 1, because the data directory is new'] : []),
  ];
  const options = [...(files.length > 0 ? ['--tls-dir certs'] : []), ...(needsName ? [`--advertise NAME:${listen.port}`] : []), ...(isNew ? ['--bootstrap-expect 1'] : [])];
  throw new SettingError([
    `--listen ${address} is reachable from other hosts, and these are missing: ${missing.join('; ')}. Do this, with your other options:`,
    '',
    ...(files.length > 0 ? ['  sidelog certs init --host NAME'] : []),
    ...(files.length > 0 && wantsPeers(settings) ? ['  sidelog certs issue server OTHER --host OTHER    (for each other node, which gets the folder that this makes)'] : []),
    `  sidelog serve --listen ${address} ${options.join(' ')}`,
    ...(files.length > 0 || needsName ? ['', 'NAME is the name or address at which others reach this host.'] : []),
    ...(files.length > 0 ? ['Or say that you do without: --allow-plaintext (only inside an encrypted network), --allow-anonymous (whoever reaches the port may read and write every log).'] : []),
    ...(files.length > 0 && settings.privateNetwork.length === 0
      ? ['On a trusted network, such as that of a Compose file, --private-network NAME replaces these options.']
      : []),
  ].join('\n'));
}

/** Refuses settings with which no cluster could be formed. Throws SettingError. */
export function checkCluster(settings: Settings, reach: Reach): void {
  const { join: others, bootstrapExpect } = settings;
  if (wantsPeers(settings) && !takesPeers(settings, reach)) {
    throw new SettingError('nodes of a cluster must know each other: give each its --tls-dir (sidelog certs init, sidelog certs issue server NAME), or all of them the same --cluster-secret-file (head -c 32 /dev/urandom | base64 > FILE)');
  }
  const { certified, knowsNodes } = reach;
  if (wantsPeers(settings) && knowsNodes && certified !== settings.nodeName) {
    throw new SettingError(`the certificate is one of ${certified === '' ? 'no node' : `the node ${certified}`}, so the others will not take this one for ${settings.nodeName}: ${certified === '' ? `make one with: sidelog certs issue server ${settings.nodeName}` : 'leave out --node-name'}`);
  }
  if (bootstrapExpect !== null && bootstrapExpect % 2 === 0) throw new SettingError(`--bootstrap-expect ${bootstrapExpect}: a cluster begins with 1, 3 or 5 nodes`);
  if ((bootstrapExpect ?? 1) > 1 && others.length === 0) throw new SettingError(`--bootstrap-expect ${bootstrapExpect} needs --join with the addresses of these nodes`);
}

function takesPeers({ clusterSecretFile, insecurePeers }: Settings, { knowsNodes }: Reach): boolean {
  return knowsNodes || clusterSecretFile !== null || insecurePeers;
}

function wantsPeers({ join: others, bootstrapExpect }: Settings): boolean {
  return others.length > 0 || (bootstrapExpect ?? 1) > 1;
}

function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}

/** Refuses a reserve larger than the file system: no record would ever be accepted. Throws SettingError. */
export function checkReserve({ reserve, dataDir }: Settings): void {
  if (reserve === null) return;
  const stats = statfsSync(dataDir);
  const totalBytes = stats.blocks * blockSizeOf(stats);
  // 0 = the file system does not tell.
  if (totalBytes === 0 || reserve < totalBytes) return;
  const size = `the file system of ${dataDir} has ${formatSize(totalBytes)} in all`;
  throw new SettingError(`--reserve ${exactSize(reserve)}: ${size}`);
}

/** libuv's default without UV_THREADPOOL_SIZE, and its maximum. */
const POOL_DEFAULT = 4;
const POOL_MAX = 1024;

/** The number of threads that libuv makes for a value of UV_THREADPOOL_SIZE, which it parses with atoi. */
export function threadPoolSize(variable: string | undefined): number {
  if (variable === undefined) return POOL_DEFAULT;
  const threads = Number.parseInt(variable, 10) || 1;
  return threads < 0 ? POOL_MAX : Math.min(threads, POOL_MAX);
}

/** The process's limit of open files; null if the system does not tell. */
export function descriptorLimit(): number | null {
  const limits = tryOr(() => readFileSync('/proc/self/limits', 'utf8'), '');
  const match = /^Max open files\s+(\d+)/m.exec(limits);
  return match === null ? null : Number(match[1]);
}

/** Descriptors that the process has open; null if the system does not tell. */
export function openDescriptors(): number | null {
  return tryOr(() => readdirSync('/proc/self/fd').length, null);
}

/** Turns an error of listening into one for the operator. */
export function listenError(settings: Settings, error: NodeJS.ErrnoException): Error {
  if (error instanceof UnixSocketError) {
    return new StartError(`--unix-socket ${settings.unixSocket}: ${error.message}`, { cause: error });
  }
  const where = `--listen ${formatAddress(settings.listen)}`;
  if (error.code === 'EADDRINUSE') return new StartError(`${where}: something else listens there; stop it or take another port`, { cause: error });
  if (error.code === 'EACCES') return new StartError(`${where}: not permitted; ports below 1024 need rights`, { cause: error });
  if (error.syscall === 'bind' || error.syscall === 'listen' || error.syscall === 'getaddrinfo') {
    return new StartError(`${where}: ${error.message}`, { cause: error });
  }
  return error;
}
