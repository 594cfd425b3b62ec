// What the handlers of all group requests share: the way to the log's leader, and to a group there.
import type { Place } from '../node/directory.ts';
import type { RoomFor } from '../replica/context.ts';
import { GROUPS } from '../replica/modules/groups.ts';
import type { LogReplica } from '../replica/replica.ts';
import type { Client } from '../serve/client.ts';
import { Errand } from '../serve/client.ts';
import type { Action } from '../serve/policy.ts';
import type { NodeService } from '../serve/service.ts';
import { lacksVersion, withVersion } from '../serve/version.ts';
import type { Codec, Writer } from '../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { Op } from '../wire/ops.ts';
import { refusalOf } from './leader.ts';
import type { LedGroup, LogGroups } from './log-groups.ts';
import type { GroupService } from './service.ts';

/** Writes an answer; null = one without fields. */
export type Reply = ((w: Writer) => void) | null;

interface Named {
  readonly log: string;
  readonly logUid?: Buffer | undefined;
}

/** Names of groups that an error lists. */
const NAMES_SHOWN_MAX = 10;

export class GroupRequest<Fields extends Named> {
  readonly groups: GroupService;
  readonly service: NodeService;
  readonly client: Client;
  readonly op: Op;
  readonly id: number;
  readonly fields: Fields;
  readonly #codec: Codec<Fields>;
  readonly #action: Action;

  constructor(
    groups: GroupService,
    client: Client,
    id: number,
    { op, codec, action }: { op: Op; codec: Codec<Fields>; action: Action },
    fields: Fields,
  ) {
    this.groups = groups;
    this.service = groups.service;
    this.client = client;
    this.op = op;
    this.id = id;
    this.fields = fields;
    this.#codec = codec;
    this.#action = action;
  }

  /**
   * False if it was answered, or is handled anew once the active version allows groups. Only CREATE_GROUP
   * raises it, on a single node, and goes on there to be checked first. Without a cluster the rest can go on
   * too: they find that there is no group.
   */
  hasVersion(): boolean {
    const { service, op } = this;
    const mayRaise = op === Op.CREATE_GROUP;
    if (!lacksVersion(service, GROUPS.activeVersion)) return true;
    const { cluster } = service.parts.directory;
    if (!mayRaise && cluster === null) return true;
    if (this.#find() === null) return false;
    if (mayRaise && (cluster === null || cluster.describe().nodes.length === 1)) return true;
    this.repeatWithVersion();
    return false;
  }

  /** Has it handled anew once the active version allows groups, or refused. */
  repeatWithVersion(): void {
    const { service, client, op, id } = this;
    const mayRaise = op === Op.CREATE_GROUP;
    withVersion(service, client, op, id, { version: GROUPS.activeVersion, what: 'a group', mayRaise }, () => {
      client.askAgain(id, op, (w) => this.#codec.write(w, this.fields));
    });
  }

  /** The log, if the request is one of this node's own clients that another node must answer. */
  placeElsewhere(): Place | null {
    const { service, client, op, fields } = this;
    const { session } = client;
    if (service.parts.directory.cluster === null || session.isForwarded || session instanceof Errand)
      return null;
    const place = service.find(fields.log, fields.logUid?.toString('hex') ?? null);
    if (place === null || !service.parts.policy.allows(session.identity, this.#action, fields.log))
      return null;
    return service.forwarder.mustPass(op, place) ? place : null;
  }

  /** Has `work` done at the leader, here or elsewhere. It answers with the reply, unless that is undefined. */
  atLeader(
    room: RoomFor | null,
    work: (replica: LogReplica) => Promise<Reply | undefined> | undefined,
  ): void {
    const { service, client, op, id, fields } = this;
    service.withLog(client, op, id, fields.log, fields.logUid, this.#action, (replica) => {
      const refusal = refusalOf(replica, room);
      if (refusal !== null) return client.refuse(id, op, refusal);
      work(replica)?.then(
        (reply) => {
          if (reply !== undefined) client.session.reply(id, op, reply);
        },
        (error: unknown) => {
          if (!(error instanceof ProtocolError)) throw error;
          client.refuse(id, op, error);
        },
      );
    });
  }

  /** The same for a request about one group. */
  atGroup(
    name: string,
    room: RoomFor | null,
    work: (group: LedGroup, log: LogGroups) => Promise<Reply> | undefined,
  ): void {
    this.atLeader(room, (replica) => {
      const log = this.groups.of(replica);
      const group = log?.get(name) ?? null;
      if (log === null || group === null) return this.refuseByState(replica, notFound(replica, name));
      log.keepOpen();
      group.dispatcher.schedule.noticeTrims();
      return work(group, log);
    });
  }

  /** A refusal that rests on the leader's view waits until that is committed and confirmed (I13). */
  async refuseByState(replica: LogReplica, refusal: ProtocolError): Promise<never> {
    await replica.modules.confirmed(this.service.deadline());
    throw refusal;
  }

  #find(): Place | null {
    const { client, op, id, fields } = this;
    return this.service.findLog(client, op, id, fields.log, fields.logUid, this.#action);
  }
}

function notFound(replica: LogReplica, name: string): ProtocolError {
  const table = replica.modules.view(GROUPS);
  // The group is there, but its task has ended with the node.
  if (table.get(name) !== undefined) return new ProtocolError(ErrorCode.SHUTTING_DOWN);
  const names = [...table.groups()].map((group) => group.name).sort();
  const more = names.length > NAMES_SHOWN_MAX ? ' and more' : '';
  const others = names.length === 0 ? '' : ` (it has ${names.slice(0, NAMES_SHOWN_MAX).join(', ')}${more})`;
  const remedy = `create it with "sidelog group create ${replica.name} ${name}"`;
  const message = `the log ${replica.name} has no group ${name}${others}: ${remedy}`;
  return new ProtocolError(ErrorCode.GROUP_NOT_FOUND, { field: 'group', message });
}
