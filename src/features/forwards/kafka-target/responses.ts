// Classifies Kafka's response to one batch, and explains its error codes. Pure.
import { KafkaCode } from '../../../kafka-wire/errors.ts';
import type { Rejection } from '../../../replica/modules/forwards/forward-redrive.ts';
import type { Failure } from '../retries.ts';
import type { BatchResponse } from './client.ts';

export type Verdict =
  | 'acknowledged'
  /** A record in the batch is the cause, or the batch's size. Only this verdict can lead to a dead letter. */
  | 'refused'
  /** The producer id cannot send this batch any more. */
  | 'unsequenced'
  /** The attempt stored nothing, and is retried. */
  | 'not stored'
  /** The attempt may have stored the batch, and is retried. */
  | 'unknown';

const VERDICTS: ReadonlyMap<number, Verdict> = new Map([
  [KafkaCode.NONE, 'acknowledged'],
  [KafkaCode.MESSAGE_TOO_LARGE, 'refused'],
  [KafkaCode.RECORD_LIST_TOO_LARGE, 'refused'],
  [KafkaCode.INVALID_TIMESTAMP, 'refused'],
  [KafkaCode.INVALID_RECORD, 'refused'],
  [KafkaCode.OUT_OF_ORDER_SEQUENCE_NUMBER, 'unsequenced'],
  // This code does not prove that the earlier batch was replicated.
  [KafkaCode.DUPLICATE_SEQUENCE_NUMBER, 'unsequenced'],
  [KafkaCode.INVALID_PRODUCER_EPOCH, 'unsequenced'],
  [KafkaCode.UNKNOWN_PRODUCER_ID, 'unsequenced'],
  [KafkaCode.NOT_ENOUGH_REPLICAS, 'not stored'],
  [KafkaCode.TOPIC_AUTHORIZATION_FAILED, 'not stored'],
  [KafkaCode.CLUSTER_AUTHORIZATION_FAILED, 'not stored'],
]);

export const NO_IDEMPOTENCE =
  "If the service has no idempotent producers, set the forward's idempotence to false";
const REPLICAS = "Restart the partition's brokers, or check the topic's min.insync.replicas";

const ADVICE: ReadonlyMap<number, string> = new Map([
  [KafkaCode.UNKNOWN_TOPIC_OR_PARTITION, 'Create the topic in Kafka, because a forward never creates it'],
  [KafkaCode.NOT_ENOUGH_REPLICAS, REPLICAS],
  [KafkaCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND, REPLICAS],
  [KafkaCode.TOPIC_AUTHORIZATION_FAILED, "Grant the forward's user Write and DescribeConfigs on the topic"],
  [
    KafkaCode.CLUSTER_AUTHORIZATION_FAILED,
    "Grant the forward's user Write on the topic, or IdempotentWrite on the cluster",
  ],
  [KafkaCode.UNSUPPORTED_VERSION, NO_IDEMPOTENCE],
  [KafkaCode.UNSUPPORTED_FOR_MESSAGE_FORMAT, NO_IDEMPOTENCE],
  [KafkaCode.UNSUPPORTED_COMPRESSION_TYPE, "Remove the forward's compression"],
]);

export function verdictOf(response: BatchResponse): Verdict {
  if (response.kind === 'failure') return response.wasSent ? 'unknown' : 'not stored';
  return VERDICTS.get(response.code) ?? 'unknown';
}

export function hasKafkaCode(response: BatchResponse | null, code: number): boolean {
  return response?.kind === 'response' && response.code === code;
}

export function isAboutSize(response: BatchResponse): boolean {
  return [KafkaCode.MESSAGE_TOO_LARGE, KafkaCode.RECORD_LIST_TOO_LARGE].some((code) =>
    hasKafkaCode(response, code),
  );
}

export function nameOfCode(code: number): string {
  return Object.entries(KafkaCode).find(([, known]) => known === code)?.[0] ?? `error ${code}`;
}

/** Describes an error code in the response to `what`, with a remedy if one is known. */
export function explainCode(code: number, what: string): string {
  const advice = ADVICE.get(code);
  return `Kafka responded to ${what} with ${nameOfCode(code)}${advice === undefined ? '' : `. ${advice}`}`;
}

export function failureOf(partition: number, response: BatchResponse): Failure {
  if (response.kind === 'failure') return { kind: 'retrying', message: response.message };
  const { code, text, throttleMs } = response;
  const message = `Kafka responded with ${nameOfCode(code)} for partition ${partition}`;
  return { kind: 'retrying', message, quote: text, advice: ADVICE.get(code) ?? '', pauseMsMin: throttleMs };
}

export function rejectionOf(response: BatchResponse & { kind: 'response' }): Rejection {
  const answer =
    response.text || (isAboutSize(response) ? "the record is larger than the topic's max.message.bytes" : '');
  return { reason: 'refused', status: nameOfCode(response.code), answer };
}
