// Why a server cannot be reached, as one line with what to do about it. The messages of sockets and OpenSSL
// are for experts; the usual reason is TLS on one side only, or another program at that port.
import { ErrorCode, SidelogError } from '../client/client.ts';
import { isMissingToken } from '../client/connection/missing-token.ts';
import { printable } from '../text/printable.ts';
import { CliError, Exit } from './command.ts';

/** Errors of a socket when no server is there: waiting would not help a user at a terminal. */
const NOBODY_THERE: ReadonlySet<string> = new Set(['ECONNREFUSED', 'ENOENT', 'ENOTFOUND', 'EACCES', 'ENOTSOCK', 'EHOSTUNREACH', 'ENETUNREACH']);

const NO_TLS =
  'speaks no TLS: leave out https:// and any --tls option, or start it with --tls-cert and --tls-key';
const MAY_WANT_TLS = 'if it wants TLS, give --tls or --tls-ca FILE';

/** Whether the next attempt will probably fail too. `error` ended an attempt to connect. */
export function isHopeless(error: unknown): boolean {
  const code = codeOf(error);
  // Closed without an answer: a sidelog server that is busy or stops would say so.
  return NOBODY_THERE.has(code) || code === 'ECONNRESET' || (error instanceof SidelogError && error.code === ErrorCode.CONNECTION_LOST);
}

export class UnreachableError extends CliError {
  /** The address, and why it cannot be reached. */
  readonly where: string;

  constructor(where: string, options?: ErrorOptions) {
    super(`cannot reach a sidelog server at ${where}`, Exit.unreachable, options);
    this.where = where;
  }
}

/** `error` is the client's or a socket's. */
export function unreachable(address: string, isTls: boolean, error: unknown): UnreachableError {
  // The reason may quote the names in the server's certificate.
  const why = printable(reason(error as Error, isTls));
  return new UnreachableError(`${address}: ${why}`, { cause: error });
}

/** Those errors of several addresses as one line. */
export function noneReachable(errors: readonly UnreachableError[]): CliError {
  return new UnreachableError(errors.map(({ where }) => where).join('; nor at '), { cause: errors[0] });
}

function reason(error: Error, isTls: boolean): string {
  if (isMissingToken(error)) return 'the server requires a token: set SIDELOG_TOKEN, or pass --token';
  const code = codeOf(error);
  // OpenSSL's message stands between addresses and file names.
  const said = (/:SSL routines:[^:]*:([^:]+):/.exec(error.message)?.[1] ?? (error.message || code)).replace(/[\s:]+$/, '');
  if (isTls && /wrong version number|packet length too long/.test(said)) return `it ${NO_TLS}`;
  if (isTls && code === 'ECONNRESET') return `it ended the connection where TLS begins, and probably ${NO_TLS}`;
  if (/no application protocol/.test(said)) return 'it speaks TLS, but is no sidelog server';
  if (code.startsWith('HPE_')) return 'it is no sidelog server';
  const advice = adviceFor(error, code, isTls);
  return advice === '' ? said : `${said}; ${advice}`;
}

function adviceFor(error: Error, code: string, isTls: boolean): string {
  if (/^(SELF_SIGNED|DEPTH_ZERO|UNABLE_TO_)/.test(code)) return 'give the authority that signed its certificate with --tls-ca FILE';
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') return 'give the name that its certificate covers with --tls-servername NAME';
  if (error instanceof SidelogError && error.code === ErrorCode.TLS_REQUIRED) return 'give --tls or --tls-ca FILE';
  const wasClosed = code === 'ECONNRESET' || wasClosedInSilence(error);
  return wasClosed && !isTls ? MAY_WANT_TLS : '';
}

/** The connection ended, and the socket had no error. */
function wasClosedInSilence(error: unknown): boolean {
  if (!(error instanceof SidelogError)) return false;
  return error.cause === undefined ? error.code === ErrorCode.CONNECTION_LOST : wasClosedInSilence(error.cause);
}

/** The errno name or OpenSSL code of the socket's error, the first cause of `error`. */
function codeOf(error: unknown): string {
  let found = error;
  while (found instanceof SidelogError) found = found.cause;
  const { code } = (found ?? {}) as { code?: unknown };
  return typeof code === 'string' ? code : '';
}
