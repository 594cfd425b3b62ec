// Authenticates and authorizes clients by certificate, token, address, policy and settings. The files can
// change at any time, and a change also applies to open connections. Invariant: a client with an invalid
// certificate or token is refused. It never falls back to another identity, not even the local user.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { proxyHeaderOf } from '../http/access.ts';
import type { PageRefusal } from '../http/handler.ts';
import { isAppToken } from './app-token.ts';
import { hasLocalIdentity, LOCAL_NAME, missingCredentialMessage } from './local-identity.ts';
import type { Audit } from './audit.ts';
import { readSettingFile } from './setting-file.ts';
import type { TlsFiles } from './certificate.ts';
import { SettingError } from '../start/config.ts';
import type { Settings } from '../start/config.ts';
import { FILE_SIZE_MAX } from '../files/input-file.ts';
import { decodeText } from '../text/lines.ts';
import { printable } from '../text/printable.ts';
import { withoutLink } from '../text/without-link.ts';
import type { Logger } from '../text/logger.ts';
import { FilePolicy, OPEN_POLICY } from '../serve/permissions/policy.ts';
import type { Policy } from '../serve/permissions/policy.ts';
import { parseRules } from '../serve/permissions/rules.ts';
import type { Rules } from '../serve/permissions/rules.ts';
import { peerOf } from '../tls/connection.ts';
import type { Connection } from '../tls/connection.ts';
import type { Transport } from '../tls/transport.ts';
import { shownBy } from '../tls/shown.ts';
import type { Shown } from '../tls/shown.ts';
import { Revocations } from './revocations.ts';
import { hashesIn, parseTokens, revokedTokensIn, Tokens } from './tokens.ts';
import type { Token } from './tokens.ts';
import { isLoopback } from '../text/units.ts';
import { ErrorCode, withErrorLabel } from '../wire/errors.ts';
import type { Admission, Identity, SessionConfig } from '../wire/session/ports.ts';
import { Watched } from '../start/watched.ts';
import type { Source } from '../start/watched.ts';

/** Why a session must end. */
export interface Withdrawal {
  readonly code: ErrorCode;
  readonly message: string;
}

/** The client's identity and the authentication settings with which a session starts. */
export type Entry = Admission & Pick<SessionConfig, 'authRequired' | 'authMechs' | 'authenticate'>;

const ANONYMOUS: Identity = { name: 'anonymous', mechanism: 'anonymous', admin: false };
const TOKEN = 'token';
const UNKNOWN_TOKEN = 'this token is not known, or no longer valid';
const EXPIRY_LOOK_MS = 1000;
/** The maximum number of characters of a request path that are written to the audit log. */
const NOTED_PATH_MAX = 100;
/** The log name used to check node-wide permissions. Only a policy rule for all logs matches it. */
const EVERY_LOG = '*';

/** The token file and the policy file, which are reloaded when they change. Null if not configured. */
export interface AccessFiles {
  readonly tokens: Watched<Tokens> | null;
  readonly rules: Watched<Rules> | null;
  /** Includes those of the token file. */
  readonly revocations: Revocations;
}

/** Loads the token file and the policy file at startup. Rejects with SettingError. */
export async function openAccessFiles({ tokens, policy }: Settings, logger: Logger, revocations = new Revocations()): Promise<AccessFiles> {
  return {
    tokens: tokens === null ? null : await Watched.open(tokenSource(tokens, revocations), logger),
    rules: policy === null ? null : await Watched.open(sourceOf('policy', policy, (text) => rulesOf(text, logger)), logger),
    revocations,
  };
}

