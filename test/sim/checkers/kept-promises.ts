// I3, afterwards: a replica holds what it acked as long as the term lasts in which it did, through restarts and
// installed snapshots. It says that it has lost what it promised only when its disk has lost something; and
// then it does say so, and goes on under that replica id no more. Nor does it find any other damage.
import { posix } from 'node:path';
import { isSoleVoter } from '../../../src/raft/config.ts';
import { MessageKind } from '../../../src/raft/types.ts';
import type { DamageRange } from '../../../src/segment/damage.ts';
import { LogState } from '../../../src/segment/log-options.ts';
import { UNREADABLE } from '../../../src/segment/unreadable.ts';
import { demand } from '../core/failure.ts';
import type { Checker } from '../history/watch.ts';
import type { SimNode } from '../node/sim-node.ts';
import { kindOf, matchOf, receiverOf, senderOf, termOf, uidOf } from './raft-frame.ts';

/** A node cannot tell three random read errors from a bad block. Its clients still must not be told of a loss. */
function followsFailedReads(sim: SimNode, { reason, file }: DamageRange): boolean {
  return reason === UNREADABLE && (sim.disk.failedReads.get(posix.dirname(file)) ?? 0) >= 3;
}

export class KeptPromises implements Checker {
  readonly rule = 'I3';
  /** By log and replica: up to where it acked in the newest term. */
  readonly #acked = new Map<string, { term: number; match: number }>();
  /** Those to which a leader of a later term has sent entries. */
  readonly #outdated = new Set<string>();

  message(_from: SimNode, frame: Buffer): void {
    if (kindOf(frame) === MessageKind.Append) {
      // A later leader may have it cut what was never committed, and the cut may reach the disk before that leader's term.
      const key = `${uidOf(frame)} ${receiverOf(frame)}`;
      if (termOf(frame) > (this.#acked.get(key)?.term ?? Infinity)) this.#outdated.add(key);
    }
    if (kindOf(frame) !== MessageKind.AppendAck) return;
    const key = `${uidOf(frame)} ${senderOf(frame)}`;
    const term = termOf(frame);
    const match = matchOf(frame);
    const acked = this.#acked.get(key);
    if (acked === undefined || term > acked.term) {
      this.#acked.set(key, { term, match });
      this.#outdated.delete(key);
    } else if (term === acked.term && match > acked.match) acked.match = match;
  }

  node(sim: SimNode): void {
    for (const { uid, replica, descriptor } of sim.node?.replicas.slots() ?? []) {
      if (replica === null) continue;
      const whole = sim.rotted.size > 0 || replica.log.damage.every((range) => followsFailedReads(sim, range));
      demand(whole, this.rule, () => `${sim.name} finds ${replica.log.damage[0]!.reason} in ${replica.log.damage[0]!.file}, and nothing has damaged its disk`);
      if (replica.group.core.isAlone) continue;
      const core = replica.group.core;
      if (core.serving === 'lost') {
        demand(sim.rotted.size > 0, this.rule, () => `${sim.name} has lost what it promised of ${uid}, and nothing has damaged its disk`);
        continue;
      }
      const forgotten = sim.node!.context.journal.get(Buffer.from(uid, 'hex'), descriptor.replicaId)?.state === 'lost' || replica.log.state === LogState.READ_ONLY;
      const alone = isSoleVoter(core.config.config, descriptor.replicaId);
      demand(!forgotten || alone, this.rule, () => `${sim.name} goes on as replica ${descriptor.replicaId} of ${uid}, and does not know what that promised`);
      // Damage has hidden the other voters from a founder. It neither votes nor acks, as a lost one.
      if (sim.rotted.size > 0 && replica.log.state === LogState.READ_ONLY && core.serving === 'stopped') continue;
      const key = `${uid} ${descriptor.replicaId}`;
      const acked = this.#acked.get(key);
      if (acked === undefined || acked.term !== core.term || this.#outdated.has(key)) continue;
      demand(core.lastIndex >= acked.match, this.rule, () => `${sim.name} acked entry ${acked.match} of ${uid} in term ${acked.term}, and its log ends at ${core.lastIndex}`);
    }
  }
}
