// The metrics of idempotency keys.
import type { Node } from '../../node/node.ts';
import { keyStatsOf } from '../../replica/idempotency.ts';
import type { MetricsText } from './text.ts';
import { slotsByName } from '../local-logs.ts';

const REPEATS = 'sidelog_idempotency_repeats_total';
const EVICTED = 'sidelog_idempotency_keys_evicted_total';
const KEYS = 'sidelog_idempotency_keys';
const WINDOW = 'sidelog_idempotency_window_seconds';

export function addKeys(text: MetricsText, node: Node): void {
  const { keysRepeated, keysEvicted } = node.counters;
  text.single(
    REPEATS,
    'counter',
    'Appends that stored nothing, because their idempotency key was known.',
    keysRepeated,
  );
  text.single(
    EVICTED,
    'counter',
    'Idempotency keys that were evicted before their window ended.',
    keysEvicted,
  );
  const logs = slotsByName(node).flatMap(({ name: log, replica }) => {
    const stats = replica && keyStatsOf(replica);
    return stats === null ? [] : [{ log, ...stats }];
  });
  text.metric(KEYS, 'gauge', 'Idempotency keys that an open log has in memory.');
  for (const { log, keys } of logs) text.sample(KEYS, keys, { log });
  text.metric(
    WINDOW,
    'gauge',
    'How long an open log remembers keys: its window, or less when keys are evicted.',
  );
  for (const { log, heldMs } of logs) text.sample(WINDOW, Math.round(heldMs / 1000), { log });
}
