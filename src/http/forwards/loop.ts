// Refuses a forward that has come back to its own log, under whatever name or through whatever proxy. Each
// record would else be appended again, without end.
import { ProtocolError } from '../../wire/errors.ts';
import { SOURCE_HEADER } from '../../wire/spooled.ts';
import type { Call } from '../call.ts';
import { HttpError } from '../http-error.ts';

/** For a request that has SOURCE_HEADER. A forward retries 508, and shows the message. */
export async function refuseLoop({ logs, log, request }: Call): Promise<void> {
  const state = await logs.state({ log }).catch((error: unknown) => {
    // The route meets the same error, and knows how to answer it.
    if (error instanceof ProtocolError) return null;
    throw error;
  });
  if (request.headers[SOURCE_HEADER] !== state?.logUid.toString('hex')) return;
  throw new HttpError(508, `log ${log} is forwarded to itself: give its forward another target`);
}
