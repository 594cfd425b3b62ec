// A member under the classic protocol.
import {
  decodeAssignment,
  decodeSubscription,
  encodeAssignment,
} from '../../../src/kafka/groups/consumer-protocol.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { HEARTBEAT, JOIN_GROUP, LEAVE_GROUP, SYNC_GROUP } from '../../../src/kafka/requests/membership.ts';
import type { RequestOf, ResponseOf } from '../../kafka/support/client.ts';
import { GROUP, joinRequest, logOf, type Membership, partitionOf } from './group-requests.ts';
import type { ClientWorld, KafkaLink } from './link.ts';
import { BUSY_CODES, type Member, type MemberOptions, type Reader, topicsOf } from './member.ts';

const { NONE, ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID, REBALANCE_IN_PROGRESS, MEMBER_ID_REQUIRED } = KafkaCode;

export class ClassicMember implements Member {
  membership: Membership;
  mustJoin = true;
  readonly #world: ClientWorld;
  readonly #link: KafkaLink;
  readonly #reader: Reader;
  readonly #options: MemberOptions;
  #skipsFirstTopic = false;

  constructor(world: ClientWorld, link: KafkaLink, reader: Reader, options: MemberOptions) {
    this.#world = world;
    this.#link = link;
    this.#reader = reader;
    this.#options = options;
    this.membership = { group: options.group ?? GROUP, memberId: '', generation: -1 };
  }

  async poll(): Promise<void> {
    if (this.mustJoin) return this.#join();
    this.handle('Heartbeat', (await this.#link.call(HEARTBEAT, this.membership))?.error ?? null, []);
  }

  handle(what: string, code: number | null, expected: readonly number[], details = ''): void {
    const rejoinCodes: (number | null)[] = [ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID, REBALANCE_IN_PROGRESS];
    this.#link.expect(what, code, [...BUSY_CODES, ...(rejoinCodes as number[]), ...expected], details);
    this.mustJoin ||= rejoinCodes.includes(code);
    if (code === UNKNOWN_MEMBER_ID) this.membership = { ...this.membership, memberId: '' };
    if (code === UNKNOWN_MEMBER_ID || code === ILLEGAL_GENERATION) this.#reader.loseAll();
  }

  changeSubscription(): void {
    this.#skipsFirstTopic = !this.#skipsFirstTopic;
    this.mustJoin = true;
  }

  async leave(): Promise<void> {
    const response = await this.#link.call(LEAVE_GROUP, this.membership);
    this.#link.expect('LeaveGroup', response?.error ?? null, [...BUSY_CODES, UNKNOWN_MEMBER_ID]);
  }

  async #join(): Promise<void> {
    const [link, reader] = [this.#link, this.#reader];
    const { logs, isCooperative, sessionMs, protocol } = this.#options;
    if (!isCooperative) await reader.revoke(reader.owned);
    const { group, memberId } = this.membership;
    const topics = topicsOf(logs, this.#skipsFirstTopic && this.#world.isFaulty);
    const assignor = protocol === 'ranges' ? link.name : 'range';
    const request = joinRequest({ memberId, sessionMs, topics, owned: reader.owned, assignor });
    const joined = await link.call(JOIN_GROUP, { ...request, group });
    this.handle('JoinGroup', joined?.error ?? null, [MEMBER_ID_REQUIRED]);
    if (joined?.error === MEMBER_ID_REQUIRED) {
      this.membership = { ...this.membership, memberId: joined.memberId };
      return this.#join();
    }
    if (joined?.error !== NONE) return;
    this.membership = { group, memberId: joined.memberId, generation: joined.generation };
    if (link.prng.chance(0.5)) await reader.read();
    const synced = await link.call(SYNC_GROUP, {
      ...this.membership,
      assignments: assign(joined.members ?? [], logs),
    });
    this.handle('SyncGroup', synced?.error ?? null, []);
    if (synced?.error !== NONE) return;
    const assigned = decodeAssignment(synced.assignment).map(logOf);
    const revoked = reader.owned.filter((log) => !assigned.includes(log));
    this.mustJoin = revoked.length > 0;
    reader.assign(assigned);
    await reader.revoke(revoked);
  }
}

/** The newest members come first, so that a join moves logs. A log that another member still reads is withheld. */
function assign(
  joined: NonNullable<ResponseOf<typeof JOIN_GROUP>['members']>,
  logs: readonly string[],
): RequestOf<typeof SYNC_GROUP>['assignments'] {
  const members = joined
    .map(({ memberId, metadata }) => ({ memberId, ...decodeSubscription(metadata), share: [] as string[] }))
    .reverse();
  const owned = members.flatMap((member) => member.owned.map(logOf));
  const known = [
    ...new Set([
      ...logs,
      ...members.flatMap(({ topics }) =>
        [...topics].filter((topic) => !logs.some((log) => partitionOf(log).topic === topic)),
      ),
    ]),
  ];
  for (const [i, log] of known.sort().entries()) {
    const subscribers = members.filter(({ topics }) => topics.has(partitionOf(log).topic));
    const member = subscribers[i % subscribers.length];
    if (!owned.includes(log) || member?.owned.map(logOf).includes(log)) member?.share.push(log);
  }
  return members.map(({ memberId, share }) => ({
    memberId,
    assignment: encodeAssignment(share.map(partitionOf)),
  }));
}
