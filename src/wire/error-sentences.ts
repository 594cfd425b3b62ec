// The default message for each error code, used when an error has no message of its own.

const SENTENCES: Readonly<Record<string, string>> = {
  MALFORMED: 'a frame could not be parsed; check that both sides speak the sidelog protocol',
  UNSUPPORTED_VERSION: 'client and server have no protocol version in common; upgrade the older one',
  UNKNOWN_OP: 'the server does not know this operation; upgrade the server',
  OP_NOT_ALLOWED: 'this operation is not allowed at this point of the connection',
  FRAME_TOO_LARGE: 'the request is larger than the server accepts; send less at once',
  DUPLICATE_ID: 'two open requests have the same id',
  UNSUPPORTED_FEATURE: 'the server does not support this feature; upgrade the server',
  TLS_REQUIRED: 'the server accepts only TLS connections from this address',
  TOO_MANY_INFLIGHT: 'too many requests are open on this connection; wait for some answers',
  FLOW_CONTROL: 'the credit of the subscription is out of range',
  SHUTTING_DOWN: 'the node is shutting down; try again, or use another node',
  IDLE_TIMEOUT: 'the connection was idle for too long; connect again',
  CONTROL_FLOOD: 'the connection sent too many control frames',
  WRONG_CLUSTER: 'the server at this address belongs to another cluster; check the address',
  AUTH_REQUIRED: 'the server requires a token or a client certificate',
  AUTH_FAILED: 'the server did not accept the token or certificate',
  FORBIDDEN: "this client lacks the permission; see the server's policy",
  LOG_NOT_FOUND: 'there is no log of this name',
  LOG_EXISTS: 'a log of this name exists already',
  INVALID_ARGUMENT: 'the request has a value that is not accepted',
  OFFSET_OUT_OF_RANGE: 'the log has no such offset: it was deleted, or is not written yet',
  CORRUPT_BATCH: 'a batch of records is malformed, or does not match its checksum',
  BATCH_TOO_LARGE: 'the batch is larger than the server accepts; send less at once, or raise --max-batch',
  UNSUPPORTED_COMPRESSION: 'the log does not accept this compression; see its settings',
  DATA_LOSS: 'these records are damaged on this node; try another node, or read on after them',
  CANCELED: 'the request was canceled',
  POSITION_NOT_FOUND: 'the log has no position of this name',
  LOG_CHANGED: 'the log was deleted or restored, and another has its name; start again with that one',
  GROUP_NOT_FOUND: 'the log has no group of this name',
  GROUP_EXISTS: 'the log has a group of this name already',
  WRONG_STATE: 'the state of the job or its group does not allow this',
  CRON_NOT_FOUND: 'the log has no cron of this name',
  OFFSET_MISMATCH: 'the log does not end at the expected offset, so nothing was appended',
  FENCED: "the fence token is not the log's current one, so nothing was appended",
  PRODUCER_FENCED: 'a newer producer has taken over this name',
  SEQ_GAP: 'an earlier batch of this producer is missing; send that one first',
  UNKNOWN_PRODUCER: 'the log no longer remembers this producer; check what is stored, and start a new one',
  STORAGE_FULL: "the disk or the log's budget is full; free some space, then try again",
  SEQ_REUSED: 'this producer has already stored other records under this sequence number',
  POSITION_MISMATCH: 'the position is not at the expected offset, so it was not changed',
  LOG_STOPPED: 'the log accepts no records on this node; "sidelog status" says why',
  CURSOR_MISMATCH: "the origin's cursor is not the expected one, so nothing was appended",
  IDEMPOTENCY_KEY_REUSED:
    'this idempotency key came with another request before, so nothing was stored; give each its own key',
  KEY_CHANGED: 'a key has a newer record than its condition allows, so nothing was appended; read it again',
  NO_KEY_INDEX: 'the log has no key index; enable it with "sidelog log alter LOG --key-index"',
  NOT_LEADER: 'this node does not lead the log; try again, or use its leader',
  NO_LEADER: 'the log has no leader at the moment; try again, and see "sidelog cluster status"',
  TIMEOUT: 'the request was not finished in time',
  LEADERSHIP_LOST: "the log's leader changed during the request",
  OVERLOADED: 'the server cannot accept this request at the moment; try again',
  BEHIND: 'this node does not have those records yet; try again, or use another node',
  INTERNAL: "the server failed unexpectedly; see the server's log",
};

export const UNKNOWN_CODE = 'the request was refused for a reason that this version does not know';

/** `code` is a name such as `LOG_EXISTS`. */
export function sentenceFor(code: string): string {
  return SENTENCES[code] ?? UNKNOWN_CODE;
}

export const MIRROR_REFUSAL =
  'the log is a read-only mirror: append to its source, or run "sidelog log promote"';

/** Returns true if the message only repeats the code, as that of another implementation may. */
export function isBareCode(code: string, message: string): boolean {
  return message === code || message === code.toLowerCase().replaceAll('_', ' ');
}
