// The responses that a forward gets from a broker of Kafka.
import { timeRulesOf, timeToSend } from '../../src/features/forwards/kafka-target/times.ts';
import * as apis from '../../src/features/forwards/targets/kafka/apis.ts';
import { decodeResponse, ResponseFrames } from '../../src/features/forwards/targets/kafka/frames.ts';
import { scram } from '../../src/features/forwards/targets/kafka/sasl.ts';
import { MalformedError } from '../../src/kafka-wire/errors.ts';
import {
  API_VERSIONS_LAYOUT,
  SASL_AUTHENTICATE_LAYOUT,
  SASL_HANDSHAKE_LAYOUT,
} from '../../src/kafka-wire/messages.ts';
import { KAFKA_ROUNDS, KafkaChangeKind } from '../../src/replica/modules/forwards/kafka-rounds.ts';
import { Writer } from '../../src/wire/bytes.ts';
import { encodeResponse, RESPONSES, TOPIC } from '../features/forwards/kafka/responses.ts';
import type { Target } from './fuzzer.ts';

const NOW_MS = 1_800_000_000_000;
const LOGIN = { mechanism: 'scram-sha-256', user: 'ada', password: 'secret' } as const;
const STORED = { digest: '00'.repeat(16), letter: 0, openedAt: 0, aheadMsMax: 0, partition: 0, sequence: 0 };

/** Whatever the client accepts from a broker must fit the replicated state, whose encoder asserts its limits. */
function store(fields: object): void {
  const destination = { clusterId: '', topic: TOPIC, topicId: STORED.digest };
  const letter = { ...STORED, destination, producer: null, ...fields };
  const row = { ...KAFKA_ROUNDS.create().get('out'), letter };
  KAFKA_ROUNDS.codec.write(new Writer(), { kind: KafkaChangeKind.PUT, row });
}

function checkConfigs(configs: ReadonlyMap<string, string> | null): void {
  for (const timeMs of [0, NOW_MS, Number.MAX_SAFE_INTEGER]) {
    const sentMs = timeToSend(timeMs, timeRulesOf(configs, false), NOW_MS);
    if (!Number.isSafeInteger(sentMs) || sentMs < 0)
      throw new TypeError(`the timestamp ${timeMs} becomes ${sentMs}`);
  }
}

/** Each request, with what the client does with its response. */
const CASES = [
  [{ ...API_VERSIONS_LAYOUT, versions: [0, 0] }, () => {}],
  [{ ...SASL_HANDSHAKE_LAYOUT, versions: [1, 1] }, () => {}],
  [
    { ...SASL_AUTHENTICATE_LAYOUT, versions: [0, 2] },
    ({ challenge }) => scram(LOGIN, async () => String(challenge), 'nonce'),
  ],
  [apis.METADATA, (response) => store({ destination: apis.readMetadata(response, TOPIC, 'id').destination })],
  [apis.DESCRIBE_CONFIGS, (response) => checkConfigs(apis.readConfigs(response, TOPIC))],
  [apis.INIT_PRODUCER_ID, (response) => store({ producer: apis.readProducerId(response) })],
  [apis.PRODUCE, (response) => apis.readProduced(response, TOPIC, [0])],
] as const;

/** An input is the index of a case, a version, the size of the chunks, and then the bytes from the broker. */
export const kafkaResponses: Target = {
  name: 'kafka-responses',
  make(mutator) {
    const index = mutator.prng.next(CASES.length);
    const [layout] = CASES[index]!;
    const version = mutator.prng.between(layout.versions[0], layout.versions[1]);
    const frame = mutator.spoil(
      encodeResponse({ layout, version, correlationId: 0 }, RESPONSES[layout.name]),
    );
    // With a valid size, the fields are read.
    if (frame.length >= 4 && mutator.chance(0.9)) frame.writeUInt32BE(frame.length - 4);
    return Buffer.concat([Buffer.of(index, version, mutator.pick([1, 7, 255])), frame]);
  },
  async take(input) {
    const [index, version, chunkSize] = input;
    const [layout, use] = CASES[index]!;
    const frames = new ResponseFrames();
    const responses: unknown[] = [];
    try {
      for (let at = 3; at < input.length; at += chunkSize) {
        for (const frame of frames.push(input.subarray(at, at + chunkSize)))
          responses.push(decodeResponse({ layout, version, correlationId: 0 }, frame));
      }
    } catch (error) {
      // Any other error would end the process, because it is thrown in a socket's handler.
      if (!(error instanceof MalformedError)) throw error;
    }
    try {
      for (const response of responses) await use(response);
    } catch (error) {
      // A plain Error is a refusal, whose message status shows.
      if (error.constructor !== Error || 'code' in error) throw error;
    }
  },
};
