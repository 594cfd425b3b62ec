// The declaration of an op: its codecs, permission, required active version, retry rule and audit fields.
// The server's handlers (serve/request.ts), the client (client/invoke.ts) and callers inside the server
// (session/exchange.ts) all read these facts from the declaration. The declarations are in operations/.
//
// An op's number, feature bit and route are in ops.ts, because sessions and routing need them without the codecs.
import type { Layout } from './layout.ts';
import type { Op } from './ops.ts';

/** A property that is either constant or computed from the fields of a request. */
export type Rule<Fields, Value> = Value | ((fields: Fields) => Value);

/**
 * When a client sends a request again. `always`: after any transient failure, because a repeat is harmless.
 * `certain`: only if the first attempt certainly had no effect.
 */
export type RetryRule = 'always' | 'certain';

/** What a client needs to send an op. */
export interface Operation<Fields, Response> {
  readonly op: Op;
  readonly request: Layout<Fields>;
  readonly response: Layout<Response>;
  readonly retry: Rule<NoInfer<Fields>, RetryRule>;
  /** The feature bit that a request needs, if some field values need a later bit than the op itself. */
  readonly feature?: (fields: NoInfer<Fields>) => number;
}

/**
 * `describe` is granted by any permission on the log. `consume` includes `read`, which must not store anything.
 * `manage` is called `admin` in a policy file, and includes `jobs`.
 */
export type Permission = 'describe' | 'read' | 'produce' | 'consume' | 'jobs' | 'manage';

export interface Requester {
  /** True if the server itself sent the request. */
  readonly isServer: boolean;
  /** True if the sender has `manage` on the log. */
  readonly isAdmin: boolean;
  /** True if the sender has `jobs` on the log. */
  readonly mayChangeJobs: boolean;
}

export interface RequiredVersion {
  readonly version: number;
  /** The subject of the error message "... needs active version N", for example "a soft position". */
  readonly what: string;
}

/** The fields that a line of the audit log has besides the identity, the op and the log. */
export type AuditFields = Readonly<Record<string, string | number | undefined>>;

export interface LogFields {
  readonly log: string;
  readonly logUid?: Buffer | undefined;
}

export interface LaterTlvs {
  readonly feature: number;
  readonly names: readonly string[];
}

/** An op about one log. The server checks the permission and the active version before the handler runs. */
export interface LogOperation<Fields, Response> extends Operation<Fields, Response> {
  readonly permission: Permission | ((fields: NoInfer<Fields>, requester: Requester) => Permission);
  /** Null if the op needs no higher active version than the one to which startup raises all data. */
  readonly version: Rule<NoInfer<Fields>, RequiredVersion | null>;
  /** The result must never contain record contents or claim tokens. */
  readonly audit: ((fields: NoInfer<Fields>) => AuditFields) | null;
  /** The TLVs of the response that belong to a later feature bit than the op. They are sent only if it is active. */
  readonly laterTlvs?: LaterTlvs;
}

export type FieldsOf<Declared> = Declared extends { request: Layout<infer Fields> } ? Fields : never;
export type ResponseOf<Declared> = Declared extends { response: Layout<infer Response> } ? Response : never;

/** Infers the request and response types from the codecs. */
export function logOperation<Fields extends LogFields, Response>(
  declaration: LogOperation<Fields, Response>,
): LogOperation<Fields, Response> {
  return declaration;
}

export function evaluate<Fields, Value extends string | RequiredVersion | null>(
  rule: Rule<Fields, Value>,
  fields: Fields,
): Value {
  return typeof rule === 'function' ? rule(fields) : rule;
}

/** The request is refused below this active version. */
export function needs(version: number, what: string): RequiredVersion {
  return { version, what };
}

/** Returns the name of a code for the audit log: `MOVE_TO_END` becomes `move-to-end`. */
export function actionName(codes: Readonly<Record<string, number>>, code: number): string | undefined {
  const name = Object.keys(codes).find((key) => codes[key] === code);
  return name?.toLowerCase().replaceAll('_', '-');
}

const AUDITED_IDS_MAX = 20;

/** Formats ids for the audit log. A long list is truncated, so that the line stays short. */
export function listForAudit(ids: readonly number[]): string {
  const omitted = ids.length - AUDITED_IDS_MAX;
  return `${ids.slice(0, AUDITED_IDS_MAX).join(',')}${omitted > 0 ? ` and ${omitted} more` : ''}`;
}
