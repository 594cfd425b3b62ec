// Every known difference from Kafka. `npm run reference` generates the reference's list from this table.
//
// - `scenarios` has sidelog's result for each scenario that shows the difference. A number is an error code, and a
//   function gives the result for a client.
// - `matches` recognizes the difference in the differential test (differential/comparison.ts). That test then deletes
//   the topic, unless `keepsState` says that both servers still have the same state.
import * as zlib from 'node:zlib';

/** aiokafka reports an error code that it does not know as -1. */
const newerCode = (code) => (client) => (client === 'aiokafka' ? -1 : code);

const isRefused = ({ kafka, sidelog }) => kafka === 0 && sidelog === 40;

const refuses = (name, value) => (seen) =>
  isRefused(seen) && seen.given.configs.some((config) => config.name === name && config.value === value);

/** Returns the value that a step gives a config in Kafka, or null. */
function valueAfter({ given, topic }, name) {
  const [APPEND, SUBTRACT] = [2, 3];
  const before = given.replaces ? null : (topic.configs[name] ?? null);
  const change = given.configs?.find((config) => config.name === name);
  if (change === undefined) return before;
  const others = (before ?? 'delete').split(',').filter((part) => part !== change.value);
  if (change.operation === APPEND) return [...others, change.value].join();
  return change.operation === SUBTRACT ? others.join() : change.value;
}