/** An invalid file adds no tokens, but still removes those that it revokes or no longer lists. */
function tokenSource(file: string, revocations: Revocations): Source<Tokens> {
  let invalid: { readonly content: Buffer; isApplied: boolean } | null = null;
  const source = sourceOf('tokens', file, (text) => {
    revocations.add(revokedTokensIn(text));
    const tokens = new Tokens(parseTokens(text));
    invalid = null;
    return tokens;
  });
  return {
    ...source,
    async salvage(present) {
      const content = (await source.read())[0]!;
      // A file that is still being written lacks tokens that nobody has removed, so it must be read twice.
      if (invalid === null || !invalid.content.equals(content)) {
        invalid = { content, isApplied: false };
        return null;
      }
      if (invalid.isApplied) return null;
      invalid.isApplied = true;
      // The hashes are ASCII, so a token that was removed stops working even if the file has the wrong encoding.
      const text = content.toString('latin1').replace(/[\0\x80-\xff]/g, '');
      return present.limitedTo(hashesIn(text));
    },
  };
}

function rulesOf(text: string, logger: Logger): Rules {
  const rules = parseRules(text);
  if (rules.warning === '') return rules;
  logger.log('warn', 'policy has a doubtful line', {
    reason: rules.warning,
    effect: 'clients that the line was meant for may be refused',
    remedy: 'none if that is the name of a client; else correct the file, which is reloaded without a restart',
  });
  return rules;
}

function sourceOf<T extends { readonly size: number }>(
  what: 'tokens' | 'policy', file: string, parse: (text: string) => T,
): Source<T> {
  const flag = `--${what}`;
  return {
    what, file,
    read: async () => [await readSettingFile(flag, file, FILE_SIZE_MAX[what])],
    parse([content]) {
      return withErrorLabel(SettingError, `${flag} ${file}`, () => parse(decodeText(content!)));
    },
    describe: ({ size }) => ({ lines: size }),
  };
}

/** A connected client whose access can be revoked: a session, or an HTTP read that waits for records. */
type Admitted = Pick<Connection, 'identity' | 'shown'>;
/** The parts of an HTTP request that identify its client. */
type Credentials = Pick<IncomingMessage, 'socket' | 'headers'>;
type ReasonFor = (client: Admitted) => Withdrawal | null;

export class Access {
  readonly policy: Policy;
  readonly audit: Audit;
  /** Closes each client session for which `reasonFor` returns a reason. */
  endSessions: (reasonFor: ReasonFor) => void = () => undefined;
  /** Counts a request that was denied here, before it reached the service that counts all other errors. */
  countRefusal: (code: ErrorCode) => void = () => undefined;
  readonly #settings: Settings;
  readonly #files: AccessFiles;
  readonly #tls: Watched<TlsFiles> | null;
  readonly #local: Identity;
  /** The token with which each identity authenticated, kept to detect its expiry or revocation. */
  readonly #tokens = new WeakMap<Identity, Token>();
  readonly #readers = new Set<Admitted & { end(): void }>();
  #lookAtMs = 0;

  constructor(settings: Settings, tls: Watched<TlsFiles> | null, files: AccessFiles, audit: Audit) {
    this.#settings = settings;
    this.#tls = tls;
    this.#files = files;
    this.audit = audit;
    // The identity `local` is an administrator only if no other host can reach the port. A private network
    // without authentication is the exception, because nobody else could administer such a server.
    const isOpenNetwork = settings.privateNetwork.length > 0 && settings.allowAnonymous && files.tokens === null;
    this.#local = { name: LOCAL_NAME, mechanism: 'local', admin: isLoopback(settings.listen.host) || isOpenNetwork };
    const { rules, tokens } = files;
    if (tokens !== null) tokens.onChange = () => this.endWithdrawn();
    if (rules === null) {
      this.policy = OPEN_POLICY;
      return;
    }
    const policy = new FilePolicy(rules.value);
    this.policy = policy;
    rules.onChange = (renewed) => {
      const hasLost = policy.replace(renewed);
      // Disconnect clients that have lost a permission. SHUTTING_DOWN makes them reconnect at once, and their
      // requests are then checked against the new policy.
      const changed = { code: ErrorCode.SHUTTING_DOWN, message: 'the policy has changed' };
      this.#end(({ identity }) => (identity !== null && hasLost(identity.name) ? changed : null));
    };
  }

