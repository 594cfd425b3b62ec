// ENABLE_COMPACTION on a log's leader.
//
// Invariants: compaction is staged in the same turn in which the log was found to have nothing that would act on
// copies or lose keys. The retention time changes only after compaction is committed.
import { requireWritable } from '../../replica/admission.ts';
import { COMPACTION, firstState, isCompacted } from '../../replica/modules/compaction/compaction.ts';
import { requireNoGrowth } from '../../replica/modules/kafka/growth.ts';
import { hasKeyIndex, KEY_INDEX } from '../../replica/modules/key-index.ts';
import { MIRROR } from '../../replica/modules/mirror.ts';
import { ORIGINS } from '../../replica/modules/forwards/origins.ts';
import { moduleReaders } from '../../replica/modules/readers.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { Errand } from '../../serve/client.ts';
import type { RequestFor } from '../../serve/request.ts';
import { type FieldError, invalidField } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { alterLogRequest } from '../../wire/messages.ts';
import type { ENABLE_COMPACTION } from '../../wire/operations/compaction.ts';
import { Op } from '../../wire/ops.ts';
import { isScheduleLog } from '../../wire/schedules/schedule-log.ts';
import { requireIndexable } from '../key-index/service.ts';
import { StreamSearch } from './stream-search.ts';

type Request = RequestFor<typeof ENABLE_COMPACTION>;

/** Resolves with the number of named positions that will now receive copies. Rejects with ProtocolError. */
export async function enableCompaction(
  request: Request,
  replica: LogReplica,
  deadlineMs: number,
): Promise<number> {
  const search = StreamSearch.of(replica);
  for (;;) {
    requireWritable(replica);
    if (isCompacted(replica)) {
      await replica.modules.confirmed(deadlineMs);
      await applyRetention(request, replica);
      return 0;
    }
    requireIndexable(replica);
    requireNoGrowth(replica, request.fields.log);
    const streams = search.advance();
    const refusal = refusalOf(request, replica, streams === 'found');
    if (refusal !== null) {
      await replica.modules.confirmed(deadlineMs);
      throw refusal;
    }
    if (streams === 'none') break;
    await search.read(deadlineMs);
  }
  const { modules, overlay, descriptor, context } = replica;
  const positions = replica.state.positions.size;
  if (!hasKeyIndex(overlay.modules)) modules.stage(KEY_INDEX, true);
  modules.stage(
    COMPACTION,
    firstState(overlay.logStart, descriptor.settings.retainMs, replica.nextAppendTime),
  );
  await modules.committed(deadlineMs);
  context.logEvent('info', 'compaction enabled', { log: replica.name });
  if (positions > 0)
    context.logEvent('warn', 'positions will receive copies', { log: replica.name, positions });
  await applyRetention(request, replica);
  return positions;
}

function refusalOf(
  { service, fields, isServer }: Request,
  replica: LogReplica,
  hasKeyedStreams: boolean,
): FieldError | null {
  // The catalog has new settings before the replica.
  const { settings } = service.find(replica.name, null)?.log ?? replica.descriptor;
  if (fields.retainMs === 0 && settings.retainMs === 0) {
    const message = 'a compacted log must have a retention time: add --retain-time, for example 7d';
    return invalidField('retain_ms', message);
  }
  if (!isServer && replica.overlay.isMirror && replica.overlay.modules.has(MIRROR)) {
    const message = `${replica.name} cannot be compacted, because it is a mirror: compact its source`;
    return invalidField('log', message);
  }
  const obstacle = hasKeyedStreams
    ? 'holds streams: use another log'
    : obstacleOf(replica, settings.retainBytes);
  if (obstacle === null) return null;
  return invalidField('log', `${replica.name} cannot be compacted, because it ${obstacle}`);
}

/** Returns the end of the sentence "the log cannot be compacted, because it …", or null. */
function obstacleOf(replica: LogReplica, retainBytes: number): string | null {
  const { overlay, context, name } = replica;
  const { modules, stream } = overlay;
  const viaForward = 'forward it into a new compacted log instead';
  if (isScheduleLog(name)) return 'holds scheduled records';
  if (moduleReaders(modules, 0).length > 0 || context.awaitsPosition?.(replica) === true)
    return `has groups or forwards, which would process copies: ${viaForward}`;
  if (modules.has(ORIGINS) && modules.of(ORIGINS).sources.size > 0)
    return 'holds dead letters or job results: use another log';
  if (stream.properties !== null || stream.closed) return `is a stream: ${viaForward}`;
  if (stream.rules.dropRead) return 'deletes the records that were read: add --keep-read';
  if (retainBytes > 0)
    return 'has a size limit, which deletes current values: add --retain-bytes 0, and use --budget';
  return null;
}

async function applyRetention({ service, client, fields }: Request, replica: LogReplica): Promise<void> {
  const { log, retainMs } = fields;
  if (retainMs === 0) return;
  const errand = new Errand(service, client.session.identity);
  const change = {
    log,
    logUid: replica.uid,
    retainMs,
    retainBytes: NONE,
    replication: 0,
    compressions: 0,
  } as const;
  await errand.ask(Op.ALTER_LOG, (w) => alterLogRequest.write(w, change)).finally(() => errand.end());
}
