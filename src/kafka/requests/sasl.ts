// SaslHandshake and SaslAuthenticate. The only mechanism is PLAIN: the password is a token, and the user name is
// ignored. A failed attempt ends the connection.
import type { KafkaCaller } from '../connection/caller.ts';
import { FatalRequestError, KafkaCode } from '../../kafka-wire/errors.ts';
import { SASL_AUTHENTICATE_LAYOUT, SASL_HANDSHAKE_LAYOUT } from '../../kafka-wire/messages.ts';
import { kafkaApi } from './api.ts';

const MECHANISM = 'PLAIN';
const WRONG_TOKEN = "the password of SASL/PLAIN must be a valid token from the server's --tokens file";
const WRONG_STEP = 'SASL must begin with one handshake, before any other request';

export const SASL_HANDSHAKE = kafkaApi({
  ...SASL_HANDSHAKE_LAYOUT,
  versions: [0, 1],
  serve({ caller, version }, { mechanism }) {
    if (caller.saslStep !== 'handshake') return fail(caller, KafkaCode.ILLEGAL_SASL_STATE, WRONG_STEP);
    if (mechanism !== MECHANISM)
      return fail(caller, KafkaCode.UNSUPPORTED_SASL_MECHANISM, `the SASL mechanism must be ${MECHANISM}`);
    caller.saslStep = version === 0 ? 'bare-token' : 'request';
    return { error: KafkaCode.NONE };
  },
});

export const SASL_AUTHENTICATE = kafkaApi({
  ...SASL_AUTHENTICATE_LAYOUT,
  versions: [0, 2],
  serve({ caller }, { credentials }) {
    if (caller.saslStep !== 'request') return fail(caller, KafkaCode.ILLEGAL_SASL_STATE, WRONG_STEP);
    if (!authenticate(caller, credentials))
      return fail(caller, KafkaCode.SASL_AUTHENTICATION_FAILED, WRONG_TOKEN);
    return { error: KafkaCode.NONE, message: null };
  },
});

/** Handles the credentials that follow version 0 of the handshake. The response is an empty frame. */
export function acceptBareToken(caller: KafkaCaller, credentials: Buffer): Buffer {
  if (!authenticate(caller, credentials)) throw new FatalRequestError(WRONG_TOKEN);
  return Buffer.alloc(4);
}

/** The credentials are an authorization id, a user name and a password, separated by zero bytes (RFC 4616). */
function authenticate(caller: KafkaCaller, credentials: Buffer): boolean {
  const identity = caller.entry.authenticate(credentials.subarray(credentials.lastIndexOf(0) + 1));
  if (identity === null) return false;
  caller.identity = identity;
  caller.needsToken = false;
  caller.saslStep = 'none';
  return true;
}

function fail(caller: KafkaCaller, code: KafkaCode, message: string): { error: KafkaCode; message: string } {
  caller.end();
  return { error: caller.refuse(code, message), message };
}
