// The requests of Kafka's clients, decoded and served by a node inside this process.
import { createGroupsLog } from '../../src/kafka/coordinator/log.ts';
import { CALLS } from '../../src/kafka/coordinator/messages.ts';
import { KAFKA_COORDINATE } from '../../src/kafka/leader/operations.ts';
import { encodeMessage } from '../../src/kafka-wire/schema.ts';
import type { KafkaApi } from '../../src/kafka/requests/api.ts';
import { API_VERSIONS, APIS } from '../../src/kafka/requests/api-versions.ts';
import { topicIdOf } from '../../src/kafka/topics/ids.ts';
import { FilePolicy, SERVER_IDENTITY } from '../../src/serve/permissions/policy.ts';
import { parseRules } from '../../src/serve/permissions/rules.ts';
import { KAFKA_GROUPS_LOG } from '../../src/wire/hidden-logs.ts';
import { encodeBatch } from '../kafka/support/batches.ts';
import {
  encodeRequest,
  fetchRequest,
  type KafkaClient,
  plainCredentials,
  produceRequest,
  withSize,
} from '../kafka/support/client.ts';
import { joinRequest } from '../kafka/support/groups.ts';
import { SimulatedNode, track } from '../kafka/support/node.ts';
import { createTopic } from '../kafka/support/server.ts';
import type { Target } from './fuzzer.ts';
import type { Mutator } from './mutator.ts';

const LOG = 'fuzz-1';
const LOG_ID = topicIdOf(LOG);
const OTHER_ID = topicIdOf('fuzz-2');
const POLICY = ['produce', 'consume', 'admin']
  .map((grant) => `p, fuzz, fuzz*, ${grant}\np, honest, *, ${grant}`)
  .join('\n');
/** After this many inputs a new node takes over, because what was stored fills the memory. */
const INPUTS_MAX = 200;
const REQUESTS_MAX = 8;
const WAIT_MS_MAX = 30_000;
/** A join can wait until the longest session of a silent member has ended. */
const JOIN_WAITS_MAX = 1_800_000 / WAIT_MS_MAX;

const NUMBERS = [
  0,
  1,
  2,
  3,
  5,
  -1,
  -2,
  -3,
  999,
  2 ** 15,
  2 ** 31 - 1,
  2 ** 31,
  2 ** 32,
  2 ** 53 - 1,
  2 ** 53,
  2 ** 62,
  -(2 ** 63),
];
const TEXTS = [
  ...[
    '',
    LOG,
    'fuzz-2',
    'honest',
    'compact',
    'fuzz-table',
    'g',
    'm',
    '.',
    '../x',
    '$group',
    `${LOG}.schedule`,
    '\0\n',
    '😀'.repeat(127),
  ],
  ...['fuzz'.padEnd(200, 'n'), 'fuzz'.padEnd(201, 'n'), 'n'.repeat(32_767), ...NUMBERS.map(String)],
];

const MEMBER = { group: 'g', generation: 1, memberId: 'm' };
const partitionOf = (partition: unknown): object => ({ topics: [{ name: LOG, partitions: [partition] }] });
const CONFIGS = Object.entries({
  'retention.ms': '1000',
  'retention.bytes': '-1',
  'segment.bytes': '2097152',
  'cleanup.policy': 'delete',
  'delete.retention.ms': '1000',
}).map(([name, value]) => ({ name, value }));

