// Decides whether a client on the server's own host has the identity `local` without a credential. Reverse proxies,
// tunnels and port forwarding also arrive on loopback, so the address alone proves little.
import type { Transport } from '../tls/transport.ts';

export const LOCAL_NAME = 'local';

export interface LocalIdentityRules {
  /** `--no-local-identity` */
  readonly isDisabled: boolean;
  readonly hasTokens: boolean;
  readonly hasClientCa: boolean;
  /** Whether the policy grants `local` a permission, directly or through a role. */
  readonly isInPolicy: boolean;
}

export function hasLocalIdentity(
  rules: LocalIdentityRules,
  transport: Transport,
  isProxied: boolean,
): boolean {
  if (!transport.local || rules.isDisabled) return false;
  // A server without credentials has no other way to admit the clients of its proxy.
  if (!rules.hasTokens && !rules.hasClientCa) return true;
  if (isProxied) return false;
  return !rules.hasTokens || transport.unix === true || rules.isInPolicy;
}

/** Explains to a client without an identity what it must send. `proxyHeader` shows that it was proxied. */
export function missingCredentialMessage(hasTokens: boolean, proxyHeader: string | null): string {
  const certificate = 'a certificate of its authority';
  const wanted = hasTokens ? `a token, or ${certificate}` : certificate;
  const cause = proxyHeader === null ? '' : `, and a proxied request (it has ${proxyHeader}) is never local`;
  const remedy = hasTokens
    ? 'create a token with "sidelog token create NAME", and set SIDELOG_TOKEN or send it as a bearer token'
    : 'create one with "sidelog certs issue client NAME", and connect with it';
  return `this server takes only clients with ${wanted}${cause}: ${remedy}`;
}
