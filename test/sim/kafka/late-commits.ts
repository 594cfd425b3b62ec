// Delivers commits to a partition's leader a second time, as if a first attempt had been delayed. It does so only
// when the leader must refuse the commit, so the position never moves back.
import { KAFKA_COMMIT } from '../../../src/wire/operations/kafka-offsets.ts';
import { KAFKA_LEASE } from '../../../src/kafka/leader/operations.ts';
import type { LogReplica } from '../../../src/replica/replica.ts';
import { SERVER_IDENTITY } from '../../../src/serve/permissions/policy.ts';
import { Reader } from '../../../src/wire/bytes.ts';
import type { Stage } from '../delivery/stage.ts';
import type { SimNode } from '../node/sim-node.ts';
import { replicaOn } from '../story.ts';

interface SeenCommit {
  readonly payload: Buffer;
  readonly log: string;
  readonly stamp: number;
  readonly leader: LogReplica;
  readonly term: number;
}

export function repeatCommitsLate({ prng, counters }: Stage, nodes: readonly SimNode[]): void {
  const seen: SeenCommit[] = [];
  for (const node of nodes) {
    const { service } = node;
    if (service === null) continue;
    const request = service.request.bind(service);
    const repeat = (candidates: readonly SeenCommit[]): void => {
      if (candidates.length === 0) return;
      const logs = service.open(SERVER_IDENTITY);
      const original = KAFKA_COMMIT.request.read(new Reader(prng.pick(candidates).payload));
      // The leader would refuse the copy for its time alone, which would hide a missing check of the stamp.
      const fields = { ...original, stampedAt: undefined };
      counters.ended('commit repeated late', 0);
      const end = (): void => logs.end();
      logs.invoke(KAFKA_COMMIT, fields).then(end, end);
    };
    service.request = (session, op, id, reader) => {
      const operation = [KAFKA_COMMIT, KAFKA_LEASE].find((candidate) => candidate.op === op);
      if (operation === undefined || session.identity.isServer) return request(session, op, id, reader);
      const payload = Buffer.from(reader.rest());
      const { log, stamp } = operation.request.read(new Reader(payload));
      const leader = replicaOn(node, log);
      if (stamp === undefined || leader?.condition.writes !== 0)
        return request(session, op, id, new Reader(payload));
      const { term } = leader.group;
      const earlier = seen.filter((commit) => commit.log === log);
      repeat(earlier.filter((commit) => commit.leader !== leader || commit.term !== term));
      // Commits of one turn share an entry, in which the next one would hide that one.
      leader.writes.flushPositions();
      request(session, op, id, new Reader(payload));
      repeat(earlier.filter((commit) => commit.stamp < stamp));
      if (operation === KAFKA_COMMIT) seen.push({ payload, log, stamp, leader, term });
    };
  }
}
