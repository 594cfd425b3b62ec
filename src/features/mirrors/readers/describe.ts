// Handles DESCRIBE_READERS at a mirror's source. Any replica can respond, as it does to the mirror's FETCH.
import { confirmed } from '../../../replica/read.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { Errand } from '../../../serve/client.ts';
import type { RequestFor } from '../../../serve/request.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import { TIMEOUT_MS_MAX } from '../../../wire/limits.ts';
import { DESCRIBE_READERS, type ReadersResponse } from '../../../wire/operations/mirror-readers.ts';
import { StatusWait } from '../../groups/status-wait.ts';
import { hasSameStamps, stampsOf } from '../stamps.ts';
import { ReaderFeed } from './feed.ts';

type Request = RequestFor<typeof DESCRIBE_READERS>;

/** An idle node ticks about this often. */
const CHECK_EVERY_MS = 1_000;

const FEEDS = new WeakMap<LogReplica, ReaderFeed>();

export async function describeHere(
  request: Request,
  replica: LogReplica,
): Promise<ReadersResponse | undefined> {
  const { fields } = request;
  const feed = FEEDS.get(replica) ?? new ReaderFeed(replica);
  FEEDS.set(replica, feed);
  replica.pin();
  try {
    return await poll(request, async (isLast) => {
      if (fields.isLinearizable) await confirmed(replica);
      const { reads, message } = replica.condition;
      if (reads !== 0) throw new ProtocolError(reads, { message });
      feed.update(fields.isLinearizable);
      const stamps = stampsOf(request.service, replica);
      const isChanged = feed.hasChanges(fields) || !hasSameStamps(stamps, fields);
      return isLast || isChanged ? { ...feed.changesSince(fields), ...stamps } : null;
    });
  } finally {
    replica.unpin();
  }
}

/** A node without a usable replica polls another one, because a waiting request would occupy a call between the two. */
export async function describeElsewhere(request: Request): Promise<ReadersResponse | undefined> {
  const { service, client, fields } = request;
  const errand = new Errand(service, client.session.identity);
  try {
    return await poll(request, async (isLast) => {
      const response = await errand.invoke(DESCRIBE_READERS, { ...fields, waitMs: 0 });
      const isChanged =
        response.feed !== fields.feed || response.changes.length > 0 || !hasSameStamps(response, fields);
      return isLast || isChanged ? response : null;
    });
  } finally {
    errand.end();
  }
}

/** Repeats `check` until it has a response. Resolves with undefined if the request must get none. */
async function poll(
  request: Request,
  check: (isLast: boolean) => Promise<ReadersResponse | null>,
): Promise<ReadersResponse | undefined> {
  // These waits have a limit per connection of their own, so they cannot crowd out the FETCH of a large topic.
  const wait = new StatusWait(request, Math.min(request.fields.waitMs, TIMEOUT_MS_MAX), 'key');
  try {
    while (!wait.isAbandoned) {
      const response = await check(wait.leftMs === 0);
      if (response !== null && !wait.isAbandoned) return response;
      // All requests check at the same time, so that they wake an idle node only once.
      await wait.pause(CHECK_EVERY_MS - (request.service.clockMs % CHECK_EVERY_MS));
    }
  } catch (error) {
    if (!wait.isAbandoned || !(error instanceof ProtocolError)) throw error;
  } finally {
    wait.end();
  }
  return undefined;
}
