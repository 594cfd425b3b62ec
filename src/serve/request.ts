// The steps that all handlers of declared ops (wire/operation.ts) share: decode the request, check the
// permission, check the active version, find the log or pass the request to its leader, and send the response.
//
// Invariant: the permission is checked before anything that depends on the log or on the active version.
import type { Place } from '../node/directory.ts';
import type { LogReplica } from '../replica/replica.ts';
import { type Codec, Reader } from '../wire/bytes.ts';
import { ProtocolError } from '../wire/errors.ts';
import type * as declared from '../wire/operation.ts';
import { evaluate } from '../wire/operation.ts';
import type { Op } from '../wire/ops.ts';
import { type Client, Errand } from './client.ts';
import type { Audited, Handlers, NodeService } from './service.ts';
import type { WithLog } from './tasks.ts';
import { lacksVersion, withVersion } from './version.ts';

/** A response, a response that is already encoded, or undefined if the response is sent some other way. */
export type Reply<Response> = Response | Buffer | undefined;

export type RequestFor<Declared> = LogRequest<
  declared.FieldsOf<Declared> & declared.LogFields,
  declared.ResponseOf<Declared>
>;

/** A request as the service hands it to a handler. */
export interface Incoming {
  readonly service: NodeService;
  readonly client: Client;
  readonly id: number;
  readonly payload: Reader;
}

export class LogRequest<Fields extends declared.LogFields, Response> implements declared.Requester {
  readonly service: NodeService;
  readonly client: Client;
  readonly op: Op;
  readonly id: number;
  /**
   * A copy of the payload, which stays valid after the handler returns. The buffers in `fields` are views of
   * it.
   */
  readonly payload: Buffer;
  readonly fields: Fields;
  readonly permission: declared.Permission;
  readonly #required: declared.RequiredVersion | null;
  readonly #response: Codec<Response>;
  readonly #laterTlvs: declared.LaterTlvs | undefined;
  readonly #audit: Audited | undefined;

  /** @throws ProtocolError if the payload is malformed */
  constructor(
    { service, client, id, payload }: Incoming,
    operation: declared.LogOperation<Fields, Response>,
  ) {
    this.service = service;
    this.client = client;
    this.op = operation.op;
    this.id = id;
    this.payload = Buffer.from(payload.rest());
    this.fields = operation.request.read(new Reader(this.payload));
    const { permission, version, audit } = operation;
    this.permission = typeof permission === 'function' ? permission(this.fields, this) : permission;
    this.#required = evaluate(version, this.fields);
    this.#response = operation.response;
    this.#laterTlvs = operation.laterTlvs;
    this.#audit = audit === null ? undefined : () => audit(this.fields);
  }

  get isServer(): boolean {
    return this.client.session.identity.isServer === true;
  }

  get isAdmin(): boolean {
    return this.service.parts.policy.allows(this.client.session.identity, 'manage', this.fields.log);
  }

  get mayChangeJobs(): boolean {
    return this.service.parts.policy.allows(this.client.session.identity, 'jobs', this.fields.log);
  }

  /**
   * Returns false if the request was refused or now waits for the active version and is then handled again.
   * This check comes before the request is forwarded, because the leader may run a build that does not know the op.
   */
  checkVersion(): boolean {
    const { service, client, op, id, payload } = this;
    const required = this.#required;
    if (required === null || !lacksVersion(service, required.version)) return true;
    const repeat = (): void => service.request(client.session, op, id, new Reader(payload));
    if (this.allow(this.fields.log)) withVersion(service, client, op, id, required, repeat);
    return false;
  }

  /** Checks the op's permission on a log. Returns false if the request was refused. */
  allow(log: string): boolean {
    return this.service.allow(this.client, this.op, this.id, log, this.permission, this.#audit);
  }

  /**
   * Runs `work` if this node should respond to the request. Otherwise the request is refused or forwarded.
   */
  atReplica(work: (replica: LogReplica, deadlineMs: number) => Promise<Reply<Response>> | undefined): void {
    const { service, client, op, id, fields } = this;
    const run: WithLog = (replica, { deadlineMs }) => {
      const reply = work(replica, deadlineMs);
      if (reply !== undefined) this.respond(reply);
    };
    service.withLog(client, op, id, fields.log, fields.logUid, this.permission, run, this.#audit);
  }

  /**
   * Returns the log's location if the request comes from a local client and must be forwarded, otherwise
   * null.
   */
  placeElsewhere(): Place | null {
    const { service, client, op, fields } = this;
    const { session } = client;
    if (service.parts.directory.cluster === null || session.isForwarded || session instanceof Errand)
      return null;
    const place = service.find(fields.log, fields.logUid?.toString('hex') ?? null);
    if (place === null || !service.parts.policy.allows(session.identity, this.permission, fields.log))
      return null;
    return service.forwarder.mustPass(op, place) ? place : null;
  }

  /** Sends the response, or the ProtocolError with which the promise rejects. */
  respond(pending: Promise<Reply<Response>>): void {
    const { client, op, id } = this;
    pending.then(
      (reply) => {
        if (reply === undefined) return;
        client.session.reply(id, op, (w) =>
          Buffer.isBuffer(reply) ? w.raw(reply) : this.#response.write(w, this.#withoutInactiveTlvs(reply)),
        );
      },
      (error: unknown) => {
        if (!(error instanceof ProtocolError)) throw error;
        client.refuse(id, op, error);
      },
    );
  }

  #withoutInactiveTlvs(response: Response): Response {
    const later = this.#laterTlvs;
    if (later === undefined || !this.client.session.lacksFeature?.(later.feature)) return response;
    return { ...response, ...Object.fromEntries(later.names.map((name) => [name, undefined])) };
  }

  /** Checks the permission and finds the log. Returns null if the request was refused. */
  findLog(): Place | null {
    const { service, client, op, id, fields } = this;
    return service.findLog(client, op, id, fields.log, fields.logUid, this.permission, this.#audit);
  }
}

export interface HandlerSteps<Fields extends declared.LogFields, Response> {
  /** Runs first, on the node that received the request. Throws ProtocolError for invalid fields. */
  readonly validate?: (request: LogRequest<Fields, Response>) => void;
}

/** Returns the handler of an op. `work` runs on the replica that the op's route selects. */
export function handler<Fields extends declared.LogFields, Response>(
  operation: declared.LogOperation<Fields, Response>,
  work: (
    request: LogRequest<Fields, Response>,
    replica: LogReplica,
    deadlineMs: number,
  ) => Promise<Reply<NoInfer<Response>>>,
  { validate }: HandlerSteps<Fields, Response> = {},
): Handlers {
  const handle: Handlers[Op] = (service, client, id, payload) => {
    const request = new LogRequest({ service, client, id, payload }, operation);
    validate?.(request);
    if (request.checkVersion())
      request.atReplica((replica, deadlineMs) => work(request, replica, deadlineMs));
  };
  return { [operation.op]: handle };
}
