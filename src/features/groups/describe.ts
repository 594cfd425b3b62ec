// Handles DESCRIBE_GROUPS, INSPECT_GROUPS and GET_GROUP_CONFIG.
import type { LogSlot } from '../../node/logs/opener.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import { GROUP_POSITION_PREFIX, moduleReaders } from '../../replica/modules/readers.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { FEATURE } from '../../wire/features.ts';
import { withoutFairness } from '../../wire/groups/jobs.ts';
import type { FieldsOf, ResponseOf } from '../../wire/operation.ts';
import type * as ops from '../../wire/operations/groups.ts';
import type { LedGroup } from './log-groups.ts';
import { originalLabelOf } from './original-settings.ts';
import type { GroupRequest, RequestOf } from './requests.ts';
import { SOFT_POSITIONS } from '../../replica/modules/soft-positions.ts';

/** DESCRIBE_GROUPS has the same request, and its response omits some fields of each group. */
type Request = GroupRequest<FieldsOf<typeof ops.INSPECT_GROUPS>, ResponseOf<typeof ops.DESCRIBE_GROUPS>>;
type Response = ResponseOf<typeof ops.INSPECT_GROUPS>;

export function describeGroups(request: Request): void {
  const { fields } = request;
  const closed = fields.group === '' ? closedWithoutGroups(request) : null;
  if (closed !== null) {
    request.respond(Promise.resolve({ logUid: Buffer.from(closed.uid, 'hex'), groups: [] }));
  } else if (request.service.find(fields.log, null)?.log.settings.isGrown) {
    // The groups of a grown log belong to its partition 0.
    request.atLeader(null, async (replica) => {
      if (fields.group !== '') throw new ProtocolError(ErrorCode.GROUP_NOT_FOUND);
      return describe(request, replica, []);
    });
  } else if (fields.group === '') {
    request.atLeader(null, (replica) => describe(request, replica, request.groups.of(replica)?.all() ?? []));
  } else {
    request.atGroup(fields.group, null, (group, log) => describe(request, log.leader.replica, [group]));
  }
}

export function getConfig(request: RequestOf<typeof ops.GET_GROUP_CONFIG>): void {
  request.atGroup(request.fields.group, null, async ({ dispatcher }, { leader }) => {
    if (request.service.find(request.fields.log, null)?.log.settings.isGrown)
      throw new ProtocolError(ErrorCode.GROUP_NOT_FOUND);
    const { replica, service, table } = leader;
    const { modules } = replica;
    const { log, wantsOriginal, wantsReaders } = request.fields;
    const original = wantsOriginal && originalLabelOf(log, dispatcher.group);
    const hasOtherReaders = wantsReaders && readerCountOf(replica) > 1;
    const idSalt = table.idSalt ?? undefined;
    const { config } = dispatcher.group;
    // An id must not be derived from a salt that a change of leader could still undo.
    if (idSalt !== undefined && replica.state.modules.of(GROUPS).idSalt === null)
      await modules.committed(service.deadline());
    else if (wantsReaders) await modules.confirmed(service.deadline());
    return { logUid: replica.uid, ...config, original, idSalt, hasOtherReaders };
  });
}

function readerCountOf({ overlay }: LogReplica): number {
  const softCount = overlay.modules.has(SOFT_POSITIONS) ? overlay.modules.of(SOFT_POSITIONS).size : 0;
  return overlay.positions.size + softCount + moduleReaders(overlay.modules, overlay.nextOffset).length;
}

async function describe(request: Request, replica: LogReplica, groups: LedGroup[]): Promise<Response> {
  await Promise.all(groups.map(({ stats }) => stats.refresh()));
  const isSingle = request.fields.group !== '';
  const lanes = isSingle && request.mayRead(replica) ? await groups[0]!.stats.largestLanes.list() : [];
  const infos = groups.map(({ stats }) =>
    isSingle ? stats.details(request.mayRead(replica), lanes) : stats.info(),
  );
  await replica.modules.confirmed(request.service.deadline());
  return { logUid: replica.uid, groups: forClient(request, infos) };
}

function forClient({ client }: Request, groups: Response['groups']): Response['groups'] {
  return client.session.lacksFeature?.(FEATURE.fair) ? groups.map(withoutFairness) : groups;
}

/**
 * Returns the slot of a closed log that has no groups, so that listing all groups does not open every log.
 * Returns null in a cluster, where only a leader knows that its state is current.
 */
function closedWithoutGroups({ service, client, fields }: Request): LogSlot | null {
  const { directory, policy } = service.parts;
  if (directory.cluster !== null || !policy.allows(client.session.identity, 'describe', fields.log))
    return null;
  const slot = service.find(fields.log, fields.logUid?.toString('hex') ?? null)?.here ?? null;
  if (slot === null || slot.replica !== null || !slot.isKnown || slot.failure !== '') return null;
  return slot.lags.some(({ position }) => position.startsWith(GROUP_POSITION_PREFIX)) ? null : slot;
}
