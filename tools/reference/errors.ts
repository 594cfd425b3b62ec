// The meaning and remedy of every error code, for the reference. The program does not import this file, so its
// text is in no bundle. test/tidy/declarations.test.ts compares it with the codes in use.
import type { ErrorCode } from '../../src/wire/errors.ts';

export interface ErrorExplanation {
  readonly meaning: string;
  readonly remedy: string;
}

export type ErrorExplanations = Readonly<Record<string, ErrorExplanation>>;

/** The statuses of the protocol. The HTTP API and the libraries use the same names. */
export const PROTOCOL_ERRORS: Readonly<Record<keyof typeof ErrorCode, ErrorExplanation>> = {
  MALFORMED: { meaning: 'A frame could not be parsed.', remedy: "Fix the client's encoder." },
  UNSUPPORTED_VERSION: {
    meaning: 'Client and server share no protocol version.',
    remedy: 'Upgrade the older one.',
  },
  UNKNOWN_OP: {
    meaning: 'The server lacks this operation or HTTP route.',
    remedy: 'Check the request, or upgrade the server.',
  },
  OP_NOT_ALLOWED: {
    meaning: "The connection's state forbids this operation.",
    remedy: "Fix the client's handshake.",
  },
  FRAME_TOO_LARGE: { meaning: 'A frame exceeds `--max-frame`.', remedy: 'Send smaller requests.' },
  DUPLICATE_ID: { meaning: 'Two pending requests share an id.', remedy: 'Fix the client.' },
  UNSUPPORTED_FEATURE: {
    meaning: 'The feature is missing or not enabled.',
    remedy: 'Upgrade the server, then run `sidelog upgrade finalize`.',
  },
  TLS_REQUIRED: { meaning: 'The server refuses plaintext from other hosts.', remedy: 'Connect with TLS.' },
  TOO_MANY_INFLIGHT: {
    meaning: 'Too many reads or subscriptions are waiting.',
    remedy: 'Close some, or add a connection.',
  },
  FLOW_CONTROL: { meaning: "A subscription's credit overflowed.", remedy: 'Grant less credit.' },
  SHUTTING_DOWN: { meaning: 'The node is stopping.', remedy: 'Retry, or use another node.' },
  IDLE_TIMEOUT: { meaning: 'The client was silent or too slow.', remedy: 'Reconnect.' },
  CONTROL_FLOOD: {
    meaning: 'The client sent too many frames without effect.',
    remedy: 'Send fewer control frames.',
  },
  WRONG_CLUSTER: { meaning: 'The server belongs to another cluster.', remedy: 'Check the address.' },
  AUTH_REQUIRED: {
    meaning: 'Credentials are missing or no longer valid.',
    remedy: 'Set `SIDELOG_TOKEN`, or present a client certificate.',
  },
  AUTH_FAILED: {
    meaning: 'The server rejected the token or certificate.',
    remedy: 'Check its issuer, expiry and revocation.',
  },
  FORBIDDEN: {
    meaning: 'The client lacks a permission, or its HTTP host or origin is not allowed.',
    remedy: 'Check the policy, `--http-host` and `--http-origin`.',
  },
  LOG_NOT_FOUND: { meaning: 'The log does not exist.', remedy: 'Check the name, or create it.' },
  LOG_EXISTS: { meaning: 'The name is in use.', remedy: 'Alter that log, or choose another name.' },
  INVALID_ARGUMENT: {
    meaning: 'A value is invalid or exceeds a limit.',
    remedy: 'Correct the field that the error names.',
  },
  OFFSET_OUT_OF_RANGE: {
    meaning: 'The offset was trimmed, or is beyond the end.',
    remedy:
      "Read within the reported range. On a compacted log, clear the reader's state and load the table again.",
  },
  CORRUPT_BATCH: {
    meaning: 'A batch has a wrong layout or checksum.',
    remedy: "Fix the producer's encoder.",
  },
  BATCH_TOO_LARGE: {
    meaning: 'A batch has too many bytes or records.',
    remedy: 'Split it, or raise `--max-batch`.',
  },
  UNSUPPORTED_COMPRESSION: {
    meaning: 'The log or reader does not support this compression.',
    remedy: 'Use another, or change `--compressions`.',
  },
  DATA_LOSS: {
    meaning: 'These records are damaged on disk.',
    remedy:
      'Restore a backup, or continue after the reported range. On a compacted log, skipping it can keep deleted keys.',
  },
  CANCELED: {
    meaning: 'The client canceled the request, which had no effect.',
    remedy: 'Resend it if needed.',
  },
  POSITION_NOT_FOUND: { meaning: 'The log has no such position.', remedy: 'Store it first.' },
  LOG_CHANGED: {
    meaning: 'The log was recreated, restored or truncated.',
    remedy: 'Discard its saved offsets and producers.',
  },
  GROUP_NOT_FOUND: { meaning: 'The log has no such group.', remedy: 'Run `sidelog group create`.' },
  GROUP_EXISTS: { meaning: 'The group exists with other settings.', remedy: 'Run `sidelog group alter`.' },
  WRONG_STATE: {
    meaning: "The job's or group's state forbids this action.",
    remedy: 'Check `sidelog job show`.',
  },
  CRON_NOT_FOUND: { meaning: 'The log has no such cron.', remedy: 'Check `sidelog cron list`.' },
  OFFSET_MISMATCH: {
    meaning: 'The log does not end at the expected offset.',
    remedy: 'Read the new records before retrying.',
  },
  FENCED: {
    meaning: 'The fence token is not the current one, or the log is a mirror.',
    remedy: 'Stop writing; another writer took over. For a mirror, append to its source, or promote it.',
  },
  PRODUCER_FENCED: { meaning: 'A newer producer took over this name.', remedy: 'Stop this producer.' },
  SEQ_GAP: {
    meaning: 'An earlier batch of this producer is missing.',
    remedy: 'Resend from the expected sequence number.',
  },
  UNKNOWN_PRODUCER: {
    meaning: 'The log does not remember this producer.',
    remedy: 'Check what was stored, and start a new producer.',
  },
  STORAGE_FULL: {
    meaning: "The disk or the log's budget is full.",
    remedy: 'Free space, or raise the budget.',
  },
  SEQ_REUSED: { meaning: 'Another batch used this sequence number.', remedy: 'Resend batches unchanged.' },
  POSITION_MISMATCH: { meaning: 'The position is not at the expected offset.', remedy: 'Read it again.' },
  LOG_STOPPED: {
    meaning: 'The log has failed, or is a closed stream.',
    remedy: 'Follow the message and `sidelog status`.',
  },
  CURSOR_MISMATCH: {
    meaning: "The origin's cursor is not the expected one.",
    remedy: 'Resume from the reported cursor.',
  },
  IDEMPOTENCY_KEY_REUSED: {
    meaning: 'A different request used this key or append id.',
    remedy: 'Give each request its own.',
  },
  KEY_CHANGED: {
    meaning: 'A key has a newer record than the condition allows.',
    remedy: 'Read the key again.',
  },
  NO_KEY_INDEX: { meaning: 'The log has no key index.', remedy: 'Run `sidelog log alter LOG --key-index`.' },
  NOT_LEADER: { meaning: 'This node does not lead the log.', remedy: 'Retry at the leader.' },
  NO_LEADER: {
    meaning: 'The log has no reachable leader.',
    remedy: 'Retry, and check `sidelog cluster status`.',
  },
  TIMEOUT: { meaning: 'The server did not finish in time.', remedy: 'Retry if the request is idempotent.' },
  LEADERSHIP_LOST: {
    meaning: 'The leader changed during the request.',
    remedy: 'Retry if the request is idempotent.',
  },
  OVERLOADED: { meaning: 'The node is at a limit, or not ready.', remedy: 'Retry with backoff.' },
  BEHIND: { meaning: 'This replica lacks the requested records.', remedy: 'Retry, or use another node.' },
  INTERNAL: { meaning: 'The server failed unexpectedly.', remedy: "Check the server's log." },
};

