// Warns before --max-logs is reached, since an application that creates logs at run time fails from then on.
import type { NodeContext } from '../context.ts';
import type { Directory } from '../directory.ts';

/** The alert SidelogLogLimit uses the same threshold. */
const WARNING_SHARE = 0.8;
const REPEAT_MS = 3_600_000;

/** The share of --max-logs that is used. In a cluster it includes the logs that have no replica on this node. */
export function logLimitShare({ size }: Directory, { logsMax }: NodeContext): number {
  return Math.max(0, size) / logsMax;
}

/** Returns the note for status pages, or '' if the limit is not near. */
export function logLimitNote(directory: Directory, context: NodeContext): string {
  const share = logLimitShare(directory, context);
  if (share < WARNING_SHARE) return '';
  const usage = `${directory.size} logs exist, and --max-logs allows ${context.logsMax}`;
  const effect = share >= 1 ? ', so new logs are refused' : '';
  return `${usage}${effect}: delete logs, raise the limit, or keep streams under keys of one log`;
}

/** Writes each of the two warnings to the server log at most once per hour. */
export class LogLimitWarnings {
  readonly #directory: Directory;
  readonly #context: NodeContext;
  #warnedNearMs = -Infinity;
  #warnedReachedMs = -Infinity;

  constructor(directory: Directory, context: NodeContext) {
    this.#directory = directory;
    this.#context = context;
  }

  tick(nowMs: number): void {
    const share = logLimitShare(this.#directory, this.#context);
    if (share < WARNING_SHARE) return;
    const { logEvent, logsMax } = this.#context;
    const fields = { logs: this.#directory.size, maxLogs: logsMax };
    if (share >= 1 && nowMs - this.#warnedReachedMs >= REPEAT_MS) {
      this.#warnedReachedMs = nowMs;
      logEvent('warn', 'log limit reached', fields);
    } else if (share < 1 && nowMs - this.#warnedNearMs >= REPEAT_MS) {
      this.#warnedNearMs = nowMs;
      logEvent('warn', 'log limit almost reached', fields);
    }
  }
}
