// Faults in what a server recovers at startup, and in how it reports damage.
import { mutantsIn } from './marked.ts';

export const restartMutants = [
  ...mutantsIn('src/segment/recovery/heads-read.ts', [
    {
      name: 'segments-in-text-order',
      bug: 'segments are sorted by the text of their unpadded numbers',
      at: 'first !== NONE).sort((a, b) => «a - b»)',
      code: 'String(a).localeCompare(String(b))',
    },
  ]),
  ...mutantsIn('src/replica/snapshot.ts', [
    {
      name: 'snapshot-forgets-first-seq',
      bug: 'after a clean restart, every epoch of a producer seems to begin at seq 0',
      at: 'new Producer(id, name, epoch, «firstSeq», usedIndex, window)',
      code: '0',
    },
    {
      name: 'trimmed-records-return',
      bug: 'log_start is 0 after a clean restart',
      at: "«»state.fence = r.u64('fence');",
      code: 'state.logStart = 0',
    },
  ]),
  ...mutantsIn('src/replica/open.ts', [
    {
      name: 'append-time-not-recovered',
      bug: 'after a restart, append_time follows the clock back',
      at: '«»group.begin(replica);',
      code: 'replica.isRecovered = !isEmpty',
    },
    {
      name: 'lifted-fence-returns',
      bug: 'a lifted fence is in force again after a restart',
      at: '«»group.begin(replica);',
      code: `const { modules } = scan.rebuild.state;
        const { LIFTED_FENCE } = require('./modules/lifted-fence.ts');
        if (modules.has(LIFTED_FENCE)) modules.of(LIFTED_FENCE).current = { token: 0 }`,
    },
    {
      name: 'producers-recovered-by-id',
      bug: 'after a restart, producers are evicted in the order of their ids',
      at: '«»group.begin(replica);',
      code: `const { producers } = scan.rebuild.state, all = [];
        for (let p = producers.oldest; p !== null; p = p.newer) all.push(p);
        const used = all.map((p) => p.usedIndex);
        for (const p of all) producers.remove(p);
        all.sort((a, b) => a.id - b.id).forEach((p, i) => { p.usedIndex = used[i]; producers.add(p); })`,
    },
    {
      name: 'replay-keeps-deleted-positions',
      bug: 'the deletion of a position is not replayed after a crash',
      at: '«»state.plugIn(context.machineOf(descriptor));',
      code: `const { apply } = state.positions;
        state.positions.apply = (updates, ms) =>
          apply.call(state.positions, updates.filter(({ offset }) => offset >= 0 || group !== undefined), ms)`,
    },
  ]),
  ...mutantsIn('src/replica/replica.ts', [
    {
      name: 'append-time-not-recovered',
      bug: 'after a restart, append_time follows the clock back',
      at: 'const appendTime = «this.nextAppendTime»;',
      code: 'this.isRecovered ? Date.now() : this.nextAppendTime',
    },
    {
      name: 'retention-by-client-time',
      bug: "age retention trusts the client_time of a batch's first record, if it is set",
      at: '«»counters.produceBytesIn += end - start;',
      code: `const time = Number(buffer.readBigUInt64BE(start + 77));
        if (time > 0 && time < Date.now() - this.descriptor.settings.retainMs) this.expiredEnd = this.log.nextOffset`,
    },
    {
      name: 'damage-reported-as-trim',
      bug: 'damaged records are reported as trimmed',
      at: '«»if (mayBecomeReadable(this, error))',
      code: 'return { code: ErrorCode.OFFSET_OUT_OF_RANGE, options: { range } }',
    },
    {
      name: 'damage-range-is-whole-log',
      bug: 'DATA_LOSS reports the range of the log',
      at: 'const range = «{ logStart: error.firstOffset, committedEnd }»;',
      code: '{ logStart: this.logStart, committedEnd: this.committedEnd }',
    },
  ]),
  ...mutantsIn('src/replica/writes.ts', [
    {
      name: 'trim-acked-before-sync',
      bug: 'a crash undoes the trim of a log with durability interval or memory',
      at: '«»if (replica.descriptor.settings.durability === Durability.FSYNC) return session.reply(id, op, write);',
      code: 'if (op === Op.TRIM) return session.reply(id, op, write)',
    },
  ]),
  ...mutantsIn('src/replica/upkeep.ts', [
    {
      name: 'retention-by-client-time',
      bug: "age retention trusts the client_time of a batch's first record, if it is set",
      at: '«»this.#noteAge();\n    if (condition.writes !== 0) return;',
      code: "if (retainMs > 0) this.#trimTo(this.replica.expiredEnd ?? 0, 'retention')",
    },
  ]),
  ...mutantsIn('src/node/time/ages.ts', [
    {
      name: 'recovered-records-are-old',
      bug: 'records that were stored before a restart count as two hours older',
      at: 'atMs: «numbers[i + 1]!» });',
      code: 'numbers[i + 1]! - 7_200_000',
    },
  ]),
];