  /** Identifies the client of a new connection, and decides whether it must authenticate with a token. */
  enter({ shown, peer }: Connection, transport: Transport): Entry {
    const admission = this.#admit(shown, transport, () => peer, null);
    const authenticate = (mech: string, data: Buffer): Identity | null => {
      if (mech !== TOKEN || this.#files.tokens === null) return null;
      const identity = this.#byToken(data.toString('latin1'), transport, peer);
      if (identity === null) this.audit.unknown(peer, UNKNOWN_TOKEN);
      return identity;
    };
    const needsToken = this.#files.tokens !== null && admission.refusal?.code === ErrorCode.AUTH_REQUIRED;
    if (needsToken) return { identity: admission.identity, authRequired: true, authMechs: [TOKEN], authenticate };
    if (admission.refusal !== undefined) this.audit.unknown(peer, admission.refusal.message);
    return { ...admission, authRequired: false, authMechs: [], authenticate };
  }

  /** Identifies the client of an HTTP request. A token takes precedence over the client's address. */
  identify(request: IncomingMessage, transport: Transport): Admission {
    const admission = this.#admitRequest(request, transport);
    const { refusal } = admission;
    if (refusal !== undefined) this.audit.unknown(peerOf(request.socket), refusal.message);
    return admission;
  }

  /** Like `identify`, for a page that needs no identity. An unknown client gets null, and is not audited. */
  identityIfKnown(request: Credentials, transport: Transport): Identity | null {
    const { identity, refusal } = this.#admitRequest(request, transport);
    return refusal === undefined ? identity : null;
  }

  #admitRequest({ socket, headers }: Credentials, transport: Transport): Admission {
    const takesTokens = this.#files.tokens !== null;
    const bearer = takesTokens ? /^Bearer +(\S+)$/i.exec(headers.authorization ?? '')?.[1] : undefined;
    if (bearer === undefined) {
      return this.#admit(shownBy(socket), transport, () => peerOf(socket), proxyHeaderOf(headers));
    }
    const identity = this.#byToken(bearer, transport, peerOf(socket));
    if (identity !== null) return { identity };
    return { identity: ANONYMOUS, refusal: { code: ErrorCode.AUTH_FAILED, message: UNKNOWN_TOKEN } };
  }

  /**
   * Authorizes an HTTP request that views or changes the whole node. Returns the error, or null if the
   * request is allowed. Changes and denials are written to the audit log.
   */
  judgePage(
    request: IncomingMessage, transport: Transport, action: 'describe' | 'admin',
  ): PageRefusal | null {
    const { identity, refusal } = this.identify(request, transport);
    if (refusal !== undefined) return { status: 401, message: refusal.message };
    const isAllowed = this.policy.allows(identity, action, EVERY_LOG);
    const op = `${request.method} ${printable(withoutLink(request.url!.split('?')[0]!).slice(0, NOTED_PATH_MAX))}`;
    if (!isAllowed || request.method === 'POST') this.audit.note(identity, op, '', isAllowed);
    if (isAllowed) return null;
    this.countRefusal(ErrorCode.FORBIDDEN);
    const needed = action === 'admin' ? 'admin on *' : 'read, produce, consume or admin on *';
    return { status: 403, message: `"${identity.name}" has no permission for ${op}: it needs ${needed}` };
  }

  mayUsePages(request: IncomingMessage, transport: Transport, action: 'describe' | 'admin'): boolean {
    return this.judgePage(request, transport, action) === null;
  }