/** Codes that only HTTP responses have. */
export const HTTP_ERRORS: ErrorExplanations = {
  LINK_INVALID: {
    meaning: 'The link is malformed or wrongly signed.',
    remedy: 'Sign it with a secret that covers the log.',
  },
  LINK_EXPIRED: { meaning: 'The link has expired.', remedy: 'Sign a new one.' },
};

/** Failures that the TypeScript, Python or Go library detects itself. */
export const LIBRARY_ERRORS: ErrorExplanations = {
  CONNECT_FAILED: {
    meaning: 'The client could not connect.',
    remedy: 'Check the server, the address and TLS.',
  },
  CONNECTION_LOST: {
    meaning: 'The connection ended before the response.',
    remedy: 'Retry if the request is idempotent.',
  },
  TIMED_OUT: { meaning: "The client's deadline passed.", remedy: 'Retry if the request is idempotent.' },
  CLIENT_CLOSED: { meaning: 'The application closed the client.', remedy: 'Create a new one.' },
  PROTOCOL_VIOLATION: {
    meaning: 'The response was invalid.',
    remedy: 'Check that the address is a sidelog server.',
  },
  BUFFER_FULL: {
    meaning: "The producer's buffer overflowed (TypeScript).",
    remedy: 'Await `drained()` between appends.',
  },
  PRODUCER_FAILED: {
    meaning: 'An earlier error ended this producer.',
    remedy: 'Fix the cause, and create a new producer.',
  },
  LEASE_LOST: {
    meaning: 'Another worker may have this job (TypeScript, Go).',
    remedy: 'Stop working on it.',
  },
  NO_RESULT: {
    meaning: 'The job has no readable result (Go).',
    remedy: "Check its outcome and the group's `--results`.",
  },
};

