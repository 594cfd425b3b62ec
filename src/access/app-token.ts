// The token of the application that started the server: the child of `sidelog run`, or the program that embeds
// the server. It proves the identity `local` where loopback needs a token. The token is never stored. It belongs to
// the process, because a standby or a pool restarts its node while the application keeps running.
import { randomBytes } from 'node:crypto';
import type { Settings } from '../start/config.ts';
import { LOCAL_NAME } from './local-identity.ts';
import { makeToken, Tokens } from './tokens.ts';

export type AppTokenSettings = Pick<Settings, 'tokens' | 'noLocalIdentity'>;

let issued: { readonly secret: string; readonly tokens: Tokens } | null = null;

/** Returns the token, or null if a server with these settings does not accept it. */
export function issueAppToken({ tokens, noLocalIdentity }: AppTokenSettings): string | null {
  if (tokens === null || noLocalIdentity) return null;
  if (issued === null) {
    const { secret, token } = makeToken(LOCAL_NAME, Infinity, randomBytes);
    issued = { secret, tokens: new Tokens([token]) };
  }
  return issued.secret;
}

export function isAppToken(secret: string): boolean {
  return issued !== null && issued.tokens.find(secret, 0) !== null;
}