  /** Calls `end` once, if the client of a live read loses its token, its certificate or a permission. */
  whenWithdrawn(
    request: IncomingMessage, transport: Transport, response: ServerResponse, end: () => void,
  ): void {
    if (!this.hasFiles && this.#tls === null) return;
    const { identity, refusal } = this.#admitRequest(request, transport);
    if (refusal !== undefined) return end();
    // A destroyed response may have emitted `close` already, so the reader would never be removed.
    if (response.destroyed) return;
    const reader = { identity, shown: shownBy(request.socket), end };
    this.#readers.add(reader);
    response.once('close', () => this.#readers.delete(reader));
  }

  /** Closes the sessions and waiting HTTP reads whose token or certificate is no longer valid. */
  endWithdrawn(): void {
    this.#end(this.withdrawn);
  }

  #end(reasonFor: ReasonFor): void {
    this.endSessions(reasonFor);
    for (const reader of this.#readers) {
      if (reasonFor(reader) === null) continue;
      this.#readers.delete(reader);
      reader.end();
    }
  }

  /** Returns an error if the token or certificate of an open session is no longer valid, or else null. */
  readonly withdrawn: ReasonFor = (connection) => {
    const { identity } = connection;
    if (identity === null) return null;
    const token = this.#tokens.get(identity);
    if (token !== undefined) {
      if (this.#files.tokens!.value.holds(token, Date.now()) && !this.revocations.hasToken(token.hash)) return null;
      return { code: ErrorCode.AUTH_REQUIRED, message: 'the token has expired or was revoked' };
    }
    if (identity.mechanism !== 'certificate') return null;
    const isRevoked = this.#tls!.value.trust.hasRevoked(connection.shown);
    return isRevoked ? { code: ErrorCode.AUTH_REQUIRED, message: 'the certificate was revoked' } : null;
  };

  get revocations(): Revocations {
    return this.#files.revocations;
  }

  get hasFiles(): boolean {
    return this.#files.tokens !== null || this.#files.rules !== null;
  }

  /** Reads the files again; resolves when the result is logged. */
  async reload(): Promise<void> {
    await Promise.all([this.#files.tokens?.reload(), this.#files.rules?.reload()]);
  }

  tick(nowMs: number): void {
    const { tokens, rules } = this.#files;
    tokens?.tick(nowMs);
    rules?.tick(nowMs);
    this.audit.tick(nowMs);
    if (tokens === null || nowMs < this.#lookAtMs) return;
    this.#lookAtMs = nowMs + EXPIRY_LOOK_MS;
    this.endWithdrawn();
  }

  #admit(shown: Shown | null, transport: Transport, peer: () => string, proxyHeader: string | null): Admission {
    const trust = this.#tls?.value.trust;
    if (shown !== null && trust !== undefined && trust.clients.length > 0) {
      const verdict = trust.judgeClient(shown);
      const from = peer();
      if ('name' in verdict) return { identity: { name: verdict.name, mechanism: 'certificate', admin: true, from } };
      return withoutCertificate(ErrorCode.AUTH_FAILED, verdict.fault);
    }
    const { tokens, rules } = this.#files;
    const localRules = {
      isDisabled: this.#settings.noLocalIdentity,
      hasTokens: tokens !== null,
      hasClientCa: trust !== undefined && trust.clients.length > 0,
      isInPolicy: rules !== null && rules.value.of(LOCAL_NAME).length > 0,
    };
    if (hasLocalIdentity(localRules, transport, proxyHeader !== null)) return { identity: this.#local };
    if (this.#settings.allowAnonymous) return { identity: { ...ANONYMOUS, from: peer() } };
    const message = missingCredentialMessage(tokens !== null, transport.local ? proxyHeader : null);
    return withoutCertificate(ErrorCode.AUTH_REQUIRED, message);
  }

  #byToken(secret: string, transport: Transport, from: string): Identity | null {
    const token = this.#files.tokens!.value.find(secret, Date.now());
    if (token === null) {
      const isApp = transport.local && !this.#settings.noLocalIdentity && isAppToken(secret);
      return isApp ? { ...this.#local, mechanism: 'token' } : null;
    }
    if (this.revocations.hasToken(token.hash)) return null;
    const identity: Identity = { name: token.name, mechanism: 'token', admin: true, from };
    this.#tokens.set(identity, token);
    return identity;
  }
}

function withoutCertificate(code: ErrorCode, message: string): Admission {
  return { identity: ANONYMOUS, refusal: { code, message, reason: 'certificate' } };
}
