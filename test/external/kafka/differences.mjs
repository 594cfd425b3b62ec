// The scenarios in which sidelog differs from Kafka, each with sidelog's result. A number is an error code, a function
// gives the result for a client.
// docs/reference/kafka.md lists the same differences for users.
import * as zlib from 'node:zlib';

/** aiokafka reports an error code that it does not know as -1. */
const newerCode = (code) => (client) => (client === 'aiokafka' ? -1 : code);

export const DIFFERENCES = {
  zstd: zlib.zstdDecompressSync === undefined ? newerCode(76) : 'ok',
  'a transactional producer': (client) => (client === 'kafkajs' ? /Failed to find group coordinator/ : 53),
  'a search by time among records with old timestamps': 0,
  'a topic with LogAppendTime': 40,
  'a client that may only produce to some topics': { allowedTopic: 'ok', otherTopic: 29, group: 30 },
  'kafka-topics adds a partition': /is a plain log with 1 partition/,
  'kafka-delete-records inside a batch': 2,

  'a batch with a base offset': 'offset 0',
  'a batch with gaps between its offsets': 87,
  'a batch with LogAppendTime': 32,
  'a batch with an unknown codec': 76,
  'a batch that is not the gzip that it declares': 87,
  'a timestamp that is a day ahead': 'offset 0',
  'a reused sequence with other records': 45,
  'a commit of -2, read back': 0,
  'commit metadata of 4,097 bytes': { error: 0, offset: 1, metadata: '' },
  "a commit for another member's partition": { error: 0, position: 0, heartbeat: 0 },
  "a static member's heartbeat with an empty member id": 25,
  'two kafkajs members with different topics': [['a'], ['b']],
};
