// Kafka's error codes, and the code that stands for each of sidelog's errors.
import { ErrorCode, ProtocolError } from '../wire/errors.ts';

export const KafkaCode = {
  NONE: 0,
  OFFSET_OUT_OF_RANGE: 1,
  CORRUPT_MESSAGE: 2,
  UNKNOWN_TOPIC_OR_PARTITION: 3,
  LEADER_NOT_AVAILABLE: 5,
  NOT_LEADER_OR_FOLLOWER: 6,
  REQUEST_TIMED_OUT: 7,
  MESSAGE_TOO_LARGE: 10,
  OFFSET_METADATA_TOO_LARGE: 12,
  COORDINATOR_LOAD_IN_PROGRESS: 14,
  COORDINATOR_NOT_AVAILABLE: 15,
  INVALID_TOPIC_EXCEPTION: 17,
  RECORD_LIST_TOO_LARGE: 18,
  NOT_ENOUGH_REPLICAS: 19,
  NOT_ENOUGH_REPLICAS_AFTER_APPEND: 20,
  INVALID_REQUIRED_ACKS: 21,
  ILLEGAL_GENERATION: 22,
  INCONSISTENT_GROUP_PROTOCOL: 23,
  INVALID_GROUP_ID: 24,
  UNKNOWN_MEMBER_ID: 25,
  INVALID_SESSION_TIMEOUT: 26,
  REBALANCE_IN_PROGRESS: 27,
  TOPIC_AUTHORIZATION_FAILED: 29,
  GROUP_AUTHORIZATION_FAILED: 30,
  CLUSTER_AUTHORIZATION_FAILED: 31,
  INVALID_TIMESTAMP: 32,
  UNSUPPORTED_SASL_MECHANISM: 33,
  ILLEGAL_SASL_STATE: 34,
  UNSUPPORTED_VERSION: 35,
  TOPIC_ALREADY_EXISTS: 36,
  INVALID_PARTITIONS: 37,
  INVALID_REPLICATION_FACTOR: 38,
  INVALID_REPLICA_ASSIGNMENT: 39,
  INVALID_CONFIG: 40,
  INVALID_REQUEST: 42,
  UNSUPPORTED_FOR_MESSAGE_FORMAT: 43,
  POLICY_VIOLATION: 44,
  OUT_OF_ORDER_SEQUENCE_NUMBER: 45,
  DUPLICATE_SEQUENCE_NUMBER: 46,
  INVALID_PRODUCER_EPOCH: 47,
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED: 53,
  SECURITY_DISABLED: 54,
  KAFKA_STORAGE_ERROR: 56,
  SASL_AUTHENTICATION_FAILED: 58,
  UNKNOWN_PRODUCER_ID: 59,
  NON_EMPTY_GROUP: 68,
  GROUP_ID_NOT_FOUND: 69,
  FETCH_SESSION_ID_NOT_FOUND: 70,
  UNSUPPORTED_COMPRESSION_TYPE: 76,
  MEMBER_ID_REQUIRED: 79,
  GROUP_MAX_SIZE_REACHED: 81,
  FENCED_INSTANCE_ID: 82,
  NO_REASSIGNMENT_IN_PROGRESS: 85,
  GROUP_SUBSCRIBED_TO_TOPIC: 86,
  INVALID_RECORD: 87,
  UNKNOWN_TOPIC_ID: 100,
  FENCED_MEMBER_EPOCH: 110,
  UNRELEASED_INSTANCE_ID: 111,
  UNSUPPORTED_ASSIGNOR: 112,
  STALE_MEMBER_EPOCH: 113,
  INVALID_REGULAR_EXPRESSION: 128,
} as const;
export type KafkaCode = (typeof KafkaCode)[keyof typeof KafkaCode];

/** An error that a response reports. */
export class KafkaError extends Error {
  override name = 'KafkaError';
  readonly code: KafkaCode;

  constructor(code: KafkaCode, message = '') {
    super(message);
    this.code = code;
  }
}

/**
 * An error that an operator or a developer has to resolve. The server logs each message once, because many
 * responses have no field for it and many clients do not show it.
 */
export class KafkaRefusal extends KafkaError {}

/** The input ends too early or breaks the encoding. */
export class MalformedError extends Error {
  override name = 'MalformedError';
}

/** A response cannot report this error, so the connection is closed. */
export class FatalRequestError extends Error {
  override name = 'FatalRequestError';
}

const COMMON_CODES: ReadonlyMap<number, KafkaCode> = new Map([
  [ErrorCode.LOG_NOT_FOUND, KafkaCode.UNKNOWN_TOPIC_OR_PARTITION],
  [ErrorCode.LOG_EXISTS, KafkaCode.TOPIC_ALREADY_EXISTS],
  [ErrorCode.FORBIDDEN, KafkaCode.TOPIC_AUTHORIZATION_FAILED],
  [ErrorCode.OFFSET_OUT_OF_RANGE, KafkaCode.OFFSET_OUT_OF_RANGE],
]);

const REFUSAL_CODES: ReadonlyMap<number, KafkaCode> = new Map([
  // After UNSUPPORTED_VERSION, Java's producer would stay unusable even once the cluster is upgraded.
  [ErrorCode.UNSUPPORTED_FEATURE, KafkaCode.POLICY_VIOLATION],
  [ErrorCode.INVALID_ARGUMENT, KafkaCode.INVALID_REQUEST],
  [ErrorCode.BATCH_TOO_LARGE, KafkaCode.MESSAGE_TOO_LARGE],
  [ErrorCode.UNSUPPORTED_COMPRESSION, KafkaCode.UNSUPPORTED_COMPRESSION_TYPE],
  [ErrorCode.CORRUPT_BATCH, KafkaCode.CORRUPT_MESSAGE],
  [ErrorCode.DATA_LOSS, KafkaCode.CORRUPT_MESSAGE],
]);

/**
 * Converts a rejection of the typed service. Errors without an equivalent get the code `transient`, after which the
 * client retries that kind of request. Any other exception is a bug, and is thrown again.
 */
export function toKafkaError(error: unknown, transient: KafkaCode): KafkaError {
  if (error instanceof KafkaError) return error;
  if (!(error instanceof ProtocolError)) throw error;
  // This node had not heard of the topic's partitions when it chose the log.
  if (error.detail.reason === 'partitioned') return new KafkaError(transient, error.message);
  const refusal = REFUSAL_CODES.get(error.status);
  if (refusal !== undefined) return new KafkaRefusal(refusal, error.message);
  // Only a quota has a retry delay. Clients show nothing but the transient code, so the server logs the reason.
  if (error.status === ErrorCode.OVERLOADED && error.retryAfterMs > 0)
    return new KafkaRefusal(transient, error.message);
  return new KafkaError(COMMON_CODES.get(error.status) ?? transient, error.message);
}

/**
 * Converts the rejection of an append. Clients assume that nothing was stored after every code except
 * REQUEST_TIMED_OUT, so an unknown outcome must get that one.
 */
export function toProduceError(error: unknown): KafkaError {
  if (!(error instanceof ProtocolError)) return toKafkaError(error, KafkaCode.REQUEST_TIMED_OUT);
  const { status, message } = error;
  if (error.outcomeUnknown || status === ErrorCode.CANCELED)
    return new KafkaError(KafkaCode.REQUEST_TIMED_OUT, message);
  if (status === ErrorCode.STORAGE_FULL || status === ErrorCode.LOG_STOPPED)
    return new KafkaError(KafkaCode.KAFKA_STORAGE_ERROR, message);
  return toKafkaError(error, KafkaCode.NOT_LEADER_OR_FOLLOWER);
}