/** A valid request for each API that has fields. */
const SAMPLES: Readonly<Record<string, object>> = {
  Produce: produceRequest(LOG, encodeBatch(['a', { key: 'k', value: null }], { producerId: 7 })),
  Fetch: { ...fetchRequest({ [LOG]: 0, 'fuzz-2': 0 }, { maxWaitMs: 500 }), sessionId: 0 },
  ListOffsets: partitionOf({ index: 0, timestamp: 0 }),
  Metadata: { topics: [LOG, 'fuzz-2'], allowsCreation: true },
  OffsetCommit: { ...MEMBER, ...partitionOf({ index: 0, offset: 0 }) },
  OffsetFetch: { group: 'g', ...partitionOf(0) },
  FindCoordinator: { key: 'g', keyType: 0 },
  JoinGroup: joinRequest('g', [LOG, 'fuzz-2'], MEMBER.memberId),
  Heartbeat: MEMBER,
  LeaveGroup: MEMBER,
  SyncGroup: MEMBER,
  DescribeGroups: { names: ['g'] },
  ConsumerGroupHeartbeat: {
    ...{ group: 'k', memberId: 'm', memberEpoch: 0, rebalanceTimeoutMs: 1_000, topics: [LOG] },
    owned: [{ id: LOG_ID, partitions: [0] }],
  },
  ConsumerGroupDescribe: { names: ['k'] },
  DeleteGroups: { names: ['g'] },
  SaslHandshake: { mechanism: 'PLAIN' },
  SaslAuthenticate: { credentials: plainCredentials('token') },
  CreateTopics: {
    topics: [
      {
        name: 'fuzz-2',
        partitionCount: 1,
        replicationFactor: 1,
        configs: CONFIGS,
      },
    ],
    timeoutMs: 1_000,
    validateOnly: false,
  },
  CreatePartitions: { topics: [{ name: LOG, count: 1 }], timeoutMs: 1_000, validateOnly: false },
  DeleteTopics: { names: ['fuzz-2'], timeoutMs: 1_000 },
  InitProducerId: { transactionalId: '', transactionTimeoutMs: 0 },
  DescribeAcls: {
    type: 2,
    name: LOG,
    patternType: 3,
    principal: 'User:a',
    host: '*',
    operation: 1,
    permission: 1,
  },
  AlterPartitionReassignments: { timeoutMs: 0, ...partitionOf({ index: 0, replicas: [0] }) },
  ListPartitionReassignments: { timeoutMs: 0, topics: [{ name: LOG, partitions: [0] }] },
  DescribeConfigs: { resources: [{ type: 2, name: LOG, keys: ['retention.ms'] }] },
  AlterConfigs: { resources: [{ type: 2, name: LOG, configs: CONFIGS }], validateOnly: false },
  IncrementalAlterConfigs: {
    resources: [{ type: 2, name: LOG, configs: CONFIGS.map((config) => ({ ...config, operation: 0 })) }],
    validateOnly: false,
  },
  DeleteRecords: { ...partitionOf({ index: 0, offset: 1 }), timeoutMs: 1_000 },
  OffsetDelete: { group: 'g', ...partitionOf(0) },
  DescribeLogDirs: partitionOf(0),
};

/** The fields that replace those of a sample from the given version on. */
const NEWER_SAMPLES: Readonly<Record<string, readonly [number, object]>> = {
  Fetch: [13, fetchRequest({ [LOG_ID]: 0, [OTHER_ID]: 0 }, { maxWaitMs: 500, minBytes: 100 })],
  Metadata: [10, { topics: [{ id: LOG_ID }, { id: OTHER_ID }, 'fuzz-2'] }],
  DeleteTopics: [6, { names: [{ id: OTHER_ID }, 'fuzz-2'] }],
  OffsetFetch: [
    8,
    {
      groups: [
        { group: 'g', ...partitionOf(0) },
        { group: 'a::b', topics: [] },
      ],
    },
  ],
  FindCoordinator: [4, { keys: ['g', 'h'] }],
  LeaveGroup: [3, { members: [{ memberId: 'm' }, { memberId: '', instanceId: 'i' }] }],
  ListGroups: [4, { states: ['Stable'], types: ['classic'] }],
};

/** Valid tagged fields, and some with an extreme count, tag or size. */
const TAGGED_FIELDS = [
  '010003616263',
  '020100ff7f0100',
  '0100ffffffff0f',
  'ffffffff0f',
  '8080808080',
  '8000',
].map((hex) => Buffer.from(hex, 'hex'));
const NO_TAGGED_FIELDS = Buffer.of(0);

/** Replaces some values with extreme ones, so that the request is well formed and reaches its handler. */
function vary(value: unknown, mutator: Mutator): unknown {
  const isChanged = mutator.chance(0.15);
  if (Buffer.isBuffer(value)) return isChanged ? mutator.spoil(value) : value;
  if (Array.isArray(value)) {
    const elements = isChanged ? mutator.pick([null, [], [...value, ...value, ...value]]) : value;
    return elements?.map((element) => vary(element, mutator)) ?? null;
  }
  if (typeof value === 'object')
    return Object.fromEntries(Object.entries(value!).map(([key, field]) => [key, vary(field, mutator)]));
  if (!isChanged) return value;
  return typeof value === 'boolean'
    ? !value
    : mutator.pick<unknown>(typeof value === 'number' ? NUMBERS : TEXTS);
}

