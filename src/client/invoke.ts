// Sends a declared op (wire/operation.ts). The declaration supplies the codecs, the retry rule and the feature
// that the server must have.
import { Reader } from '../wire/bytes.ts';
import { evaluate, type Operation } from '../wire/operation.ts';
import { traitsOf } from '../wire/ops.ts';
import { type CallSpec, type ClientContext, call } from './call.ts';
import { featureOfMask } from './features.ts';

export interface InvokeOptions<Fields, Response, Result> {
  /** Converts the response. If it throws a FieldError, the response counts as malformed. */
  readonly map?: (response: Response) => Result;
  /** The default is the client's request timeout. */
  readonly timeoutMs?: number;
  readonly stallMs?: CallSpec<Result>['stallMs'];
  readonly signal?: AbortSignal | undefined;
  /** The last bytes of the payload, sent without a copy. They must not change until the promise settles. */
  readonly tail?: Buffer | undefined;
  /** Optional fields that are sent only to a server with the feature `jobs`. */
  readonly withJobs?: Partial<Fields>;
  /** False makes the call fail at the first error, and immediately if there is no connection. */
  readonly mayRetry?: boolean;
  readonly mayDuplicate?: CallSpec<Result>['mayDuplicate'];
  readonly followLog?: CallSpec<Result>['followLog'];
  readonly fallBack?: CallSpec<Result>['fallBack'];
  readonly failsOn?: CallSpec<Result>['failsOn'];
}

/** Rejects with a SidelogError. */
export async function invoke<Fields extends object, Response, Result = Response>(
  { link, requestTimeoutMs }: ClientContext,
  operation: Operation<Fields, Response>,
  fields: NoInfer<Fields>,
  options: InvokeOptions<NoInfer<Fields>, NoInfer<Response>, Result> = {},
): Promise<NoInfer<Result>> {
  const { op, request, response } = operation;
  const { map, timeoutMs = requestTimeoutMs, signal, tail, withJobs, mayRetry = true } = options;
  link.demandOpen();
  return call(link, {
    op,
    log: (fields as { log?: string }).log,
    write: (w, grease, { jobs }) =>
      request.write(w, jobs && withJobs ? { ...fields, ...withJobs } : fields, grease),
    tail,
    read(r): Result {
      // Decoded buffers are views, and the connection reuses the frame's memory.
      const decoded = response.read(new Reader(Buffer.from(r.rest())));
      return map === undefined ? (decoded as unknown as Result) : map(decoded);
    },
    retry: mayRetry ? evaluate(operation.retry, fields) : 'never',
    mayDuplicate: options.mayDuplicate,
    timeoutMs,
    stallMs: options.stallMs,
    feature: featureOfMask(operation.feature?.(fields) ?? traitsOf(op).feature),
    signal,
    followLog: options.followLog,
    fallBack: options.fallBack,
    failsOn: options.failsOn,
  });
}
