// Gives a new log or topic its declaration (replica/declared-topic.ts), and so decides its id for Kafka's clients.
//
// librdkafka lowers a topic's partition count only if the id changes, but franz-go stops when it sees a new id. A topic
// therefore inherits the id of its predecessor unless it has fewer partitions.
import { isDeepStrictEqual } from 'node:util';
import type { Directory, LogFacts } from '../../node/directory.ts';
import { changedDeclaration, UNDECLARED } from '../../replica/declared-topic.ts';
import type { LogSettings } from '../../replica/settings.ts';
import type { NewDeclaration } from '../../wire/operations/topics.ts';
import { PARTITIONS_MAX } from '../../wire/partitions.ts';

const DELETED_HEADS_MAX = 256;

/** The partitioned topics that each node deleted last, by name. With `--trash-after 0s`, the trash has none of them. */
const deletedHeads = new WeakMap<Directory, Map<string, LogFacts>>();

export function rememberDeletedHead(directory: Directory, head: LogFacts): void {
  if (head.settings.partitionCount === 0) return;
  const heads = deletedHeads.get(directory) ?? new Map<string, LogFacts>();
  heads.delete(head.name);
  heads.set(head.name, head);
  if (heads.size > DELETED_HEADS_MAX) heads.delete(heads.keys().next().value!);
  deletedHeads.set(directory, heads);
}

/** Returns the latest deleted topic of this name that clients may have seen, if the trash still has it. */
export function predecessorOf(directory: Directory, topic: string): LogFacts | null {
  const deleted = directory.listDeleted(topic, true);
  return deleted.find(({ name, settings }) => name === topic && settings.partitionCount !== 0) ?? null;
}

/** Like `predecessorOf`, but also finds a partitioned topic that this node has deleted without a trash. */
function knownPredecessorOf(directory: Directory, topic: string): LogFacts | undefined {
  return predecessorOf(directory, topic) ?? deletedHeads.get(directory)?.get(topic);
}

export function sharesIdWithPredecessor(directory: Directory, topic: string): boolean {
  const predecessor = knownPredecessorOf(directory, topic);
  const saltOf = (log: LogFacts | undefined): number => (log?.settings.declared ?? UNDECLARED).idSalt;
  return predecessor !== undefined && saltOf(predecessor) === saltOf(directory.find(topic)?.log);
}

/** Returns no field if there is nothing to store, as for nearly every log that Kafka's clients do not use. */
export function newDeclaration(
  directory: Directory,
  topic: string,
  count: number,
  asked: NewDeclaration | null = null,
): Pick<LogSettings, 'declared'> {
  const predecessor = knownPredecessorOf(directory, topic);
  const idSalt = idSaltAfter(predecessor, count);
  const declared = changedDeclaration(UNDECLARED, { configs: [], ...asked, idSalt, removed: [] });
  return isDeepStrictEqual(declared, UNDECLARED) ? {} : { declared };
}

function idSaltAfter(predecessor: LogFacts | undefined, count: number): number {
  const { partitionCount = 1, declared = UNDECLARED } = predecessor?.settings ?? {};
  return count < partitionCount ? declared.idSalt + PARTITIONS_MAX : declared.idSalt;
}
