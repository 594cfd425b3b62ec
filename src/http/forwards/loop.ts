// Rejects a forward that loops back to its own log, under any name or through any proxy. Otherwise each
// record would be appended again endlessly.
import { ProtocolError } from '../../wire/errors.ts';
import { SOURCE_HEADER } from '../../wire/forwards/spooled.ts';
import type { Call } from '../call.ts';
import { HttpError } from '../http-error.ts';

/**
 * Rejects with 508 a request that a forward sends to its own log. The forward shows the error and retries.
 */
export async function refuseLoop({ logs, log, request }: Call): Promise<void> {
  const state = await logs.state({ log }).catch((error: unknown) => {
    // The route's handler will get the same error and report it properly.
    if (error instanceof ProtocolError) return null;
    throw error;
  });
  if (request.headers[SOURCE_HEADER] !== state?.logUid.toString('hex')) return;
  throw new HttpError(508, `log ${log} is forwarded to itself: give its forward another target`);
}
