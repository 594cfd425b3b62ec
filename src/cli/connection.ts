// How every client command finds and reaches its server: the same flags, environment names and one-line
// errors everywhere. Also the parsing of options, with errors that name the option.
import { addressOf, FROM_VARIABLE_REMOVED, isLocal, parseServers } from '../client/connection/address.ts';
import { Client, ErrorCode, SidelogError } from '../client/client.ts';
import type { ConnectionState, ConnectOptions } from '../client/client.ts';
import { FILE_SIZE_MAX, readInputFileSync } from '../files/input-file.ts';
import { decodePem } from '../text/lines.ts';
import { findTlsFiles } from '../tls/folder.ts';
import type { TlsFolder } from '../tls/folder.ts';
import type { Status } from '../monitor/status.ts';
import { briefMessage } from '../wire/errors.ts';
import { CliError, Exit } from './command.ts';
import type { OptionSpecs, OptionValues } from './command.ts';
import { fetchPage, hasStatus } from './page.ts';
import { writeStderr } from './output/stdout.ts';
import { isHopeless, noneReachable, unreachable } from './unreachable.ts';

const DEFAULT_ADDRESS = '127.0.0.1:8400';

/** Options of every command that talks to a server. */
export const CONNECTION_OPTIONS: OptionSpecs = {
  to: {
    heading: 'which server', type: 'string', hint: 'ADDR',
    help: 'the server: HOST, HOST:PORT, unix:PATH, or a URL (https:// uses TLS); ' +
      `several nodes as A,B,C (default ${DEFAULT_ADDRESS})`,
  },
  tls: { type: 'boolean', help: "use TLS and trust the system's CAs" },
  'tls-dir': { type: 'string', hint: 'DIR', help: 'use TLS with the files in this folder, as created by `sidelog certs`' },
  'tls-ca': { type: 'string', hint: 'FILE', help: 'use TLS and trust the CAs in this file (PEM)' },
  'tls-cert': { type: 'string', hint: 'FILE', help: 'use TLS with this client certificate (PEM)' },
  'tls-key': { type: 'string', hint: 'FILE', help: 'its private key (PEM)' },
  'tls-servername': { type: 'string', hint: 'NAME', help: 'use TLS; name the certificate must cover, if not the host' },
  token: { type: 'string', hint: 'TOKEN', help: 'bearer token; prefer SIDELOG_TOKEN' },
};

/** A flag, else its SIDELOG_* variable. */
export function setting(values: OptionValues, name: string): string | undefined {
  const flag = values[name];
  if (typeof flag === 'string') return flag;
  const variable = process.env[`SIDELOG_${name.replaceAll('-', '_').toUpperCase()}`];
  return variable === '' ? undefined : variable;
}

/** How to connect; the addresses are always set, at least one. */
export type ServerOptions = ConnectOptions & { address: readonly string[] };

/** Where and how to connect. Throws CliError (usage) that names what is wrong. */
export function connectOptions(values: OptionValues): ServerOptions {
  if (process.env['SIDELOG_FROM']) throw new CliError(FROM_VARIABLE_REMOVED, Exit.usage);
  const named = setting(values, 'to');
  const { targets, isTls } = parsed('--to', named ?? DEFAULT_ADDRESS, parseServers);
  const address = targets.map(addressOf);
  const remote = targets.find((target) => !isLocal(target));
  const options: ServerOptions = { address, name: 'sidelog-cli', token: setting(values, 'token') };
  const cert = setting(values, 'tls-cert');
  const key = setting(values, 'tls-key');
  if ((values['tls-cert'] === undefined) !== (values['tls-key'] === undefined) && (cert === undefined || key === undefined)) {
    throw new CliError('--tls-cert and --tls-key go together: give both', Exit.usage);
  }
  if (isTls || wantsTls(values)) {
    const folder = tlsFolder(values);
    const ca = setting(values, 'tls-ca');
    // A certificate in the environment without its key is meant for another program.
    const given = cert !== undefined && key !== undefined ? { cert, key } : null;
    const own = given ?? (folder?.cert != null && folder.key !== null ? { cert: folder.cert, key: folder.key } : null);
    options.tls = {
      ca: ca !== undefined ? readPem(ca, '--tls-ca') : folder?.ca != null ? readPem(folder.ca, '--tls-dir') : undefined,
      cert: own === null ? undefined : readPem(own.cert, '--tls-cert'),
      key: own === null ? undefined : readPem(own.key, '--tls-key'),
      servername: setting(values, 'tls-servername'),
    };
  } else if (options.token !== undefined && remote !== undefined) {
    throw new CliError(`--token: would go to ${addressOf(remote)} unencrypted; add --tls or --tls-ca FILE`, Exit.usage);
  }
  return options;
}

