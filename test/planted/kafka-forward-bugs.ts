// Planted bugs in a forward to Kafka. The runs of `--kafka-forward` must show every one.
import type { Patch } from './plant.ts';

const FOLDER = 'src/features/forwards/kafka-target';
const SENDER = `${FOLDER}/kafka-sender.ts`;
const ROUNDS = `${FOLDER}/rounds.ts`;

export const kafkaForwardBugs: readonly Patch[] = [
  {
    file: SENDER,
    find: 'await this.#session.commit();',
    replace: "if (!MUT('round-sent-before-commit')) await this.#session.commit();",
  },
  {
    file: 'src/features/forwards/runner.ts',
    find: 'runAhead?.allows(position.row) ?',
    replace: "runAhead?.allows(position.row) || MUT('round-sent-before-commit') ?",
  },
  {
    file: SENDER,
    find: 'if (this.#flight === null) this.#abandon(row, span);',
    replace: `if (MUT('stored-round-not-finished')) this.#flight = null;
      if (MUT('stored-id-opens-rounds')) {
        const producer = await this.#session.newProducer(span.destination);
        for (const one of round.batches) producer.take(one.partition, one.sequence + one.count);
        this.#producer = Object.assign(producer, { id: round.producer });
        if (!this.#parts.position.isAt(row)) return;
      }
      if (this.#flight === null) this.#abandon(row, span);`,
  },
  {
    file: SENDER,
    find: 'this.#producer = null;\n    if (!position.isAt(row)) return;',
    replace: `if (MUT('refused-sequence-reused')) {
        for (const one of flight.batches)
          if (one.verdict === 'refused') this.#producer?.take(one.partition, -one.offsets.length);
      } else this.#producer = null;
      if (!position.isAt(row)) return;`,
  },
  {
    file: `${FOLDER}/responses.ts`,
    find: "return VERDICTS.get(response.code) ?? 'unknown';",
    replace: `if (MUT('sequence-error-is-success') && response.code === 47) return 'acknowledged';
      return VERDICTS.get(response.code) ?? 'unknown';`,
  },
  {
    file: ROUNDS,
    find: 'if (batch.isInDoubt) possiblyRepeated += left.length;',
    replace: `if (MUT('unacknowledged-partition-marked')) marks.set(batch.partition, round.end);
      if (batch.isInDoubt && !MUT('doubt-not-counted')) possiblyRepeated += left.length;`,
  },
  {
    file: ROUNDS,
    find: 'marks: kept,',
    replace: "marks: MUT('marks-not-stored') ? [] : kept,",
  },
  {
    file: SENDER,
    find: 'const encoding = this.#session.encodingFor(topic);\n    return openRound(',
    replace: `const encoding = this.#session.encodingFor(topic);
      if (MUT('placement-not-frozen')) span.placement = placementAt(start, span.placement.partitioner, hasLeader);
      return openRound(`,
  },
  {
    file: SENDER,
    find: 'if (offsets.length > 1) return;',
    replace: "if (offsets.length > 1 && !MUT('refused-batch-dies')) return;",
  },
  {
    file: SENDER,
    find: 'const { replica, backoff } = this.#parts;\n    const { span } = this.#session.stored;',
    replace: `const { replica, backoff } = this.#parts;
      if (MUT('round-survives-skip') && this.#session.stored.span?.round && this.#session.stored.span.start < row.position) {
        const { span: old } = this.#session.stored;
        for (const one of old.round.batches) this.#producer?.take(one.partition, -one.count);
        this.#session.store({ span: { ...old, start: row.position, round: null } });
        this.#flight = null;
      }
      const { span } = this.#session.stored;`,
  },
  {
    file: ROUNDS,
    find: 'span.origin === row.origin && row.position >= span.start &&',
    replace:
      "(MUT('marks-survive-move-back') || (span.origin === row.origin && row.position >= span.start)) &&",
  },
  {
    file: `${FOLDER}/times.ts`,
    find: 'if (nowMs - timeMs > rules.ageMsMax)',
    replace: "if (nowMs - timeMs > rules.ageMsMax && !MUT('old-times-kept'))",
  },
  {
    file: `${FOLDER}/letter-sender.ts`,
    find: 'const isRetry = isStored &&',
    replace: "const isRetry = isStored && !MUT('letter-gets-new-sequence') &&",
  },
];
