// `sidelog ready`: a container health check. It requests /readyz, which needs no certificate, token or
// permission, and it locates the server from the server's own settings.
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { parseAddress } from '../client/connection/address.ts';
import { askSocket } from '../segment/lock/lock-holds.ts';
import type { Settings } from '../start/config.ts';
import { loadSettings, SettingError } from '../start/config.ts';
import { formatAddress } from '../text/units.ts';
import type { Command } from './command.ts';
import { CliError, Exit } from './command.ts';
import { connectOptions } from './connection.ts';
import { writeStdout } from './output/stdout.ts';
import { unreachable } from './unreachable.ts';

const TIMEOUT_MS = 5000;

export const readyCommand: Command = {
  name: 'ready',
  summary: 'exit 0 when the server on this host is ready; for health checks',
  options: {
    to: { type: 'string', hint: 'ADDR', help: 'the server: HOST, HOST:PORT, a URL or unix:PATH' },
    live: {
      type: 'boolean',
      help: 'check only that the server responds; for checks that replace a container',
    },
    'or-standby': { type: 'boolean', help: "also exit 0 when the server is a bucket's standby" },
  },
  details:
    'Needs no certificate or token. Without --to it asks the server of SIDELOG_DATA_DIR, else at ' +
    'SIDELOG_LISTEN, else at SIDELOG_TO. Exits 1 when the server is not ready or does not answer.',
  async run({ values }) {
    const own = values.to === undefined ? await ownAddress() : null;
    const address = own ?? connectOptions(values).address[0]!;
    const [path, state] = values.live === true ? ['/livez', 'live'] : ['/readyz', 'ready'];
    const { statusCode: status } = await probe(address, path);
    if (status === 503 && values['or-standby'] === true && (await isStandby(address))) {
      void writeStdout(`${address} is a standby\n`);
      return Exit.ok;
    }
    if (status === 503) throw new CliError(`${address} is not ${state}; see: sidelog status`);
    if (status !== 200) throw new CliError(`${address} is not a sidelog server: ${path} answered ${status}`);
    void writeStdout(`${address} is ${state}\n`);
    return Exit.ok;
  },
};

/**
 * Returns the address of the server that this environment configures, or null if the environment does not
 * specify one.
 */
async function ownAddress(): Promise<string | null> {
  const { dataDir, listen } = serverSettings();
  const isSet = (name: string): boolean => (process.env[`SIDELOG_${name}`] ?? '') !== '';
  // The process that holds the data directory lock knows its own address, even one that was set by a flag.
  const lock = join(dataDir, 'lock');
  const asked = isSet('DATA_DIR') || isSet('CONFIG') ? await askLock(lock) : undefined;
  const address = asked ?? (isSet('LISTEN') || isSet('CONFIG') ? formatAddress(listen) : null);
  // A server on `::` also accepts IPv4, and a container may have no ::1.
  return address?.replace(/^(0\.0\.0\.0|\[::\]):/, '127.0.0.1:') ?? null;
}

async function askLock(path: string): Promise<string | undefined> {
  try {
    const found = await askSocket(path, path);
    return typeof found === 'string' ? undefined : found.holder?.address;
  } catch {
    // The directory may belong to another user.
    return undefined;
  }
}

function serverSettings(): Pick<Settings, 'dataDir' | 'listen'> {
  // Load only these variables, because the others may be valid only together with the server's flags.
  const { SIDELOG_CONFIG, SIDELOG_DATA_DIR, SIDELOG_LISTEN } = process.env;
  try {
    const variables = Object.entries({ SIDELOG_CONFIG, SIDELOG_DATA_DIR, SIDELOG_LISTEN });
    return loadSettings({}, Object.fromEntries(variables.filter(([, value]) => value)));
  } catch (error) {
    if (!(error instanceof SettingError)) throw error;
    throw new CliError(`${error.message}; or name the server with --to`);
  }
}

async function isStandby(address: string): Promise<boolean> {
  return (await probe(address, '/livez')).headers['sidelog-standby'] === 'true';
}

/**
 * Returns the response to a probe. Docker accepts only exit codes 0 and 1, so an unreachable server is an
 * ordinary failure.
 */
function probe(address: string, path: string): Promise<IncomingMessage> {
  const target = parseAddress(address);
  const where =
    target.kind === 'tcp' ? { host: target.host, port: target.port } : { socketPath: target.path };
  return new Promise((resolve, reject) => {
    const request = get({ ...where, path, agent: false, timeout: TIMEOUT_MS }, (response) => {
      response.destroy();
      resolve(response);
    });
    request.on('timeout', () => request.destroy(new Error(`no answer within ${TIMEOUT_MS / 1000} s`)));
    request.on('error', (error) => reject(new CliError(unreachable(address, false, error).message)));
  });
}
