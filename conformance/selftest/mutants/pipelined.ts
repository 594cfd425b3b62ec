// Faults that lose an acked write only if it overlaps with another event.
import { mutantsIn } from './marked.ts';

const ROLL_WITHOUT_SYNC = {
  name: 'roll-without-sync',
  bug: 'a segment is not synced when the next one is started',
};

export const pipelinedMutants = [
  ...mutantsIn('src/segment/segment-writer.ts', [
    {
      ...ROLL_WITHOUT_SYNC,
      at: '«»const isJoining = this.#tryJoinJournal(segment, group, commitIndex);',
      code: 'if (this.#parts.list.last !== segment) return',
    },
    {
      ...ROLL_WITHOUT_SYNC,
      at: '«»if (segment === this.#member?.segment) await this.settleCopies(commitIndex, false);',
      code: 'if (segment !== this.#member?.segment) return',
    },
    { ...ROLL_WITHOUT_SYNC, at: '«»segment.hasSuccessor = true;', code: 'return' },
    {
      name: 'failed-sync-ignored',
      bug: 'the error of a sync is ignored',
      at: '«»this.inDoubt = true;\n      throw error;\n    } finally {',
      code: 'return',
    },
  ]),
  ...mutantsIn('src/replica/writes.ts', [
    {
      name: 'position-acked-before-sync',
      bug: 'PUT_POSITION is acked while its sync is still running',
      at: '«»this.#staged.push({ session, id, deadlineMs, offset });',
      code: 'return session.reply(id, Op.PUT_POSITION, (w) => putPositionResponse.write(w, { offset }))',
    },
    {
      name: 'epoch-acked-before-sync',
      bug: 'INIT_PRODUCER is acked while its sync is still running',
      at: '«»const slot = pending.push(session, id, PendingKind.INIT_PRODUCER, deadlineMs, index, 0);',
      code: `const { epoch, nextSeq } = made, { window } = replica.state.limits;
        const response = { producerId: made.id, epoch, nextSeq, window, logUid: uid ?? undefined };
        return session.reply(id, Op.INIT_PRODUCER, (w) => initProducerResponse.write(w, response))`,
    },
    {
      name: 'fence-acked-before-sync',
      bug: 'FENCE is acked while its sync is still running',
      at: '«»const slot = this.#await(session, id, PendingKind.FENCE, deadlineMs, index);',
      code: `const response = { token, nextOffset: replica.overlay.nextOffset, logUid: uid ?? undefined };
        return session.reply(id, Op.FENCE, (w) => fenceResponse.write(w, response))`,
    },
  ]),
];
