// The requests that read: FETCH, SUBSCRIBE, FIND_OFFSET, GET_POSITION and LIST_POSITIONS. Each is parsed here and
// handed to its log. FETCH and SUBSCRIBE go on in fetch.ts and subscription.ts.
import { kafkaPositionOf } from '../../replica/modules/kafka/missed-records.ts';
import { SOFT_POSITIONS, type SoftPosition } from '../../replica/modules/soft-positions.ts';
import type { Position } from '../../replica/positions.ts';
import { OUT_OF_TOUCH, offsetOfTime } from '../../replica/read.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { Reader, Writer } from '../../wire/bytes.ts';
import { ErrorCode } from '../../wire/errors.ts';
import type { ErrorOptions } from '../../wire/errors.ts';
import { NONE, SUBSCRIPTIONS_DEFAULT } from '../../wire/limits.ts';
import {
  fetchRequest, findOffsetRequest, findOffsetResponse, getPositionRequest, getPositionResponse, listPositionsRequest,
  subscribeRequest,
} from '../../wire/messages.ts';
import { Op } from '../../wire/ops.ts';
import {
  type ListedPosition, listedPositionSize, readPositionList, writePositionList,
} from '../../wire/operations/position-list.ts';
import type { Client } from '../client.ts';
import { CONFIRM_MS, Fetch } from './fetch.ts';
import { Listing, NO_GREASE } from '../listing.ts';
import type { ListSource } from '../listing.ts';
import type { Handlers, NodeService } from '../service.ts';
import { failUnconfirmed } from './starting-read.ts';
import { SUBSCRIBE_AFTER_MS, Subscription } from './subscription.ts';
import { NOT_QUEUED } from '../tasks.ts';
import type { Waiting } from '../tasks.ts';

export const READS: Handlers = {
  [Op.FETCH]: fetch, [Op.SUBSCRIBE]: subscribe, [Op.FIND_OFFSET]: find, [Op.GET_POSITION]: getPosition, [Op.LIST_POSITIONS]: listPositions,
};

function fetch(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = fetchRequest.read(payload);
  const nowMs = service.clockMs;
  service.withLog(client, Op.FETCH, id, request.log, request.logUid, 'read', (log) => {
    const read = new Fetch(client, log, id, request, nowMs);
    client.fetches.set(id, read);
    read.advance();
  });
}

function subscribe(service: NodeService, client: Client, id: number, payload: Reader): void {
  const request = subscribeRequest.read(payload);
  if (!client.session.toWaiting(id, 'subscription')) {
    return client.fail(id, Op.SUBSCRIBE, ErrorCode.TOO_MANY_INFLIGHT, { limit: SUBSCRIPTIONS_DEFAULT, message: 'too many subscriptions' });
  }
  const deadlineMs = service.clockMs + SUBSCRIBE_AFTER_MS;
  service.withLog(client, Op.SUBSCRIBE, id, request.log, request.logUid, 'read', (log, { extraCredit }) => {
    if (client.gone) return;
    if (client.session.draining) return client.fail(id, Op.SUBSCRIBE, ErrorCode.SHUTTING_DOWN);
    const credited = { ...request, creditBytes: request.creditBytes + extraCredit };
    const subscription = new Subscription(client, log, id, credited, deadlineMs);
    client.subscriptions.set(id, subscription);
    subscription.advance();
  });
}

function find(service: NodeService, client: Client, id: number, payload: Reader): void {
  const { log: name, time, logUid, current } = findOffsetRequest.read(payload);
  service.withLog(client, Op.FIND_OFFSET, id, name, logUid, 'read', (replica) => {
    const search = (mustConfirmEnd: boolean): void => {
      const knownEnd = replica.committedEnd;
      client.ask(replica, Op.FIND_OFFSET, id, () => replica.log.ask(() => offsetOfTime(replica, time)), (offset) => {
        const { logStart, committedEnd } = replica;
        if (mustConfirmEnd && offset >= knownEnd) {
          const deadlineMs = service.clockMs + CONFIRM_MS;
          return new LinearizableRead(client, replica, Op.FIND_OFFSET, id, deadlineMs, () => search(false)).advance();
        }
        client.session.reply(id, Op.FIND_OFFSET, (w) => findOffsetResponse.write(w, { offset, logStart, committedEnd }));
      });
    };
    search(current === true && !replica.group.core.isSoleVoter);
  });
}

