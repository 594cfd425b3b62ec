// Requests to credential services, and the OAuth 2.0 access tokens that Google and Azure issue.
import { StoreError } from '../../store.ts';
import type { Expiring } from './credentials.ts';
import { errorOf, type JsonObject, parseJson } from './errors.ts';
import type { HttpRequest, HttpResponse } from './transport.ts';
import { encodeQuery } from './url.ts';

const CREDENTIALS_SIZE_MAX = 64 * 1024;

export interface AccessToken extends Expiring {
  readonly token: string;
}

export function getRequest(path: string, headers: Readonly<Record<string, string>>): HttpRequest {
  return { method: 'GET', path, headers, responseSizeMax: CREDENTIALS_SIZE_MAX };
}

export function formRequest(path: string, form: Readonly<Record<string, string>>): HttpRequest {
  const headers = { 'content-type': 'application/x-www-form-urlencoded' };
  const body = Buffer.from(encodeQuery(form));
  return { method: 'POST', path, headers, body, responseSizeMax: CREDENTIALS_SIZE_MAX };
}

/** True if the text can be sent as a header value. */
export function isHeaderValue(text: string): boolean {
  return !/[^ -~]/.test(text);
}

/** Returns the JSON of a successful response. Throws StoreError, with `secrets` hidden. */
export function jsonOf(what: string, response: HttpResponse, secrets: readonly string[]): JsonObject {
  if (response.status !== 200) throw errorOf(what, response, secrets);
  const json = parseJson(response.body.toString());
  if (json === null) throw new StoreError('unknown', `${what}: the response is not JSON`);
  return json;
}

/** Throws StoreError. */
export function accessTokenOf(what: string, json: JsonObject, nowMs: number): AccessToken {
  const { access_token: token, expires_in: lifeSeconds, expires_on: expirySeconds } = json;
  if (typeof token !== 'string' || token === '' || !isHeaderValue(token)) {
    throw new StoreError('unknown', `${what}: the response contains no access token`);
  }
  // Azure's managed identities report the absolute time, and send numbers as strings.
  const expiresMs = 1000 * Number(expirySeconds) || nowMs + 1000 * Number(lifeSeconds) || undefined;
  return { token, expiresMs };
}
