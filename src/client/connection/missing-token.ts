// The error of a client that has no token for a server that requires one.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';

export function missingTokenError(): ProtocolError {
  const message =
    'the server requires a token: pass the token option, or set SIDELOG_TOKEN and pass no address';
  return new ProtocolError(ErrorCode.AUTH_REQUIRED, { message, field: 'token' });
}

/** The command line and forwards use this to name their own token setting instead. */
export function isMissingToken(error: unknown): boolean {
  return (
    error instanceof ProtocolError &&
    error.status === ErrorCode.AUTH_REQUIRED &&
    error.detail.field === 'token'
  );
}
