// The salvage of the state that admits and deduplicates appends: producers, idempotency keys, the fence and streams.
import { IDEMPOTENCY_KEYS_MAX } from '../../../wire/idempotency.ts';
import { type KeyChange, KEYS } from '../../modules/idempotency/keys.ts';
import { activeFence, LIFTED_FENCE } from '../../modules/lifted-fence.ts';
import { currentOf } from '../../modules/whole-state.ts';
import { adoptProducers } from '../producers.ts';
import type { SalvageContext, SalvageRule } from '../rule.ts';

/** Whether an entry is lost that the base snapshot does not cover. */
function hasMissedEntry({ isInDoubt, losses, baseIndex }: SalvageContext): boolean {
  return isInDoubt || losses.some(({ lastIndex }) => lastIndex > baseIndex);
}

export const PRODUCERS_RULE: SalvageRule = {
  modules: [],
  start: (context) => ({
    finish(): void {
      const { state, ahead, isInDoubt } = context;
      if (ahead !== null) adoptProducers(state, ahead.producers);
      if (!isInDoubt && !(state.producers.size > 0 && hasMissedEntry(context))) return;
      context.announce(
        'producers',
        'a named producer whose registration or last batch is lost gets an error, and must be restarted',
      );
    },
  }),
};

export const IDEMPOTENCY_RULE: SalvageRule = {
  modules: [KEYS],
  start: (context) => ({
    // After a gap, `dropped` may count keys that the table lacks. The next leader drops the expired ones.
    apply(_module, change): void {
      const keys = context.state.modules.of(KEYS);
      const { dropped, windowMs, row } = change as KeyChange;
      const excess = Math.max(0, keys.rows.size + Math.sign(row.length) - IDEMPOTENCY_KEYS_MAX);
      keys.apply({ dropped: context.isInDoubt ? excess : dropped, windowMs, row });
    },
    finish(): void {
      const { state, ahead, isInDoubt } = context;
      if (ahead !== null) state.modules.of(KEYS).windowMs = ahead.modules.of(KEYS).windowMs;
      if (!isInDoubt) return;
      context.announce(
        'idempotency keys',
        'if a lost entry stored a key, a retry with that key appends again',
      );
    },
  }),
};

export const FENCE_RULE: SalvageRule = {
  modules: [LIFTED_FENCE],
  start: (context) => ({
    finish(): void {
      const { state, ahead, isInDoubt } = context;
      if (ahead !== null) state.modules.replace(LIFTED_FENCE, ahead.modules.of(LIFTED_FENCE));
      state.fence = Math.max(
        state.fence,
        ahead?.fence ?? 0,
        currentOf(state.modules, LIFTED_FENCE)?.token ?? 0,
      );
      if (!isInDoubt) return;
      const token = activeFence(state.fence, state);
      const now = token === 0 ? 'the log is not fenced' : `the token is ${token}`;
      context.announce('fence', `${now}; if a lost entry changed that, the current writer must fence again`);
    },
  }),
};

export const STREAM_RULE: SalvageRule = {
  modules: [],
  start: (context) => ({
    finish(): void {
      const { state, ahead, isInDoubt } = context;
      // A stream that was closed in the lost end stays open, so that its writer can resend the lost records.
      if (ahead !== null) {
        state.stream.properties = ahead.stream.properties;
        state.stream.rules = ahead.stream.rules;
      }
      if (!isInDoubt && (state.stream.isEmpty || !hasMissedEntry(context))) return;
      context.announce(
        'stream',
        'a lost change of the budget, drop-read or an HTTP stream\'s state is undone; check "sidelog log describe"',
      );
    },
  }),
};
