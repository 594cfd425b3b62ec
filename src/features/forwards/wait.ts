// Waits until a forward has processed all records now in its log and all queued dead letters, and, if the
// upstream is a sidelog, until that has confirmed that it still has them. The wait polls the log's leader, so
// it survives an election.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { ForwardStatus } from '../../wire/forwards/described-forwards.ts';
import type { ForwardWait, ForwardWaitResult } from './control.ts';
import { LEADER_TIMEOUT_MS } from './status/status-collector.ts';

const LOOK_EVERY_MS_MAX = 250;
/** A poll that starts just before the timeout may still take this long. */
const LAST_LOOK_MS = 500;

interface Observation {
  readonly logUid: string;
  readonly status: ForwardStatus;
  /** How long ago the upstream last confirmed that it has all sent records. See `LeaderReport`. */
  readonly checkedAgoMs: number;
}

interface WaitPorts {
  clockMs(): number;
  sleep(untilMs: number): Promise<void>;
  /** Returns true once the node has stopped. */
  isOver(): boolean;
  /** Rejects with ProtocolError. */
  look(timeoutMs: number): Promise<Observation>;
}

export async function waitFor(options: ForwardWait, ports: WaitPorts): Promise<ForwardWaitResult> {
  const startMs = ports.clockMs();
  const deadlineMs = startMs + options.timeoutMs;
  const isLate = (): boolean =>
    ports.clockMs() >= deadlineMs || ports.isOver() || options.isAbandoned?.() === true;
  let { until } = options;
  let last: Observation | null = null;
  for (;;) {
    try {
      const leftMs = Math.max(LAST_LOOK_MS, deadlineMs - ports.clockMs());
      const waitedMs = ports.clockMs() - startMs;
      const seen = await ports.look(last === null ? LEADER_TIMEOUT_MS : Math.min(leftMs, LEADER_TIMEOUT_MS));
      if (last !== null && last.logUid !== seen.logUid) {
        const message = `${seen.status.log} was deleted during the wait, and another log has its name`;
        throw new ProtocolError(ErrorCode.LOG_CHANGED, { message });
      }
      last = seen;
      until ??= seen.status.end;
      const { status, checkedAgoMs } = seen;
      const hasPassed = status.position >= until && status.resending === 0;
      if (hasPassed && checkedAgoMs <= waitedMs) return { isDone: true, until, status };
    } catch (error) {
      const mayPass = error instanceof ProtocolError && error.retriable;
      if (!mayPass || (last === null && isLate())) throw error;
    }
    if (last !== null && isLate()) return { isDone: false, until: until!, status: last.status };
    const nowMs = ports.clockMs();
    await ports.sleep(Math.min(deadlineMs, nowMs + Math.min(LOOK_EVERY_MS_MAX, (nowMs - startMs) / 10)));
  }
}
