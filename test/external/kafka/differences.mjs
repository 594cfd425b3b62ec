// The scenarios in which sidelog differs from Kafka, each with sidelog's result. A number is an error code, a function
// gives the result for a client, and `oneOf` lists the results that a race inside the client can have.
// docs/reference/kafka.md lists the same differences for users.
import * as zlib from 'node:zlib';

/**
 * After ILLEGAL_GENERATION, a member keeps its id, except in aiokafka. librdkafka discards its id when it notices its
 * own session timeout. It misses that timeout if it first reads the response to a heartbeat from before the freeze.
 */
function thawedMember(client) {
  const result = (hasSameId) => ({ position: 3, hasSameId });
  if (client === 'confluent-kafka') return { oneOf: [result(false), result(true)] };
  return result(client !== 'aiokafka');
}

/** aiokafka reports an error code that it does not know as -1. */
const newerCode = (code) => (client) => (client === 'aiokafka' ? -1 : code);

export const DIFFERENCES = {
  zstd: zlib.zstdDecompressSync === undefined ? newerCode(76) : 'ok',
  'a transactional producer': (client) => (client === 'kafkajs' ? /Failed to find group coordinator/ : 53),
  'a search by time among records with old timestamps': 0,
  'group.protocol=consumer': (client) => (client === 'java' ? 35 : /API version not supported/),
  'a frozen member does not move the position back, eager': thawedMember,
  'a frozen member does not move the position back, cooperative': thawedMember,
  'a topic with three partitions': 37,
  'a topic with LogAppendTime': 40,
  'a client that may only produce to some topics': { allowedTopic: 'ok', otherTopic: 29, group: 30 },
  'kafka-topics adds a partition': /must have 1 partition/,
  'kafka-delete-records inside a batch': 2,

  'a batch with a base offset': 'offset 0',
  'a batch with gaps between its offsets': 87,
  'a batch with LogAppendTime': 32,
  'a batch with an unknown codec': 76,
  'a batch that is not the gzip that it declares': 87,
  'a timestamp that is a day ahead': 'offset 0',
  'a reused sequence with other records': 45,
  'a commit of -2, read back': 0,
  'a commit from an unknown member': 22,
  'a heartbeat from an unknown member': 22,
  'a join with an unknown member id': 0,
  'a join of a Connect worker': 23,
};