/** The files of --tls-dir; null without it. */
function tlsFolder(values: OptionValues): TlsFolder | null {
  const dir = setting(values, 'tls-dir');
  if (dir === undefined) return null;
  const files = findTlsFiles(dir, 'client');
  if (files.ca !== null || files.cert !== null) return files;
  throw new CliError(`--tls-dir ${dir}: has no ca.pem or client.pem; see: sidelog certs --help`, Exit.usage);
}

/** Flags that only make sense with TLS ask for it; of the variables only SIDELOG_TLS, SIDELOG_TLS_CA and SIDELOG_TLS_DIR do. */
function wantsTls(values: OptionValues): boolean {
  const flags = ['tls', 'tls-dir', 'tls-ca', 'tls-cert', 'tls-key', 'tls-servername'];
  if (flags.some((name) => values[name] !== undefined)) return true;
  if (setting(values, 'tls-ca') !== undefined || setting(values, 'tls-dir') !== undefined) return true;
  const variable = process.env['SIDELOG_TLS'] ?? '';
  if (['', '0', 'false'].includes(variable)) return false;
  if (['1', 'true'].includes(variable)) return true;
  throw new CliError(`SIDELOG_TLS: "${variable}" is not accepted; expected true or false`, Exit.usage);
}

function readPem(path: string, flag: string): Buffer {
  try {
    return Buffer.from(decodePem(readInputFileSync(path, FILE_SIZE_MAX.pem)));
  } catch (error) {
    throw new CliError(`${flag} ${path}: cannot be read: ${(error as Error).message}`, Exit.usage);
  }
}

const abandoned = new WeakSet<Client>();

/** Its server answers nothing, so `withClient` does not wait for an orderly end after a failure. */
export function abandon(client: Client): void {
  abandoned.add(client);
}

/** Runs `use` with a connected client and closes it; every failure of the client becomes a CliError. */
export async function withClient<T>(
  values: OptionValues, use: (client: Client) => Promise<T>, more: Pick<ConnectOptions, 'connectTimeoutMs'> = {},
): Promise<T> {
  const client = await connected({ ...connectOptions(values), ...more });
  try {
    const result = await use(client);
    await client.close();
    return result;
  } catch (error) {
    // The first error matters, not what closing fails with after it.
    const closed = client.close().catch(() => undefined);
    if (!abandoned.has(client)) await closed;
    throw explain(error);
  }
}

/** Fails at once when nobody listens at any address: a user at a terminal does not want to wait for retries. */
async function connected(options: ServerOptions): Promise<Client> {
  let giveUp: (error: Error) => void = () => undefined;
  const hopeless = new Promise<never>((_resolve, reject) => (giveUp = reject));
  const isTls = options.tls !== undefined;
  const failures = new Map<string, Error>();
  let hasToldOfWait = false;
  let hasToldOfRefusal = false;
  const onState = (state: ConnectionState): void => {
    if (state.event === 'ready') giveUp = () => undefined;
    if (state.event === 'unserved' && !hasToldOfWait && (state.error as SidelogError).code === ErrorCode.NO_LEADER) {
      hasToldOfWait = true;
      writeStderr(`sidelog: ${whyUnserved(state.address, state.error as SidelogError)}\n`);
    }
    if (state.event !== 'failed') return;
    failures.set(state.address, state.error);
    if (failures.size < options.address.length) return;
    if ([...failures.values()].every(isHopeless)) giveUp(state.error);
    if ((state.error as SidelogError).code === ErrorCode.OVERLOADED && !hasToldOfRefusal) {
      hasToldOfRefusal = true;
      tellWhyRefused(options).catch((error: Error) => giveUp(error));
    }
  };
  let client: Client;
  try {
    client = new Client({ ...options, onState });
  } catch (error) {
    throw new CliError((error as Error).message, Exit.usage, { cause: error });
  }
  try {
    await Promise.race([client.opened(), hopeless]);
    return client;
  } catch (error) {
    await client.close();
    if (error instanceof CliError) throw error;
    if (failures.size < 2) throw unreachable(options.address.join(), isTls, error);
    throw noneReachable([...failures].map(([address, failure]) => unreachable(address, isTls, failure)));
  }
}

/** The server's own words where waiting will not do: it is out of service, or the log's nodes are gone. */
function whyUnserved(address: string, error: SidelogError): string {
  const { message } = error;
  const { reason } = error.detail;
  if (reason === 'out-of-service') return `${address}: ${message}`;
  if (reason === 'replicas-lost') return `waiting for a leader: ${message}`;
  return 'waiting for a leader; see: sidelog cluster status';
}

/**
 * A node that waits for its cluster, or is out of service, refuses clients without words. Its status has them.
 * Rejects with CliError when all are out of service, which no waiting mends.
 */
