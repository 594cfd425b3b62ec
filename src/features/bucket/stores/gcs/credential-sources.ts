// Gets access tokens for Google Cloud Storage from a credentials file or from the platform's metadata server.
//
// Invariant: the metadata server has no default address. It is contacted only if GCE_METADATA_HOST names it.
import { createPrivateKey, type KeyObject, sign } from 'node:crypto';
import { SKEW_MS } from '../http/client.ts';
import type { CredentialSource } from '../http/credentials.ts';
import { type JsonObject, parseJson } from '../http/errors.ts';
import {
  type Environment,
  parseEndpoint,
  parseHttpUrl,
  readNamedFile,
  StoreSettingError,
} from '../http/settings.ts';
import { type AccessToken, accessTokenOf, formRequest, getRequest, jsonOf } from '../http/tokens.ts';
import type { CredentialRoutes, Send } from '../http/transport.ts';

const FILE_VARIABLE = 'GOOGLE_APPLICATION_CREDENTIALS';
const SCOPE = 'https://www.googleapis.com/auth/devstorage.read_write';
const TOKEN_ENDPOINT = 'https://oauth2.googleapis.com/token';
const METADATA_TOKEN_PATH = '/computeMetadata/v1/instance/service-accounts/default/token';
const ASSERTION_SECONDS = 3600;
/** Identity federation and impersonation. */
const UNSUPPORTED_TYPES: readonly unknown[] = [
  'external_account',
  'external_account_authorized_user',
  'impersonated_service_account',
];

/** A request for an access token, as described by a credentials file. */
interface Grant {
  readonly endpoint: URL;
  readonly form: Readonly<Record<string, string>>;
  readonly secrets: readonly string[];
}

/** An emulator without credentials gets no token. Throws StoreSettingError. */
export function chooseSource(
  env: Environment,
  routes: CredentialRoutes,
): CredentialSource<Partial<AccessToken>> {
  if (env[FILE_VARIABLE]) {
    // An invalid file fails at startup. Each refresh reads the file again, so a rotated key takes effect.
    readGrant(env, Date.now());
    return (nowMs) => exchange(env, routes.remote, nowMs);
  }
  const host = env.GCE_METADATA_HOST;
  if (host) {
    const server = parseHttpUrl('GCE_METADATA_HOST', host.includes('://') ? host : `http://${host}`);
    return (nowMs) => fromMetadataServer(server, routes.local, nowMs);
  }
  if (env.STORAGE_EMULATOR_HOST) return async () => ({});
  throw new StoreSettingError(
    `no credentials for the bucket: set ${FILE_VARIABLE} to a service account's key file, or on Cloud Run, ` +
      'GKE or Compute Engine set GCE_METADATA_HOST=metadata.google.internal',
  );
}

async function fromMetadataServer(server: URL, send: Send, nowMs: number): Promise<AccessToken> {
  const what = 'requesting a token from the metadata server';
  const response = await send(what, server, getRequest(METADATA_TOKEN_PATH, { 'metadata-flavor': 'Google' }));
  return accessTokenOf(what, jsonOf(what, response, []), nowMs);
}

/**
 * Before the store's first response, `nowMs` is the host's time, which may be wrong. A rejected assertion is then
 * signed again with the time of the token service.
 */
async function exchange(env: Environment, send: Send, nowMs: number, mayRetry = true): Promise<AccessToken> {
  const what = `exchanging ${FILE_VARIABLE} for a token`;
  const { endpoint, form, secrets } = readGrant(env, nowMs);
  const response = await send(what, endpoint, formRequest(endpoint.pathname, form));
  const serviceMs = Date.parse(response.headers.date ?? '');
  const wasSkewed = 'assertion' in form && Math.abs(serviceMs - nowMs) > SKEW_MS;
  if (response.status !== 200 && wasSkewed && mayRetry) return exchange(env, send, serviceMs, false);
  return accessTokenOf(what, jsonOf(what, response, secrets), nowMs);
}

function readGrant(env: Environment, nowMs: number): Grant {
  const file = parseJson(readNamedFile(FILE_VARIABLE, env[FILE_VARIABLE]!).trim()) ?? {};
  const uri = typeof file.token_uri === 'string' ? file.token_uri : TOKEN_ENDPOINT;
  const endpoint = parseEndpoint(`token_uri in ${FILE_VARIABLE}`, uri, env);
  if (file.type === 'service_account') {
    const assertion = signAssertion(file, uri, nowMs);
    const form = { grant_type: 'urn:ietf:params:oauth:grant-type:jwt-bearer', assertion };
    return { endpoint, form, secrets: [assertion] };
  }
  if (file.type === 'authorized_user') {
    const names = ['client_id', 'client_secret', 'refresh_token'];
    const fields = Object.fromEntries(names.map((name) => [name, required(file, name)]));
    const form = { grant_type: 'refresh_token', ...fields };
    return { endpoint, form, secrets: [fields.client_secret!, fields.refresh_token!] };
  }
  if (UNSUPPORTED_TYPES.includes(file.type)) {
    throw new StoreSettingError(
      `${FILE_VARIABLE}: sidelog does not support ${file.type} credentials; use a service account's key file, or on ` +
        'Google Cloud unset this variable and set GCE_METADATA_HOST=metadata.google.internal',
    );
  }
  throw new StoreSettingError(
    `${FILE_VARIABLE}: expected a JSON file whose type is service_account or authorized_user`,
  );
}

/** Builds the JSON Web Token of RFC 7523. */
function signAssertion(file: JsonObject, audience: string, nowMs: number): string {
  const iat = Math.floor(nowMs / 1000);
  const header = { alg: 'RS256', typ: 'JWT', kid: file.private_key_id };
  const claims = {
    iss: required(file, 'client_email'),
    scope: SCOPE,
    aud: audience,
    iat,
    exp: iat + ASSERTION_SECONDS,
  };
  const signed = [header, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  const key = parseRsaKey(required(file, 'private_key'));
  if (key === null)
    throw new StoreSettingError(`${FILE_VARIABLE}: private_key is not an RSA key in PEM format`);
  return `${signed}.${sign('sha256', Buffer.from(signed), key).toString('base64url')}`;
}

function parseRsaKey(pem: string): KeyObject | null {
  try {
    const key = createPrivateKey(pem);
    return key.asymmetricKeyType === 'rsa' ? key : null;
  } catch {
    return null;
  }
}

function required(file: JsonObject, name: string): string {
  const value = file[name];
  if (typeof value === 'string' && value !== '') return value;
  throw new StoreSettingError(`${FILE_VARIABLE}: the file has no ${name}`);
}