export const DIFFERENCES = [
  {
    subject: "Adding partitions to a plain log that Kafka's protocol did not create",
    kafka: 'Done',
    sidelog: 'Error 37 without `--kafka-grow-topics`',
    reason: 'Other clients of the log would stop working.',
  },
  {
    subject: '`message.timestamp.type=LogAppendTime`',
    kafka: 'Accepted',
    sidelog: 'Error 40',
    reason: "A record keeps its producer's timestamp.",
    scenarios: { 'a topic with LogAppendTime': 40 },
    matches: refuses('message.timestamp.type', 'LogAppendTime'),
  },
  {
    subject: 'A limit such as `message.timestamp.after.max.ms`',
    kafka: 'Enforced',
    sidelog: 'Error 40',
    reason: 'The server stores a record with any timestamp.',
    matches: refuses('message.timestamp.after.max.ms', '3600000'),
  },
  {
    subject:
      '`max.compaction.lag.ms` below twice `delete.retention.ms`, or with `compact,delete` twice `retention.ms`',
    kafka: 'Accepted',
    sidelog: 'Error 40',
    reason: 'The log cannot erase a value by that deadline.',
    matches(seen) {
      const policy = valueAfter(seen, 'cleanup.policy') ?? 'delete';
      const retainMs = Number(
        valueAfter(seen, policy === 'compact' ? 'delete.retention.ms' : 'retention.ms') ?? -1,
      );
      const lagMs = Number(valueAfter(seen, 'max.compaction.lag.ms') ?? Infinity);
      return (
        isRefused(seen) &&
        policy.includes('compact') &&
        lagMs < 2 ** 53 &&
        (retainMs < 0 || lagMs < 2 * retainMs)
      );
    },
  },
  {
    subject: 'Changing `cleanup.policy=compact` to another policy',
    kafka: 'Done',
    sidelog: 'Error 40',
    reason: 'Retention would delete current values.',
    matches: (seen) =>
      isRefused(seen) &&
      seen.topic.configs['cleanup.policy'] === 'compact' &&
      valueAfter(seen, 'cleanup.policy') !== 'compact',
  },
  {
    subject: 'The offset of the first new record after a compaction pass',
    kafka: 'The former end',
    sidelog: 'Higher, so a lag can exceed the number of unread records',
    reason: 'The hidden copies of a pass use offsets.',
    matches: ({ step, topic, kafka, sidelog }) =>
      step === 'produce' &&
      topic.configs['cleanup.policy'] === 'compact' &&
      kafka.offset > 0 &&
      sidelog.offset > kafka.offset,
    keepsState: true,
  },
  {
    subject: '`cleanup.policy=compact,delete`',
    kafka: 'Compacts, and refuses a record without a key',
    sidelog: 'Only deletes by retention, and stores such a record',
    reason: 'A log is either compacted or limited by retention.',
    matches: ({ given, topic, kafka, sidelog }) =>
      given.lacksKey &&
      topic.configs['cleanup.policy']?.includes(',') &&
      kafka.error === 87 &&
      sidelog.error === 0,
  },
  {
    subject: 'An invalid config for a missing topic',
    kafka: 'Error 40',
    sidelog: 'Error 3',
    reason: "The checks of a config depend on the topic's settings.",
    matches: ({ step, topic, kafka, sidelog }) =>
      step === 'alter' && topic.partitions.length === 0 && kafka === 40 && sidelog === 3,
    keepsState: true,
  },
  {
    subject: 'A reassignment that moves replicas, or changes the factor of only some partitions',
    kafka: 'Done',
    sidelog: 'Error 39',
    reason: 'The cluster places replicas itself, and a topic has one replication factor.',
  },
  {
    subject: 'A group name, member id or config that is not UTF-8',
    kafka: 'Invalid bytes become U+FFFD',
    sidelog: 'The connection is closed',
    reason: 'Different names would become the same one.',
  },
  {
    subject: 'Automatic creation of a topic that is in the trash',
    kafka: 'Done',
    sidelog: 'Error 3 if the topic had more than `--kafka-partitions`',
    reason: 'Running clients would recreate it with too few partitions.',
    matches: ({ step, topic, sidelog }) =>
      step === 'automatic creation' &&
      topic.partitions.length === 0 &&
      topic.formerCount > 1 &&
      sidelog === 3,
  },
  {
    subject: '`__consumer_offsets` and other internal topics',
    kafka: 'Readable',
    sidelog: 'Error 3; CreateTopics creates an ordinary topic',
    reason: 'Each partition stores its own committed offsets.',
    matches: ({ step, sidelog }) => step === 'internal topic' && sidelog.error === 3,
  },
  {
    subject: '`transactional.id`',
    kafka: 'Transactions',
    sidelog: 'Error 53; kafkajs reports "Failed to find group coordinator"',
    reason: 'Logs commit independently of each other.',
    scenarios: {
      'a transactional producer': (client) =>
        client === 'kafkajs' ? /Failed to find group coordinator/ : 53,
    },
  },
  {
    subject: 'A pattern that the broker must match, under KIP-848',
    kafka: 'Matched',
    sidelog: "Error 128; Java's `subscribe(Pattern)` and the classic protocol match in the client",
    reason: 'A pattern can take exponential time in Node.',
  },
  {
    subject: 'Both group protocols in one group',
    kafka: 'Migrated while the group runs',
    sidelog: 'Error 23 or 69; stop all members before you change `group.protocol`',
    reason: 'The coordinator does not translate between them.',
  },
  {
    subject: 'Plain consumers without a common assignor',
    kafka: 'Error 23',
    sidelog: 'The server assigns ranges',
    reason: 'Such groups worked in earlier releases.',
  },
  {
    subject: 'Members of kafkajs or NestJS with different topics',
    kafka: "Only the leader's topics are read",
    sidelog: 'The server assigns ranges',
    reason: "Their assignors ignore the other members' topics.",
    scenarios: { 'two kafkajs members with different topics': [['a'], ['b']] },
  },
  {
    subject: "A static member's Heartbeat without a member id",
    kafka: 'Error 82, which ends the consumer',
    sidelog: 'Error 25, so it joins again',
    reason: 'No other member has replaced it.',
    scenarios: { "a static member's heartbeat with an empty member id": 25 },
  },
  {
    subject: 'A group name outside [the limits](../kafka.md#limits)',
    kafka: 'Accepted',
    sidelog: 'Error 24',
    reason: 'The name becomes the name of a position.',
  },
  {
    subject: 'zstd',
    kafka: 'Stored',
    sidelog: 'Error 76 before Node 22.15; aiokafka reports `UnknownError`',
    reason: "The server uses Node's codec.",
    scenarios: { zstd: zlib.zstdDecompressSync === undefined ? newerCode(76) : 'ok' },
  },
  {
    subject: 'A commit beyond the end of a `--drop-read` log',
    kafka: 'Stored',
    sidelog: 'Error 42',
    reason: 'The log would delete unread records.',
  },
  {
    subject: 'A search for the highest timestamp after DeleteRecords',
    kafka: 'Can return a deleted record',
    sidelog: 'Returns a record that the topic has',
    reason: 'A consumer cannot read from the offset of a deleted record.',
    matches: ({ step, given, kafka, sidelog }) =>
      step === 'search' &&
      given.timestamp === -3 &&
      kafka.offset < given.start &&
      sidelog.offset >= given.start,
    keepsState: true,
  },
  {
    subject: 'A timestamp a day in the future',
    kafka: 'Error 32',
    sidelog: 'Stored',
    reason: 'Retention does not depend on timestamps.',
    scenarios: { 'a timestamp that is a day ahead': 'offset 0' },
  },
  {
    subject: 'A reused sequence number with other records',
    kafka: 'Acknowledged, but not stored, if the count is the same',
    sidelog: 'Error 45',
    reason: 'An acknowledged record must be stored.',
    scenarios: { 'a reused sequence with other records': 45 },
  },
  {
    subject: 'A consumer that continues at its old offset in a recreated topic',
    kafka: 'Skips that many records',
    sidelog: 'Error 1, once, if it has stayed connected',
    reason: 'The consumer would miss records silently.',
  },
  {
    subject: 'A topic of a classic group is created or recreated',
    kafka: 'The group rebalances if a client notices new partitions',
    sidelog: 'The server begins a rebalance',
    reason: 'The members must drop their old offsets, and read every topic that has returned.',
  },
  {
    subject: 'The id of a recreated topic',
    kafka: 'New',
    sidelog:
      'Unchanged unless it has fewer partitions; DeleteTopics by that id gets error 44 while the earlier topic is in the trash',
    reason: 'A new id stops franz-go permanently.',
    matches: ({ step, given, topic, sidelog }) =>
      step === 'new id' && given.isRecreated && given.count >= topic.formerCount && sidelog === false,
    keepsState: true,
  },
  {
    subject: "A member's commit from an older generation",
    kafka: 'Error 22',
    sidelog:
      'Stored, unless the partition has since gone to another member, or the member has committed it in ' +
      'a later generation',
    reason: 'The next reader would repeat records.',
  },
  {
    subject: "A member's commit in another member's partition",
    kafka: 'Stored',
    sidelog: 'Error 27 or 113; succeeds without effect if the group has already reached that offset',
    reason: "The commit could skip or repeat the other member's records.",
    scenarios: { "a commit for another member's partition": { error: 27, position: 0, heartbeat: 0 } },
  },
  {
    subject: 'A commit from outside a group that has members',
    kafka: 'Error 25',
    sidelog: 'Stored, unless a member subscribes to the topic',
    reason: 'An offset is a position, which other interfaces also write.',
  },
  {
    subject: 'A batch with an unknown codec, or with corrupt compression',
    kafka: 'Error -1',
    sidelog: 'Error 76, or 87',
    reason: 'These codes name the cause.',
    scenarios: { 'a batch with an unknown codec': 76, 'a batch that is not the gzip that it declares': 87 },
  },
  {
    subject: 'A batch with offset gaps, or marked LogAppendTime',
    kafka: 'Stored',
    sidelog: 'Error 87, or 32',
    reason: 'The server assigns offsets, and keeps timestamps.',
    scenarios: { 'a batch with gaps between its offsets': 87, 'a batch with LogAppendTime': 32 },
  },
  {
    subject: 'A batch with a base offset other than 0',
    kafka: 'Error 87',
    sidelog: 'Stored at the end of the log',
    reason: 'The server does not use that field.',
    scenarios: { 'a batch with a base offset': 'offset 0' },
  },
  {
    subject: 'A commit of the offset −2',
    kafka: 'Read back as −2',
    sidelog: "Stores the log's start",
    reason: 'Kafkajs rewinds a group with it, and a position cannot be negative.',
    scenarios: { 'a commit of -2, read back': 0 },
  },
  {
    subject: 'More than 1 MiB of commit metadata in a partition',
    kafka: 'Stored',
    sidelog: 'Error 42',
    reason: 'Every replica keeps the metadata in memory.',
  },
  {
    subject: 'A group of a client that may only produce',
    kafka: 'Error 30 from FindCoordinator',
    sidelog: 'Error 30 when it joins',
    reason: 'Permissions apply to logs, and not to group names.',
    scenarios: {
      'a client that may only produce to some topics': { allowedTopic: 'ok', otherTopic: 29, group: 30 },
    },
  },
];
