// Lists the committed readers of a log, as its mirrors are told about them.
//
// Invariant: the list includes the readers that the log has only as a description, so a chain of mirrors keeps their records.
import {
  POSITION_KINDS,
  type PositionRow,
  replacesLocal,
  windowAfterPromotion,
} from '../../../replica/modules/described-rules.ts';
import { keyWindowOf } from '../../../replica/idempotency.ts';
import { isCompacted } from '../../../replica/modules/compaction/compaction.ts';
import {
  DESCRIBED_READERS,
  type DescribedReader,
  keyOf,
  Outcome,
  summaryOf,
} from '../../../replica/modules/described-readers.ts';
import { FORWARDS } from '../../../replica/modules/forwards/forwards.ts';
import type { GroupRows } from '../../../replica/modules/groups/group-rows.ts';
import { GROUPS } from '../../../replica/modules/groups/groups.ts';
import { roleOf } from '../../../replica/modules/mirror.ts';
import { MIRROR_POSITIONS } from '../../../replica/modules/mirror-positions.ts';
import { CRONS } from '../../../replica/modules/schedules/crons.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { Writer } from '../../../wire/bytes.ts';
import { COPIED_LABEL, defineGroupRequest, ORIGINAL_LABEL } from '../../../wire/groups/group-settings.ts';
import { GROUP_BY_KEY } from '../../../wire/groups/groups.ts';
import { isDefaultDeadLog } from '../../../wire/groups/log-names.ts';
import { ReaderKind } from '../../../wire/operations/mirror-readers.ts';
import { MirrorRole, SOURCE_READERS } from '../../../wire/operations/mirrors.ts';
import { From } from '../../../wire/ops.ts';
import { originalLabelOf } from '../../groups/original-settings.ts';

export function readersOf(replica: LogReplica): DescribedReader[] {
  const own = [...positionsOf(replica), ...moduleReadersOf(replica)];
  const readers = new Map(own.map((reader) => [keyOf(reader), reader]));
  for (const described of describedBy(replica)) {
    const local = readers.get(keyOf(described)) ?? described;
    // Two readers may share a name, and the slower one needs more records.
    const isSlower = 'offset' in described && 'offset' in local && described.offset < local.offset;
    readers.set(keyOf(described), isSlower ? { ...local, offset: described.offset } : local);
  }
  // The offsets of a table cannot be translated. As constants, they cause no traffic.
  const offsetMax = isCompacted(replica) ? 0 : replica.committedEnd;
  const listed = Array.from(readers.values(), (reader) =>
    'offset' in reader && reader.offset > offsetMax ? { ...reader, offset: offsetMax } : reader,
  );
  return [...listed, summarize(replica, listed)];
}

function summarize(replica: LogReplica, readers: readonly DescribedReader[]): DescribedReader {
  const { modules } = replica.state;
  const isMirror = roleOf(modules) === MirrorRole.MIRROR;
  return {
    kind: ReaderKind.SUMMARY,
    name: '',
    isComplete: !isMirror || summaryOf(modules)?.isComplete === true,
    mirrorPositions: readers.filter(({ kind }) => kind === ReaderKind.MIRROR_POSITION).length,
    idempotencyWindowMs: isMirror ? windowAfterPromotion(replica) : keyWindowOf(replica),
    copiesPositions: false,
  };
}

/** Omits the positions that stand for rows of the log's description. */
function positionsOf({ state: { modules, positions } }: LogReplica): DescribedReader[] {
  const table = modules.of(DESCRIBED_READERS);
  const forwards = table.list(ReaderKind.FORWARD);
  const standsForForwards = forwards.some(
    ({ outcome }) => outcome === Outcome.PENDING || outcome === Outcome.AWAITED,
  );
  const isMirror = roleOf(modules) === MirrorRole.MIRROR;
  return [...positions.values()].flatMap((position): DescribedReader[] => {
    const { name, offset, details } = position;
    const row = POSITION_KINDS.map((kind): PositionRow | undefined => table.get(kind, name)).find(Boolean);
    if (isMirror && row?.outcome === Outcome.PENDING && replacesLocal(modules, row, position)) return [];
    if (name === SOURCE_READERS && standsForForwards) return [];
    if (modules.of(MIRROR_POSITIONS).names.has(name))
      return [{ kind: ReaderKind.MIRROR_POSITION, name, offset }];
    return [{ kind: ReaderKind.POSITION, name, offset, isKafkaGroup: details !== undefined }];
  });
}

function moduleReadersOf({ name: log, state: { modules } }: LogReplica): DescribedReader[] {
  const forwards = modules.of(FORWARDS).list();
  return [
    ...Array.from(modules.of(GROUPS).groups(), (group) => describeGroup(log, group)),
    ...forwards.map(({ name, position }) => ({ kind: ReaderKind.FORWARD, name, offset: position })),
    ...Array.from(modules.of(CRONS).rows(), (row) => ({ kind: ReaderKind.CRON, ...row })),
  ];
}

function describedBy({ state: { modules } }: LogReplica): DescribedReader[] {
  return modules
    .of(DESCRIBED_READERS)
    .list()
    .filter(({ reader }) => reader.kind !== ReaderKind.SUMMARY)
    .flatMap(({ reader, outcome }) =>
      outcome === Outcome.PENDING || outcome === Outcome.AWAITED ? reader : [],
    );
}

function describeGroup(log: string, group: GroupRows): DescribedReader {
  const { name, lowestOffset: offset, letters, deaths, retriedCount } = group;
  const unfinished = group.size - retriedCount + group.skipped.size;
  return {
    kind: ReaderKind.GROUP,
    name,
    offset,
    // A job that was retried from the dead-letter log is stored only there.
    deadJobs: letters.waiting + deaths.length + retriedCount,
    finishedJobs: Math.max(0, group.next - offset - unfinished) + group.canceledAhead.size,
    definition: definitionOf(log, group),
  };
}

/** The label with the original settings lets an application repeat its creation of a group that was altered since. */
function definitionOf(log: string, group: GroupRows): Buffer {
  const { name, config, fairness, resultsMs } = group;
  const { byKey, deadLog, ...settings } = config.settings;
  const changes = {
    ...settings,
    ...config.controls,
    ...fairness,
    resultsMs,
    deadLog: isDefaultDeadLog(deadLog, log, name) ? undefined : deadLog,
    labels: { ...config.labels, [COPIED_LABEL]: null, [ORIGINAL_LABEL]: originalLabelOf(log, group) ?? null },
  };
  const w = new Writer();
  const flags = byKey ? GROUP_BY_KEY : 0;
  defineGroupRequest.write(w, { log, group: name, flags, from: From.EARLIEST, value: 0, changes });
  return w.view();
}