function makeRequest(api: KafkaApi<unknown, unknown>, mutator: Mutator): Buffer {
  const version = mutator.prng.between(...api.versions);
  const clientId = mutator.chance(0.1) ? mutator.pick(TEXTS) : 'fuzz';
  const [newerVersion, newer] = NEWER_SAMPLES[api.name] ?? [Infinity, {}];
  const sample = { ...SAMPLES[api.name], ...(version >= newerVersion && newer) };
  const taggedFields = (): Buffer => (mutator.chance(0.05) ? mutator.pick(TAGGED_FIELDS) : NO_TAGGED_FIELDS);
  const request = encodeRequest(api, vary(sample, mutator), { version, clientId, taggedFields });
  return mutator.chance(0.15) ? withSize(mutator.spoil(request.subarray(4))) : request;
}

/** A node, and a client whose log nobody else may touch. */
class Subject {
  static #current: Subject | null = null;
  readonly #node: SimulatedNode;
  readonly #honest: KafkaClient;
  #inputs = 0;

  static async current(): Promise<Subject> {
    if (Subject.#current !== null && Subject.#current.#inputs < INPUTS_MAX) return Subject.#current;
    const node = await SimulatedNode.start({ policy: new FilePolicy(parseRules(POLICY)) });
    Subject.#current = new Subject(node);
    // This loads compaction, for which an input would otherwise wait in real time.
    const configs = [{ name: 'cleanup.policy', value: 'compact' }];
    await node.finish(createTopic(Subject.#current.#honest, { name: 'fuzz-table', configs }));
    return Subject.#current;
  }

  constructor(node: SimulatedNode) {
    this.#node = node;
    this.#honest = node.connect('honest').client;
  }

  /** An input must work on any node, so the member has a fixed id, which a client could not choose. */
  async #addMember(): Promise<void> {
    const node = this.#node;
    const { service } = node.world;
    const logs = service.open(SERVER_IDENTITY);
    const send = (call: string, body: Buffer): Promise<unknown> =>
      logs.invoke(KAFKA_COORDINATE, { log: KAFKA_GROUPS_LOG, group: 'g', identity: 'fuzz', call, body });
    const member = { memberId: MEMBER.memberId, instanceId: null, clientId: '', clientHost: '' };
    const timeouts = { sessionMs: 300_000, rebalanceMs: 300_000 };
    const join = { ...joinRequest('g', [LOG]), ...member, ...timeouts, topics: [LOG], owned: [] };
    await node.run(createGroupsLog(service));
    await node.run(send('leave', encodeMessage(CALLS.leave.request, member)));
    // The join waits if an earlier input has left a member behind.
    track(
      send(
        'join',
        encodeMessage(CALLS.join.request, { ...join, isNew: true, ticket: 0, subscriptionsMax: -1 }),
      ),
    );
    await node.settle();
    logs.end();
  }

  async take(input: Buffer): Promise<void> {
    const node = this.#node;
    await node.run(this.#honest.createTopics('honest', LOG));
    await this.#addMember();
    const connection = node.connect('fuzz');
    connection.client.socket.write(input);
    await node.advance(250);
    connection.client.socket.end();
    await node.settle();
    // The server sees the FIN only after the requests before it, and each of those may wait for records.
    for (let i = 0; i < REQUESTS_MAX + JOIN_WAITS_MAX && !connection.isFinished; i++)
      await node.advance(WAIT_MS_MAX, WAIT_MS_MAX);
    if (!connection.isFinished) throw new Error('the connection does not end');
    connection.destroy();
    const { error, offset } = await node.run(this.#honest.produce('honest', ['a']));
    if (offset !== this.#inputs++) throw new Error(`another client got error ${error} and offset ${offset}`);
    // Members outlive their connections.
    if (node.chargedBytes !== node.front.coordinator.bytes || node.waitingReads.count !== 0)
      throw new Error(`${node.chargedBytes} bytes and ${node.waitingReads.count} waits are left`);
  }
}

export const kafkaRequests: Target = {
  name: 'kafka-requests',
  inputsInTest: 60,
  make(mutator) {
    const apis = [...APIS.values()].filter((api) => api !== API_VERSIONS || mutator.chance(0.3));
    const requests = Array.from({ length: 1 + mutator.prng.next(REQUESTS_MAX) }, () =>
      makeRequest(mutator.pick(apis), mutator),
    );
    return mutator.chance(0.05) ? mutator.spoil(Buffer.concat(requests)) : Buffer.concat(requests);
  },
  async take(input) {
    // A bug in a handler ends the server through an unhandled rejection.
    let onRejection = (_error: unknown): void => {};
    const crashed = new Promise<never>((_, reject) => {
      onRejection = reject;
    });
    process.on('unhandledRejection', onRejection);
    try {
      await Promise.race([crashed, (await Subject.current()).take(input)]);
    } finally {
      process.off('unhandledRejection', onRejection);
    }
  },
};
