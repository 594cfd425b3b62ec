// Creates the groups and crons of a promoted log's description.
//
// Invariant: each is created in the entry that settles its row, so a crash or a repeated promotion creates none twice.
import { requireWritable } from '../../replica/admission.ts';
import {
  DESCRIBED_READERS,
  type DescribedRow,
  Outcome,
  type ReaderOf,
  settle,
  uncreated,
} from '../../replica/modules/described-readers.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import { CRONS } from '../../replica/modules/schedules/crons.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { Reader } from '../../wire/bytes.ts';
import { nullIf, ProtocolError } from '../../wire/errors.ts';
import { ORIGINAL_LABEL } from '../../wire/groups/group-settings.ts';
import { DEFINE_GROUP } from '../../wire/operations/groups.ts';
import { ReaderKind } from '../../wire/operations/mirror-readers.ts';
import { From } from '../../wire/ops.ts';
import type { NodeService } from '../service.ts';

type Row = DescribedRow<typeof ReaderKind.GROUP | typeof ReaderKind.CRON>;

/** Resolves with a warning for each one that the log refuses. Rejects with ProtocolError if a retry may help. */
export async function createGroupsAndCrons(service: NodeService, replica: LogReplica): Promise<string[]> {
  const warnings: string[] = [];
  requireWritable(replica);
  // The groups are first, because a cron can name one.
  for (const { reader } of replica.modules
    .view(DESCRIBED_READERS)
    .pending(ReaderKind.GROUP, ReaderKind.CRON)) {
    try {
      requireWritable(replica);
      const row = uncreated(replica, reader.kind, reader.name);
      if (row !== undefined) await create(service, replica, row);
    } catch (error) {
      if (!(error instanceof ProtocolError) || error.retriable) throw error;
      const noun = reader.kind === ReaderKind.GROUP ? 'group' : 'cron';
      warnings.push(
        `${replica.name} lacks the ${noun} ${reader.name} until you correct this and promote it again: ${error.message}`,
      );
    }
  }
  await replica.modules.committed(service.deadline());
  return warnings;
}

async function create(service: NodeService, replica: LogReplica, row: Row): Promise<void> {
  const { reader } = row;
  const table = reader.kind === ReaderKind.GROUP ? replica.modules.view(GROUPS) : replica.modules.view(CRONS);
  if (table.get(reader.name) !== undefined) settle(replica, row, Outcome.KEPT);
  else if (reader.kind === ReaderKind.GROUP) await createGroup(service, replica, reader);
  else await replica.context.createDescribedCron!(replica, reader.name);
}

/** The default start of the group is its described offset (features/groups/create.ts). */
function createGroup(
  service: NodeService,
  replica: LogReplica,
  { name, definition }: ReaderOf<typeof ReaderKind.GROUP>,
): Promise<unknown> {
  const { flags, changes } = DEFINE_GROUP.request.read(new Reader(definition));
  const ref = { log: replica.name, logUid: replica.uid, group: name };
  const request = { ...ref, flags, from: From.EARLIEST, value: 0, isDefaultStart: true } as const;
  const unlabeled = { ...changes, labels: { ...changes.labels, [ORIGINAL_LABEL]: null } };
  return service.asServer((logs) =>
    logs
      .invoke(DEFINE_GROUP, { ...request, changes })
      // The group's own labels may leave no room for its original settings.
      .catch((error: ProtocolError) =>
        error.detail?.field === 'labels'
          ? logs.invoke(DEFINE_GROUP, { ...request, changes: unlabeled })
          : Promise.reject(error),
      )
      .catch(nullIf('GROUP_EXISTS')),
  );
}
