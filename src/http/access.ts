// Who may ask for more than the probes. Browsers can reach a developer's loopback, so Host is checked against DNS
// rebinding and Origin against requests of other sites; what comes from afar must be encrypted.
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import { isIP } from 'node:net';

export interface AccessRules {
  /** Host names (without port, lower case) besides loopback that requests may carry. */
  readonly hosts: Pick<ReadonlySet<string>, 'has'>;
  /** Whose pages may use logs besides those of this host, as browsers name them (https://app.example); `*` = all. */
  readonly origins: ReadonlySet<string>;
}

export interface Refusal {
  readonly status: 400 | 403 | 421;
  readonly message: string;
}

/** Why a request is refused for its Host or Origin; null = it is not. */
export function refusalOf({ headers }: IncomingMessage, rules: AccessRules, takesListed: boolean): Refusal | null {
  const { host, origin } = headers;
  if (host === undefined) return { status: 400, message: 'the request needs a Host header' };
  if (!hostAllowed(host, rules.hosts)) return { status: 421, message: 'this Host name is not configured; see --http-host' };
  if (origin === undefined || isSameOrigin(origin, host)) return null;
  if (takesListed && isListed(origin, rules.origins)) return null;
  return { status: 403, message: `requests from other origins are refused${takesListed ? '; see --http-origin' : ''}` };
}

/** Nearly all requests have the Host of the one before, and what is allowed everywhere stays so. */
let lastAddressHost = 'localhost';

function hostAllowed(host: string, configured: AccessRules['hosts']): boolean {
  if (host === lastAddressHost) return true;
  const name = host.toLowerCase().replace(/:\d+$/, '');
  // DNS rebinding needs a name, so an address is no sign of it.
  if (name !== 'localhost' && isIP(name.replace(/^\[(.*)\]$/, '$1')) === 0) return configured.has(name);
  lastAddressHost = host;
  return true;
}

/** Browsers send Origin with cross-site requests, and with some of the same host. */
function isSameOrigin(origin: string, host: string | undefined): boolean {
  const match = /^https?:\/\/([^/]+)$/i.exec(origin);
  return match !== null && match[1]!.toLowerCase() === host?.toLowerCase();
}

function isListed(origin: string, origins: ReadonlySet<string>): boolean {
  return origins.has('*') || origins.has(origin.toLowerCase());
}

const PROXY_HEADERS = ['forwarded', 'x-forwarded-for', 'x-forwarded-host', 'x-forwarded-proto', 'x-real-ip', 'via'];

/** Returns the name of a header that shows that a proxy has passed the request on, or null. */
export function proxyHeaderOf(headers: IncomingHttpHeaders): string | null {
  for (const name of PROXY_HEADERS) if (headers[name] !== undefined) return name;
  return null;
}

const REQUEST_HEADERS =
  'Authorization, Cache-Control, Content-Encoding, Content-Type, If-Match, If-None-Match, Last-Event-ID, ' +
  'Producer-Epoch, Producer-Id, Producer-Seq, Stream-Closed, Stream-Expected-Offset, Stream-Expires-At, ' +
  'Stream-Seq, Stream-TTL, Traceparent, Tracestate, Idempotency-Key, Sidelog-At, Sidelog-After';
const ANSWER_HEADERS =
  'ETag, Location, Producer-Epoch, Producer-Expected-Seq, Producer-Received-Seq, Producer-Seq, Retry-After, ' +
  'Stream-Closed, Stream-Cursor, Stream-Expires-At, Stream-Next-Offset, Stream-SSE-Data-Encoding, ' +
  'Stream-TTL, Stream-Up-To-Date, WWW-Authenticate, Idempotency-Status, Sidelog-Scheduled-Id, Sidelog-Scheduled-State';
const PREFLIGHT_SECONDS = 600;

/** Says which pages may read the answer: those of listed origins (the Fetch standard's CORS protocol). Call it after `refusalOf`. */
export function welcomeOrigin({ headers, method }: IncomingMessage, response: ServerResponse, { origins }: AccessRules): void {
  const { origin } = headers;
  if (origins.size > 0) response.setHeader('Vary', 'Origin');
  if (origin === undefined || !isListed(origin, origins)) return;
  response.setHeader('Access-Control-Allow-Origin', origin);
  response.setHeader('Access-Control-Expose-Headers', ANSWER_HEADERS);
  if (method !== 'OPTIONS') return;
  response.setHeader('Access-Control-Allow-Methods', 'GET, HEAD, PUT, POST, PATCH, DELETE');
  response.setHeader('Access-Control-Allow-Headers', REQUEST_HEADERS);
  response.setHeader('Access-Control-Max-Age', String(PREFLIGHT_SECONDS));
  if (headers['access-control-request-private-network'] === 'true') response.setHeader('Access-Control-Allow-Private-Network', 'true');
}