function getPosition(service: NodeService, client: Client, id: number, payload: Reader): void {
  const { log: name, name: position, logUid } = getPositionRequest.read(payload);
  const known = logUid !== undefined;
  service.withLog(client, Op.GET_POSITION, id, name, logUid, 'read', (log, { deadlineMs }) => {
    new LinearizableRead(client, log, Op.GET_POSITION, id, deadlineMs, () => {
      const offset = log.state.positions.get(position)?.offset;
      if (offset === undefined) return client.fail(id, Op.GET_POSITION, ErrorCode.POSITION_NOT_FOUND);
      const uid = known ? undefined : log.uid;
      client.session.reply(id, Op.GET_POSITION, (w) => getPositionResponse.write(w, { offset, logUid: uid }));
    }).advance();
  });
}

function listPositions(service: NodeService, client: Client, id: number, payload: Reader): void {
  const { log: name, logUid, withSoft } = listPositionsRequest.read(payload);
  service.withLog(client, Op.LIST_POSITIONS, id, name, logUid, 'read', (log, { deadlineMs }) => {
    new LinearizableRead(client, log, Op.LIST_POSITIONS, id, deadlineMs, () => {
      new Listing(client, Op.LIST_POSITIONS, id, deadlineMs, positionsOf(log, withSoft === true)).advance();
    }).advance();
  });
}

const POSITIONS = {
  codec: listedPositionSize,
  write: (w: Writer, positions: ListedPosition[]) => writePositionList(w, positions, NO_GREASE),
};

function positionsOf(log: LogReplica, withSoft: boolean): ListSource<Position | SoftPosition, ListedPosition> {
  return {
    begin: () => {
      // The log may have been deleted while the client took other answers.
      // If it was only closed, its state still holds.
      const refusal = log.condition.reads;
      if (refusal !== 0 && refusal !== ErrorCode.SHUTTING_DOWN) return refusal;
      const { positions, modules, stream } = log.state;
      if (!withSoft || !stream.rules.dropRead || !modules.has(SOFT_POSITIONS)) return positions.list();
      return [...positions.values(), ...modules.of(SOFT_POSITIONS).values()].sort((a, b) => (a.name < b.name ? -1 : 1));
    },
    element: (position) => {
      if ('reader' in position) {
        return { name: position.name, offset: position.offset, updated: position.seenMs, softReader: position.reader };
      }
      const kafka = kafkaPositionOf(log.state, position);
      return { name: position.name, offset: position.offset, updated: position.updatedMs, ...(kafka && { kafka }) };
    },
    ...POSITIONS,
  };
}

/** Answers LIST_POSITIONS with the answer of another node. */
export function passPositions(client: Client, id: number, deadlineMs: number, answer: Reader): void {
  const begin = (): readonly ListedPosition[] => readPositionList(answer);
  new Listing(client, Op.LIST_POSITIONS, id, deadlineMs, { begin, element: (info) => info, ...POSITIONS }).advance();
}

/**
 * A linearizable read of a log's state (thesis §6.4). It takes a ticket, waits until leadership is confirmed, and then
 * answers from the applied state, which on the leader holds everything that was acked before the request came.
 */
export class LinearizableRead implements Waiting {
  readonly deadlineMs: number;
  bucket = NOT_QUEUED;
  /** Only a confirmation wakes it. */
  readonly wakeBytes = Infinity;
  ticket = NONE;
  readonly #client: Client;
  readonly #log: LogReplica;
  readonly #op: Op;
  readonly #id: number;
  readonly #answer: () => void;

  constructor(client: Client, log: LogReplica, op: Op, id: number, deadlineMs: number, answer: () => void) {
    this.#client = client;
    this.#log = log;
    this.#op = op;
    this.#id = id;
    this.deadlineMs = deadlineMs;
    this.#answer = answer;
    client.unsettled();
  }

  advance(): void {
    const { condition, group, readers } = this.#log;
    this.#leave();
    if (condition.reads !== 0) return this.fail(condition.reads);
    if (condition.stateReads !== 0) return this.fail(condition.stateReads, { message: condition.message });
    if (this.ticket === NONE) this.ticket = group.requestRead() || NONE;
    if (this.ticket !== NONE && this.ticket <= group.confirmedTicket) {
      this.#client.settled();
      return this.#answer();
    }
    if (group.isCutOff) return this.fail(ErrorCode.NO_LEADER, { message: OUT_OF_TOUCH });
    if (group.isBehind) return this.fail(ErrorCode.NOT_LEADER, { message: 'this node is catching up: ask again' });
    readers.addWait(this);
    this.#client.deadlines.add(this);
  }

  expire(): void {
    failUnconfirmed(this, this.#log);
  }

  fail(code: ErrorCode, options: ErrorOptions = {}): void {
    this.#leave();
    this.#client.settled();
    this.#client.fail(this.#id, this.#op, code, options);
  }

  #leave(): void {
    this.#log.readers.removeWait(this);
    this.#client.deadlines.remove(this);
  }
}
