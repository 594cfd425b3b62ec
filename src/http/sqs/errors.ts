// Errors in Amazon's format. SDKs choose the exception by `__type`, and older code by the Query protocol's
// error code, which is sent in a header. Messages that clients are known to compare use Amazon's wording.
import { HttpError, httpErrorOf } from '../http-error.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';

const QUERY_PREFIX = 'AWS.SimpleQueueService.';

/** Each type with its code in the Query protocol. */
const QUERY_CODES = {
  AccessDeniedException: 'AccessDenied',
  BatchEntryIdsNotDistinct: `${QUERY_PREFIX}BatchEntryIdsNotDistinct`,
  BatchRequestTooLong: `${QUERY_PREFIX}BatchRequestTooLong`,
  EmptyBatchRequest: `${QUERY_PREFIX}EmptyBatchRequest`,
  InternalFailure: 'InternalFailure',
  InvalidAction: 'InvalidAction',
  InvalidAttributeName: 'InvalidAttributeName',
  InvalidAttributeValue: 'InvalidAttributeValue',
  InvalidBatchEntryId: `${QUERY_PREFIX}InvalidBatchEntryId`,
  InvalidClientTokenId: 'InvalidClientTokenId',
  InvalidMessageContents: 'InvalidMessageContents',
  InvalidParameterValue: 'InvalidParameterValue',
  MessageNotInflight: `${QUERY_PREFIX}MessageNotInflight`,
  MissingParameter: 'MissingParameter',
  OverLimit: 'OverLimit',
  QueueDoesNotExist: `${QUERY_PREFIX}NonExistentQueue`,
  QueueNameExists: 'QueueAlreadyExists',
  ReceiptHandleIsInvalid: 'ReceiptHandleIsInvalid',
  RequestTimeout: 'RequestTimeout',
  ResourceNotFoundException: 'ResourceNotFoundException',
  ServiceUnavailable: 'ServiceUnavailable',
  TooManyEntriesInBatchRequest: `${QUERY_PREFIX}TooManyEntriesInBatchRequest`,
  UnsupportedOperation: `${QUERY_PREFIX}UnsupportedOperation`,
} as const;
type ErrorType = keyof typeof QUERY_CODES;

const STATUSES: Partial<Record<ErrorType, number>> = {
  AccessDeniedException: 403,
  InvalidClientTokenId: 403,
  OverLimit: 403,
  ResourceNotFoundException: 404,
  RequestTimeout: 408,
  InternalFailure: 500,
  ServiceUnavailable: 503,
};

/**
 * Error types by the status that the HTTP API would return. Any other status maps to InvalidParameterValue.
 */
const TYPES: Readonly<Record<number, ErrorType>> = {
  401: 'InvalidClientTokenId',
  403: 'AccessDeniedException',
  408: 'RequestTimeout',
  421: 'AccessDeniedException',
  500: 'InternalFailure',
  503: 'ServiceUnavailable',
  504: 'ServiceUnavailable',
  507: 'ServiceUnavailable',
};

const NO_QUEUE: ReadonlySet<number> = new Set([
  ErrorCode.LOG_NOT_FOUND,
  ErrorCode.LOG_CHANGED,
  ErrorCode.GROUP_NOT_FOUND,
]);

export class SqsError extends Error {
  override name = 'SqsError';
  readonly type: ErrorType;

  constructor(type: ErrorType, message: string) {
    super(message);
    this.type = type;
  }

  get status(): number {
    return STATUSES[this.type] ?? 400;
  }

  get queryCode(): string {
    return QUERY_CODES[this.type];
  }

  get isSenderFault(): boolean {
    return this.status < 500;
  }
}

/** Converts an error to an SqsError. Rethrows an unexpected error, which indicates a bug in the server. */
export function sqsErrorOf(error: unknown): SqsError {
  if (error instanceof SqsError) return error;
  if (error instanceof HttpError) {
    return new SqsError(TYPES[error.status] ?? 'InvalidParameterValue', error.message);
  }
  if (!(error instanceof ProtocolError)) throw error;
  if (isMissingQueue(error)) return noSuchQueue();
  if (error.status === ErrorCode.UNSUPPORTED_FEATURE) return unsupported(error.message);
  if (error.retriable && error.outcomeUnknown) {
    const cause = "the queue's leader changed or did not answer in time";
    return new SqsError('ServiceUnavailable', `${cause}: try again; the request may have had its effect`);
  }
  return sqsErrorOf(httpErrorOf(error));
}

export function isMissingQueue(error: unknown): boolean {
  return error instanceof ProtocolError && NO_QUEUE.has(error.status);
}

export function noSuchQueue(): SqsError {
  return new SqsError('QueueDoesNotExist', 'The specified queue does not exist.');
}

export function unsupported(message: string): SqsError {
  return new SqsError('UnsupportedOperation', message);
}

export function missing(parameter: string): SqsError {
  return new SqsError('MissingParameter', `The request must contain the parameter ${parameter}.`);
}

export function invalid(message: string): SqsError {
  return new SqsError('InvalidParameterValue', message);
}

export function invalidValue(parameter: string, value: unknown, reason: string): SqsError {
  return invalid(`Value ${shown(value)} for parameter ${parameter} is invalid. Reason: ${reason}`);
}

const SHOWN_LENGTH_MAX = 256;

/**
 * Formats a client's value for an error message. Objects and arrays are elided, because they may be too deep
 * to serialize.
 */
export function shown(value: unknown): string {
  if (typeof value === 'object' && value !== null) return Array.isArray(value) ? '[…]' : '{…}';
  const text = String(value);
  return text.length > SHOWN_LENGTH_MAX ? `${text.slice(0, SHOWN_LENGTH_MAX).toWellFormed()}…` : text;
}
