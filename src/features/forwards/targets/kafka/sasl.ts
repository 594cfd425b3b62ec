// Authenticates a connection with SASL: PLAIN (RFC 4616), or SCRAM (RFC 5802) without channel binding.
import { createHash, createHmac, pbkdf2, randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import { KafkaCode } from '../../../../kafka-wire/errors.ts';
import { SASL_AUTHENTICATE_LAYOUT, SASL_HANDSHAKE_LAYOUT } from '../../../../kafka-wire/messages.ts';
import { redact } from '../../../../outbound/redact.ts';
import { explainCode } from '../../kafka-target/responses.ts';
import { oneLine } from '../../retries.ts';
import type { BrokerConnection } from './connection.ts';

const HANDSHAKE = { ...SASL_HANDSHAKE_LAYOUT, versions: [1, 1] } as const;
const AUTHENTICATE = { ...SASL_AUTHENTICATE_LAYOUT, versions: [0, 2] } as const;
const NONCE_SIZE = 24;
/** Fewer iterations would weaken the proof, and more would let a broker occupy a thread. Kafka allows up to 16,384. */
const ITERATIONS_MIN = 4096;
const ITERATIONS_MAX = 100_000;
const MESSAGE_SIZE_MAX = 4096;
/** The base64 of `n,,`, which says that the client has no channel binding. */
const NO_CHANNEL_BINDING = 'biws';

export interface SaslLogin {
  readonly mechanism: 'plain' | 'scram-sha-256' | 'scram-sha-512';
  readonly user: string;
  readonly password: string;
}

/** Resolves with the lifetime of the session in ms, or Infinity. */
export async function authenticate(connection: BrokerConnection, login: SaslLogin): Promise<number> {
  const { error, mechanisms = [] } = await connection.request(HANDSHAKE, {
    mechanism: login.mechanism.toUpperCase(),
  });
  if (error === KafkaCode.UNSUPPORTED_SASL_MECHANISM) {
    const offered = oneLine(mechanisms.join(', ').toLowerCase());
    throw new Error(
      `the broker does not offer ${login.mechanism}; set the forward's saslMechanism to one of: ${offered}`,
    );
  }
  if (error === KafkaCode.ILLEGAL_SASL_STATE)
    throw new Error(
      "this port of the broker has no SASL; use another port, or remove the forward's saslMechanism",
    );
  if (error !== KafkaCode.NONE) throw new Error(explainCode(error, HANDSHAKE.name));
  let lifetimeMs = 0;
  const exchange = async (message: string): Promise<string> => {
    const response = await connection.request(AUTHENTICATE, { credentials: Buffer.from(message) });
    if (response.error !== KafkaCode.NONE) {
      const reason = oneLine(
        redact((response.message ?? '').slice(0, MESSAGE_SIZE_MAX), [login.password]),
      ).slice(0, 200);
      throw new Error(
        `the broker rejected the login; check the forward's saslUser, saslPasswordFile and saslMechanism (${reason})`,
      );
    }
    lifetimeMs = response.sessionLifetimeMs ?? 0;
    return response.challenge?.toString('utf8', 0, MESSAGE_SIZE_MAX) ?? '';
  };
  if (login.mechanism === 'plain') await exchange(`\0${login.user}\0${login.password}`);
  else await scram(login, exchange, randomBytes(NONCE_SIZE).toString('hex'));
  return lifetimeMs > 0 ? lifetimeMs : Infinity;
}

/** Like Kafka's own client, this does not normalize the name or the password. */
export async function scram(
  login: SaslLogin,
  exchange: (message: string) => Promise<string>,
  nonce: string,
): Promise<void> {
  const [hash, size] =
    login.mechanism === 'scram-sha-256' ? (['sha256', 32] as const) : (['sha512', 64] as const);
  const hmac = (key: Buffer, text: string): Buffer => createHmac(hash, key).update(text).digest();
  const first = `n=${login.user.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${nonce}`;
  const challenge = await exchange(`n,,${first}`);
  const [, fullNonce = '', salt = '', count = '0'] =
    /^r=([^,]+),s=([^,]+),i=(\d{1,9})(?:,|$)/.exec(challenge) ?? [];
  if (!fullNonce.startsWith(nonce)) throw new Error("the broker's SCRAM challenge is malformed");
  const iterations = Number(count);
  if (iterations < ITERATIONS_MIN || iterations > ITERATIONS_MAX)
    throw new Error(`SCRAM must use ${ITERATIONS_MIN} to ${ITERATIONS_MAX} iterations, not ${iterations}`);
  const salted = await promisify(pbkdf2)(login.password, Buffer.from(salt, 'base64'), iterations, size, hash);
  const clientKey = hmac(salted, 'Client Key');
  const final = `c=${NO_CHANNEL_BINDING},r=${fullNonce}`;
  const signed = `${first},${challenge},${final}`;
  const signature = hmac(createHash(hash).update(clientKey).digest(), signed);
  const proof = Buffer.from(clientKey.map((byte, at) => byte ^ signature[at]!));
  const [verifier] = (await exchange(`${final},p=${proof.toString('base64')}`)).split(',');
  if (verifier !== `v=${hmac(hmac(salted, 'Server Key'), signed).toString('base64')}`)
    throw new Error('the broker did not prove that it knows the password, so it may be an impostor');
}
