// Explains why a connection to another sidelog failed, and names the forward's settings to check.
import { isMissingToken } from '../../../client/connection/missing-token.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import { explain } from '../../../outbound/http-exchange.ts';

const CHECK_CERTIFICATE = "check the forward's tlsDir, or its tlsCert and tlsKey";

export function whyNotConnected(error: Error): string {
  if (error.cause instanceof Error) return whyNotConnected(error.cause);
  if (!(error instanceof ProtocolError)) return explain(error);
  if (isMissingToken(error)) return "the server requires a token; check the forward's tokenFile";
  const advice = adviceFor(error);
  return advice === '' ? error.message : `${error.message}; ${advice}`;
}

function adviceFor(error: ProtocolError): string {
  const { status } = error;
  if (status === ErrorCode.TLS_REQUIRED) return "set the forward's tlsDir or tlsCa, without allowPlaintext";
  if (status !== ErrorCode.AUTH_REQUIRED && status !== ErrorCode.AUTH_FAILED) return '';
  return error.detail.reason === 'certificate' ? CHECK_CERTIFICATE : "check the forward's tokenFile";
}
