// Turns the error response of a store or a credential service into a StoreError.
//
// Invariant: an error quotes only the response's code and message, with secrets hidden. The rest of an error
// document may repeat the signed request, including the session token.
import { redact } from '../../../../outbound/redact.ts';
import { printable } from '../../../../text/printable.ts';
import { StoreError } from '../../store.ts';
import type { HttpResponse } from './transport.ts';
import { textOf } from './xml.ts';

/** Amazon's messages name two ARNs before they give the reason. */
const QUOTE_SIZE_MAX = 700;
const READ_SIZE_MAX = 16 * 1024;
const NOT_IMPLEMENTED = 501;

const THROTTLING_CODES = [
  'SlowDown',
  'Throttling',
  'RequestLimitExceeded',
  'ServerBusy',
  'rateLimitExceeded',
];
/** These come with status 400, but can be caused by the network, so they count as transient. */
const TRANSIENT_CODES = [
  'RequestTimeout',
  'BadDigest',
  'IncompleteBody',
  'IDPCommunicationError',
  // STS also says this about a valid token if it fails to get the identity provider's keys.
  'InvalidIdentityToken',
  'Md5Mismatch',
];

/** A field that the response lacks is ''. */
interface ErrorDocument {
  readonly code: string;
  readonly detail: string;
}

export type JsonObject = Readonly<Record<string, unknown>>;

/** Returns an empty object for any value that is not an object. */
export function asObject(value: unknown): JsonObject {
  return typeof value === 'object' && value !== null ? (value as JsonObject) : {};
}

/** Returns null instead of the parser's error, which would quote the text and any secret in it. */
export function parseJson(text: string): JsonObject | null {
  try {
    return asObject(JSON.parse(text));
  } catch {
    return null;
  }
}

export function errorTextOf({ status, body }: HttpResponse): string {
  // The body of a success may be an object's data or a credential.
  return status < 300 ? '' : body.toString('utf8', 0, READ_SIZE_MAX).trim();
}

/** Reads the XML of S3 and Azure, the JSON of Google, OAuth and the agents, or plain text. */
export function parseError(response: HttpResponse): ErrorDocument {
  const text = errorTextOf(response);
  if (text.startsWith('<'))
    return { code: textOf(text, 'Code') ?? '', detail: textOf(text, 'Message') ?? '' };
  if (!text.startsWith('{')) return { code: '', detail: text };
  return errorDocumentOf(parseJson(text) ?? {});
}

export function errorDocumentOf(json: JsonObject): ErrorDocument {
  const nested = asObject(json.error);
  return {
    code: firstString(
      asObject(asObject(nested.errors)[0]).reason,
      nested.code,
      json.error,
      json.code,
      json.Code,
    ),
    detail: firstString(nested.message, json.error_description, json.message, json.Message),
  };
}

function firstString(...values: unknown[]): string {
  return values.find((value) => typeof value === 'string') ?? '';
}

/** True if the store rejected the request because of its rate, which proves that it had no effect. */
export function isThrottled(response: HttpResponse): boolean {
  return response.status === 429 || THROTTLING_CODES.includes(parseError(response).code);
}

export function errorOf(
  what: string,
  response: HttpResponse,
  secrets: readonly string[],
  remedy?: string,
): StoreError {
  const document = parseError(response);
  const shown = `${response.status} ${quoteOf(document, secrets)}`.trim();
  const text = `${what}: ${shown}${remedy === undefined ? '' : `; ${remedy}`}`;
  return new StoreError(isRefusal(response, document.code) ? 'refused' : 'unknown', text);
}

/** Formats the code and the message as one printable line, with secrets hidden. */
export function quoteOf({ code, detail }: ErrorDocument, secrets: readonly string[]): string {
  // Do not redact a plain error code. Redaction also hides parts of secrets, so a key such as `accessKey1`
  // would garble AccessDenied, which people search for.
  const isName = /^[a-z.]+$/i.test(code) && !secrets.some((secret) => secret !== '' && code.includes(secret));
  const quote = [isName ? code : redact(code, secrets), redact(detail, secrets)].filter(Boolean).join(': ');
  return printable(quote.replace(/\s+/g, ' ')).slice(0, QUOTE_SIZE_MAX).replace(/\.$/, '');
}

function isRefusal(response: HttpResponse, code: string): boolean {
  const { status } = response;
  if (status === 408 || status === 409 || isThrottled(response)) return false;
  return status === NOT_IMPLEMENTED || (status >= 300 && status < 500 && !TRANSIENT_CODES.includes(code));
}
