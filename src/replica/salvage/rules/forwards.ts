// The salvage of forwards. Each continues from its last intact position, and keeps its dead letters.
//
// Invariant: an offset that the log reuses is sent under a new origin, because the upstream's cursor may have passed it.
import { digestOf } from '../../../wire/idempotency.ts';
import {
  FORMER_ORIGINS_MAX,
  FORWARDS,
  type ForwardChange,
  ForwardChangeKind,
  type ForwardRow,
  newForwardRow,
  originOf,
  salvagedSeries,
} from '../../modules/forwards/forwards.ts';
import { FORWARD_GAPS, type Gap, storedGap } from '../../modules/forwards/gaps.ts';
import { KAFKA_ROUNDS, KafkaChangeKind, recordsAhead } from '../../modules/forwards/kafka-rounds.ts';
import type { AnyModule } from '../../modules/module.ts';
import type { FeatureSalvage, LostRange, SalvageContext, SalvageRule } from '../rule.ts';

/** In hex digits. */
const ORIGIN_SUFFIX_LENGTH = 16;

export const FORWARDS_RULE: SalvageRule = {
  modules: [FORWARDS, FORWARD_GAPS, KAFKA_ROUNDS],
  start: (context) => new ForwardSalvage(context),
};

class ForwardSalvage implements FeatureSalvage {
  readonly #context: SalvageContext;
  /** The forwards whose complete row was stored after the last gap. */
  readonly #exact = new Set<string>();

  constructor(context: SalvageContext) {
    this.#context = context;
  }

  skip({ mayHaveControl }: LostRange): void {
    if (mayHaveControl) this.#exact.clear();
  }

  apply(module: AnyModule, change: unknown): void {
    if (module === FORWARDS && this.#context.isInDoubt) this.#prepareFor(change as ForwardChange);
    this.#context.state.modules.of(module).apply(change);
  }

  finish(): void {
    const { state, ahead, log, losses, isInDoubt } = this.#context;
    if (ahead !== null) {
      state.modules.replace(FORWARDS, ahead.modules.of(FORWARDS));
      state.modules.replace(FORWARD_GAPS, ahead.modules.of(FORWARD_GAPS));
      state.modules.replace(KAFKA_ROUNDS, ahead.modules.of(KAFKA_ROUNDS));
    }
    const hasLostEnd = losses.some(({ isEnd }) => isEnd);
    const gaps: Gap[] = [];
    for (const stored of state.modules.of(FORWARDS).list()) {
      const isStale = hasLostEnd || (isInDoubt && !this.#exact.has(stored.name));
      const series = isStale ? salvagedSeries(this.#newId(stored.series)) : stored.series;
      const row = { ...(hasLostEnd ? this.#truncated(stored) : stored), series };
      const gap = storedGap(state.modules, stored.series);
      if (gap !== null) gaps.push({ ...gap, series, before: Math.min(gap.before, log.nextOffset) });
      this.#put(row);
      this.#announce(row);
    }
    if (state.modules.has(FORWARD_GAPS)) state.modules.of(FORWARD_GAPS).apply({ gaps });
    this.#discardRounds();
  }

  /** The loss may have changed the records of a round, and Kafka would drop other records under the same sequences. */
  #discardRounds(): void {
    const { modules } = this.#context.state;
    const rounds = modules.of(KAFKA_ROUNDS);
    for (const stored of rounds.list()) {
      const { name, span, letter, revision } = stored;
      const position = modules.of(FORWARDS).get(name)?.position ?? 0;
      const { ordinary } = modules.of(FORWARDS).redriveOf(name);
      const isLetterQueued = ordinary.queued.some(
        ({ from, to }) => letter !== null && letter.letter >= from && letter.letter < to,
      );
      const repeats = (span === null ? 0 : recordsAhead(span, position)) + Number(isLetterQueued);
      const possiblyRepeated = stored.possiblyRepeated + repeats;
      const row = { ...stored, revision: revision + 1, possiblyRepeated, span: null, letter: null };
      rounds.apply({ kind: KafkaChangeKind.PUT, row });
      if (repeats > 0)
        this.#context.announce(
          'forwards',
          `the forward ${name} may send ${repeats} records to Kafka a second time`,
        );
    }
  }

  /** Stores what the lost entries must have done for `change` to be valid. */
  #prepareFor(change: ForwardChange): void {
    if (change.kind === ForwardChangeKind.PUT) {
      this.#exact.add(change.row.name);
    } else if (change.kind === ForwardChangeKind.REDRIVE) {
      this.#put(this.#rowOf(change.name));
    } else if (change.kind === ForwardChangeKind.ADVANCE) {
      const row = withoutDying(this.#rowOf(change.name));
      this.#put({ ...row, position: Math.min(row.position, change.position) });
    }
  }

  #rowOf(name: string): ForwardRow {
    const { modules, logUid, logStart } = this.#context.state;
    return (
      modules.of(FORWARDS).get(name) ??
      newForwardRow(logUid.toString('hex'), name, salvagedSeries(this.#newId(name)), logStart)
    );
  }

  #truncated(stored: ForwardRow): ForwardRow {
    const { nextOffset: end } = this.#context.log;
    const row = stored.position < end ? stored : withoutDying(stored);
    const { name, origin, dying } = row;
    const suffix = this.#newId(origin).slice(0, ORIGIN_SUFFIX_LENGTH);
    return {
      ...row,
      position: Math.min(row.position, end),
      confirmed: Math.min(row.confirmed, end),
      dying: dying && { ...dying, next: Math.min(dying.next, end) },
      origin: `${originOf(origin.split('/', 1)[0]!, name)}/${suffix}`,
      formerOrigins: [{ origin, end }, ...row.formerOrigins]
        .slice(0, FORMER_ORIGINS_MAX)
        .map((former) => ({ ...former, end: Math.min(former.end, end) })),
    };
  }

  #announce({ name, position }: ForwardRow): void {
    const context = this.#context;
    const unsent = context.losses
      .filter(({ isEnd }) => !isEnd)
      .reduce((sum, loss) => sum + Math.max(0, loss.endOffset - Math.max(loss.firstOffset, position)), 0);
    if (unsent > 0)
      context.announce(
        'forwards',
        `the forward ${name} skips ${unsent} of the lost records, which it may not have sent`,
      );
    if (!context.isInDoubt) return;
    context.announce(
      'forwards',
      `the forward ${name} continues at offset ${position}; it may send records or retried dead letters a second time, ` +
        'and its counters may be too low',
    );
  }

  /** Derives an id in hex from the one that it replaces, because a rule has no source of randomness. */
  #newId(previous: string): string {
    const { appliedIndex, appliedTime } = this.#context.state;
    return digestOf(`${previous} ${appliedIndex} ${appliedTime}`).toString('hex');
  }

  #put(row: ForwardRow): void {
    this.#context.state.modules.of(FORWARDS).apply({ kind: ForwardChangeKind.PUT, row });
  }
}

/** The dead letters of the dying records may have been written, so their numbers are not reused. */
function withoutDying(row: ForwardRow): ForwardRow {
  const { dying, letters, position } = row;
  return dying === null ? row : { ...row, letters: letters + dying.next - position, dying: null };
}