async function tellWhyRefused(options: ServerOptions): Promise<void> {
  const refusals = await Promise.all(options.address.map((address) => refusalAt(options, address)));
  const reasons = refusals.flatMap(({ reason }) => reason || []).join('; ');
  if (refusals.every(({ isFinal }) => isFinal)) throw new CliError(reasons, Exit.unreachable);
  if (reasons !== '') writeStderr(`sidelog: waiting: ${reasons}\n`);
}

function refusalAt(options: ServerOptions, address: string): Promise<{ reason: string; isFinal: boolean }> {
  return fetchPage<Status>({ ...options, address: [address] }, '/status', 'stopped').then(
    ({ notReady, outOfService }) => ({ reason: notReady ? `${address}: ${notReady}` : '', isFinal: outOfService }),
    (error: Error) => ({ reason: hasStatus(error, 503) ? error.message : '', isFinal: false }),
  );
}

/** An error of the server or the client as one line; any other error is returned as it is. */
export function explain(error: unknown): unknown {
  if (!(error instanceof SidelogError)) return error;
  const unknown = error.outcomeUnknown ? ' (it may have taken effect anyway)' : '';
  const message = briefMessage(error);
  const line = `${error.name}: ${message}${details(error, message)}${unknown}`;
  return new CliError(line, Exit.failed, { cause: error });
}

function describeRange(code: string, range: { logStart: number; committedEnd: number }): string {
  const { logStart, committedEnd } = range;
  const offsets = `offsets ${logStart} to ${committedEnd - 1}`;
  if (code === ErrorCode.DATA_LOSS) return `${offsets}; continue with --from ${committedEnd}`;
  if (logStart < committedEnd) return `the log has the ${offsets}`;
  return `the log is empty; its next offset is ${logStart}`;
}

/** The details that the server sent with its message. */
function details({ code, detail }: SidelogError, message: string): string {
  const { range, nextOffset, fence, field, limit } = detail;
  const offsetIs = code === ErrorCode.POSITION_MISMATCH ? 'it is at' : 'the next offset is';
  const parts = [
    ...(code === ErrorCode.LOG_NOT_FOUND ? ['see: sidelog log create'] : []),
    ...(detail.reason === 'keyless' ? ['add --key KEY, or --key-field NAME for NDJSON and CSV'] : []),
    ...(range === undefined ? [] : [describeRange(code, range)]),
    ...(nextOffset === undefined ? [] : [`${offsetIs} ${nextOffset}`]),
    ...(fence === undefined ? [] : [`the fence is ${fence}`]),
    ...(field === undefined || message.includes(field) ? [] : [`field ${field}`]),
    ...(limit === undefined || message.includes(String(limit)) ? [] : [`limit ${limit}`]),
  ];
  return parts.length === 0 ? '' : `; ${parts.join(', ')}`;
}

/** A whole number from an option; undefined when it was not given. Throws CliError. */
export function numberOption(values: OptionValues, name: string, least = 0, most = Number.MAX_SAFE_INTEGER): number | undefined {
  const text = values[name];
  if (text === undefined) return undefined;
  const value = typeof text === 'string' && /^(\d+|[1-9]\d{0,2}(,\d{3})+)$/.test(text) ? Number(text.replaceAll(',', '')) : Number.NaN;
  if (!Number.isSafeInteger(value) || value < least || value > most) {
    const range = most === Number.MAX_SAFE_INTEGER ? `from ${least}` : `from ${least} to ${most}`;
    throw new CliError(`--${name}: "${String(text)}" is not accepted; expected a whole number ${range}`, Exit.usage);
  }
  return value;
}

/** Parses an option with a function that throws an error saying what is accepted. Throws CliError. */
export function parsedOption<T>(values: OptionValues, name: string, parse: (text: string) => T): T | undefined {
  const text = values[name];
  return typeof text === 'string' ? parsed(`--${name}`, text, parse) : undefined;
}

/** One of a closed set of words, also in its displayed form: `Not reached` for `not-reached`. Throws CliError. */
export function choiceOption<T extends string>(values: OptionValues, name: string, choices: readonly T[], fallback: T): T {
  const text = values[name] ?? fallback;
  const choice = choices.find((candidate) => candidate === String(text).toLowerCase().replaceAll(' ', '-'));
  if (choice !== undefined) return choice;
  throw new CliError(`--${name}: "${String(text)}" is not accepted; expected ${choices.join(', ').replace(/, ([^,]*)$/, ' or $1')}`, Exit.usage);
}

function parsed<T>(source: string, text: string, parse: (text: string) => T): T {
  try {
    return parse(text);
  } catch (error) {
    if (error instanceof CliError) throw error;
    const { message } = error as Error;
    throw new CliError(error instanceof TypeError ? `${source}: ${message}` : `${source}: "${text}" is not accepted; expected ${message}`, Exit.usage);
  }
}
