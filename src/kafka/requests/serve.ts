// Decodes a request, runs its handler and encodes the response.
//
// Invariant: a request is decoded completely before its handler runs, so a malformed request has no effect.
import type { KafkaCaller } from '../connection/caller.ts';
import { FatalRequestError } from '../../kafka-wire/errors.ts';
import { int16, int32, MessageReader, MessageWriter, struct, text } from '../../kafka-wire/schema.ts';
import { isFlexible, type KafkaApi, type KafkaCall } from './api.ts';
import { API_VERSIONS, APIS } from './api-versions.ts';
import { acceptBareToken, SASL_AUTHENTICATE, SASL_HANDSHAKE } from './sasl.ts';

export const requestHeader = struct({
  apiKey: int16,
  version: int16,
  correlationId: int32,
  clientId: text,
});

const BEFORE_AUTHENTICATION: ReadonlySet<number> = new Set([
  API_VERSIONS.key,
  SASL_HANDSHAKE.key,
  SASL_AUTHENTICATE.key,
]);

/** Resolves with the bytes of the response. Rejects with MalformedError or FatalRequestError. */
export function serveRequest(
  caller: KafkaCaller,
  frame: Buffer,
  allowNext: () => void,
): Promise<readonly Buffer[]> {
  try {
    if (caller.saslStep === 'bare-token') return Promise.resolve([acceptBareToken(caller, frame)]);
    const r = new MessageReader(frame);
    const { apiKey, version, correlationId, clientId } = requestHeader.read(r);
    caller.clientId = clientId;
    const api = admit(caller, apiKey, version);
    r.version = layoutVersion(api, version);
    r.isFlexible = isFlexible(api, r.version);
    r.skipTaggedFields();
    return respond(api, { caller, version, allowNext }, api.request.read(r), correlationId);
  } catch (error) {
    return Promise.reject(error);
  }
}

/** A client learns from the layout of version 0 that its version of ApiVersions is too new. */
function layoutVersion({ versions }: KafkaApi<unknown, unknown>, version: number): number {
  return version > versions[1] ? 0 : version;
}

function admit(caller: KafkaCaller, apiKey: number, version: number): KafkaApi<unknown, unknown> {
  const api = APIS.get(apiKey);
  if (api === undefined)
    throw new FatalRequestError(`sidelog does not serve requests with the API key ${apiKey}`);
  const [first, last] = api.versions;
  if (api !== API_VERSIONS && (version < first || version > last))
    throw new FatalRequestError(`${api.name} must have a version from ${first} to ${last}, not ${version}`);
  if (!BEFORE_AUTHENTICATION.has(apiKey)) {
    if (caller.needsToken)
      throw new FatalRequestError('a client must send a token as the password of SASL/PLAIN');
    caller.saslStep = 'none';
    caller.front.options.onRequest();
  }
  const { requestCounts } = caller.front;
  requestCounts.set(api.name, (requestCounts.get(api.name) ?? 0) + 1);
  return api;
}

async function respond<Request, Response>(
  api: KafkaApi<Request, Response>,
  call: KafkaCall,
  request: Request,
  correlationId: number,
): Promise<readonly Buffer[]> {
  const { responseMemory } = call.caller;
  const build = async (): Promise<readonly Buffer[] | null> => {
    const response = await api.serve(call, request);
    if (response === null) return [];
    const w = new MessageWriter(layoutVersion(api, call.version));
    w.isFlexible = isFlexible(api, w.version);
    int32.write(w, 0);
    int32.write(w, correlationId);
    // The header of this response never changes, so that every client can read it.
    if (api.key !== API_VERSIONS.key) w.endTaggedFields();
    api.response.write(w, response);
    w.patchU32(0, w.size - 4);
    return api.isListing !== true || responseMemory.reserve(w.size) ? w.chunks() : null;
  };
  let chunks = await build();
  while (chunks === null) chunks = (await responseMemory.waitForRoom()) ? await build() : [];
  return chunks;
}
