// Defines which requests wait for the appends that were called before them and are still queued.
import { Op, traitsOf } from '../../wire/ops.ts';

/**
 * - `append`: waits for the earlier requests of its log, and for room in the window.
 * - `change`: waits for the earlier requests of its log. A fence or a deletion would otherwise refuse them.
 * - `progress`: waits for the earlier requests of all logs, because it declares work as done.
 * - `claim`: waits for earlier `progress`, so that a worker does not collect jobs faster than it can settle them.
 */
export type SendOrder = 'append' | 'change' | 'progress' | 'claim';

/** Returns null for a request that never waits. */
export function sendOrderOf(op: Op): SendOrder | null {
  switch (op) {
    case Op.SETTLE:
    case Op.COMPLETE:
    case Op.PUT_POSITION:
      return 'progress';
    case Op.CLAIM:
      return 'claim';
    // It fences the previous producer of the same name.
    case Op.INIT_PRODUCER:
      return 'change';
    // These repair a stalled log, so they must not wait for it.
    case Op.TRANSFER_LEADER:
    case Op.RECOVER_LOG:
    case Op.ABANDON_LOG:
      return null;
    default: {
      const { effect } = traitsOf(op);
      return effect === 'append' || effect === 'change' ? effect : null;
    }
  }
}