/** The error types of the SQS API. */
export const SQS_ERRORS: ErrorExplanations = {
  AccessDeniedException: { meaning: 'The request is not permitted.', remedy: 'Check the policy.' },
  BatchEntryIdsNotDistinct: { meaning: 'Two entries share an id.', remedy: 'Use distinct ids.' },
  BatchRequestTooLong: { meaning: 'The batch is too large.', remedy: 'Split it.' },
  EmptyBatchRequest: { meaning: 'The batch has no entries.', remedy: 'Add one.' },
  InternalFailure: { meaning: 'The server failed.', remedy: 'Check its log.' },
  InvalidAction: { meaning: 'The action is unknown.', remedy: 'Check its name.' },
  InvalidAttributeName: { meaning: 'An attribute is not accepted.', remedy: 'Remove it.' },
  InvalidAttributeValue: { meaning: "An attribute's value is invalid.", remedy: 'Correct it.' },
  InvalidBatchEntryId: { meaning: "An entry's id is malformed.", remedy: 'Correct it.' },
  InvalidClientTokenId: { meaning: 'Authentication failed.', remedy: 'Check the token.' },
  InvalidMessageContents: { meaning: 'The message has forbidden characters.', remedy: 'Encode it.' },
  InvalidParameterValue: { meaning: 'A parameter is invalid.', remedy: 'Correct it.' },
  MessageNotInflight: { meaning: 'The message is not in flight.', remedy: 'Receive it again.' },
  MissingParameter: { meaning: 'A required parameter is missing.', remedy: 'Add it.' },
  OverLimit: { meaning: 'Too many messages are in flight.', remedy: 'Delete finished ones.' },
  QueueDoesNotExist: { meaning: 'The queue is missing.', remedy: 'Create it.' },
  QueueNameExists: { meaning: 'The queue exists with other attributes.', remedy: 'Use SetQueueAttributes.' },
  ReceiptHandleIsInvalid: { meaning: 'The handle is invalid.', remedy: 'Use the latest one.' },
  RequestTimeout: { meaning: 'The request arrived too slowly.', remedy: 'Retry.' },
  ResourceNotFoundException: {
    meaning: 'A move task or its queue is missing.',
    remedy: 'Check the handle or ARN.',
  },
  ServiceUnavailable: { meaning: 'The node is busy, full or leaderless.', remedy: 'Retry.' },
  TooManyEntriesInBatchRequest: { meaning: 'The batch exceeds ten entries.', remedy: 'Split it.' },
  UnsupportedOperation: {
    meaning: 'The server does not support this request.',
    remedy: 'Follow the message.',
  },
};
