// Builds the environment of the application of `sidelog run`. The server and the clients read the same TLS
// variables, so an application that inherited the server's would authenticate as the server or as `root`.
import { resolve } from 'node:path';
import { type AppTokenSettings, issueAppToken } from '../../access/app-token.ts';
import { findTlsFiles } from '../../tls/folder.ts';
import type { Settings } from '../../start/config.ts';
import { isLoopback, parseAddress } from '../../text/units.ts';

type ServerTls = Pick<Settings, 'tlsDir' | 'tlsCert' | 'tlsKey'>;

const IDENTITY_VARIABLES = ['SIDELOG_TOKEN', 'SIDELOG_TLS_DIR', 'SIDELOG_TLS_CERT'];

/** `address` is where the application reaches the server. */
export function appEnvironment(
  inherited: NodeJS.ProcessEnv,
  { tlsDir, tlsCert, tlsKey }: ServerTls,
  address: string,
): NodeJS.ProcessEnv {
  const env: NodeJS.ProcessEnv = { ...inherited, SIDELOG_TO: address };
  const serverPaths = { SIDELOG_TLS_DIR: tlsDir, SIDELOG_TLS_CERT: tlsCert, SIDELOG_TLS_KEY: tlsKey };
  for (const [name, path] of Object.entries(serverPaths)) {
    const value = env[name];
    if (value && path !== null && resolve(value) === resolve(path)) delete env[name];
  }
  // An application that uses TLS still needs the folder's CA to verify the server.
  if (env.SIDELOG_TLS_DIR !== inherited.SIDELOG_TLS_DIR && usesTls(env, address)) {
    env.SIDELOG_TLS_CA ||= findTlsFiles(resolve(tlsDir!), 'client').ca ?? undefined;
  }
  return env;
}

/** Returns `env` with a token for the identity `local`, if the server requires one and the application has none. */
export function withAppToken(
  env: NodeJS.ProcessEnv,
  settings: AppTokenSettings,
  command: readonly string[],
): NodeJS.ProcessEnv {
  // Over HTTP, a token would take precedence over the application's own certificate.
  const token =
    hasCredential(env, command) || !isLoopback(parseAddress(env.SIDELOG_TO!).host)
      ? null
      : issueAppToken(settings);
  return token === null ? env : { ...env, SIDELOG_TOKEN: token };
}

/**
 * Returns the server's variables that `env` omits, if the application therefore has no identity. `command` may give
 * it one, as in `env SIDELOG_TOKEN=… ./app`.
 */
export function variablesCostingIdentity(
  inherited: NodeJS.ProcessEnv,
  env: NodeJS.ProcessEnv,
  { noLocalIdentity }: Pick<Settings, 'noLocalIdentity'>,
  command: readonly string[],
): string[] {
  const isLocal = !noLocalIdentity && isLoopback(parseAddress(env.SIDELOG_TO!).host);
  if (isLocal || hasCredential(env, command)) return [];
  return Object.keys(inherited).filter((name) => !(name in env));
}

function hasCredential(env: NodeJS.ProcessEnv, command: readonly string[]): boolean {
  return IDENTITY_VARIABLES.some((name) => env[name] || command.some((word) => word.includes(`${name}=`)));
}

function usesTls(env: NodeJS.ProcessEnv, address: string): boolean {
  const isRequested = env.SIDELOG_TLS === 'true' || env.SIDELOG_TLS === '1';
  const hasSettings = Boolean(env.SIDELOG_TLS_CERT || env.SIDELOG_TLS_SERVERNAME);
  return isRequested || hasSettings || !isLoopback(parseAddress(address).host);
}
