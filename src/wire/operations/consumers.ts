// The private ops with which the rest of the server asks about Kafka's consumer groups (kafka/service.ts).
import {
  answer,
  layout,
  list,
  listOf,
  marker,
  name,
  str,
  struct,
  u8,
  u16,
  u64,
  type Values,
} from '../layout.ts';
import { logUidTlv } from '../messages.ts';
import { logOperation } from '../operation.ts';
import { Op } from '../ops.ts';

const member = struct({ memberId: str, clientId: str, clientHost: str, partitions: listOf(u16) });
/** The offset at which a member began to read a partition. */
const start = struct({ index: u16, offset: u64 });
const group = struct({ group: name, state: str, members: list(member), starts: list(start) });
export type ActiveGroup = Values<typeof group>;

/** Lists the members that subscribe to the topic `log`. A client that may not consume the topic sees none. */
export const LIST_CONSUMERS = logOperation({
  op: Op.LIST_CONSUMERS,
  request: layout({ log: name }),
  /** `mayListCommits` is 1 if Kafka groups may exist. */
  response: answer({ groups: list(group), mayListCommits: u8 }),
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: null,
});

const holder = struct({ group: name, memberId: str, clientId: str, clientHost: str });

/** Lists the positions of a log. `holders` remains in the layout for release 0.10, and this build sends none. */
export const KAFKA_GROUPS = logOperation({
  op: Op.KAFKA_GROUPS,
  request: layout(
    { log: name },
    {
      logUid: logUidTlv,
      /** Omits the positions without a Kafka client's commit details. */
      onlyCommitted: marker(3, false),
    },
  ),
  response: answer({ positions: list(struct({ group: name, offset: u64 })), holders: list(holder) }),
  permission: 'consume',
  version: null,
  retry: 'always',
  audit: null,
});

/** The backlog of a consumer in a partition in which it has no position. */
export interface UnreadRecords {
  readonly log: string;
  readonly position: string;
  readonly unread: number;
  /** Whether a member subscribes to the topic. */
  readonly isRunning: boolean;
  readonly isStartKnown: boolean;
}

/** Counts all retained records if the offset at which the group's member began is unknown. */
export function unreadRecordsOf(
  startOffset: number | null,
  { logStart, nextOffset }: { readonly logStart: number; readonly nextOffset: number },
): number {
  return Math.max(0, nextOffset - Math.max(startOffset ?? 0, logStart));
}
