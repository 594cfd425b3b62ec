// Reads what an accepted link grants. The log and the key come only from the link, never from the query.
import type { LinkGrant } from '../../wire/streams/signed-link.ts';
import { isReservedKey } from '../../wire/streams/stream-records.ts';
import type { Call } from '../call.ts';
import { queryOf } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { readKey } from '../logs/key-routes.ts';
import { READ_QUERY } from '../logs/record-routes.ts';
import { readKeyStream } from '../streams/keyed/read.ts';
import { sendJobEvents } from './job-events.ts';

const { from, limit, wait, last, live, lastEventId, logUid } = READ_QUERY;
const LINK_QUERY = { from, limit, wait, last, live, lastEventId, logUid };

export function readLink(call: Call, { mode, key }: LinkGrant): Promise<void> {
  if (mode === 'job') return sendJobEvents(call, key.toString(), queryOf(call, { live, lastEventId }));
  if (isReservedKey(key)) throw new HttpError(400, 'this key is reserved for the server');
  if (mode === 'stream') return readKeyStream(call, key, { renews: false });
  if (call.query.has('offset')) {
    throw new HttpError(
      400,
      'this link reads plain records: use from instead of offset, or sign it as a stream link',
    );
  }
  return readKey(call, { key, hidesStreams: true }, queryOf(call, LINK_QUERY));
}
