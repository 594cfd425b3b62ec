// Decides whether `sidelog run` keeps its sidecar running for a backlog after the application has exited.
import { nodeLags } from '../../monitor/local-logs.ts';
import { GROUP_POSITION_PREFIX } from '../../replica/modules/readers.ts';
import type { Sidecar } from '../../sidecar.ts';
import type { GroupDetails } from '../../wire/groups/jobs.ts';
import { hasUnsent } from '../serve/drain.ts';

/** A worker that has neither held nor asked for a job for this long is taken to have been the application. */
const QUIET_MS = 2_000;
/** The maximum number of consumer positions that are checked, starting with those furthest behind. */
const READERS_MAX = 10_000;

export class BacklogWatch {
  readonly #sidecar: Sidecar;
  /** For each group, its count of attempts and when a worker was last seen. */
  readonly #activity = new Map<string, { attempts: number; seenMs: number }>();

  constructor(sidecar: Sidecar) {
    this.#sidecar = sidecar;
  }

  /** True while a forward, a consumer, or a group that still has a worker is behind. */
  get isCatchingUp(): boolean {
    const sidecar = this.#sidecar;
    const stats = sidecar.groups?.stats() ?? [];
    const isAttended = (log: string, name: string): boolean => {
      const group = stats.find((each) => each.log === log)?.groups.find((each) => each.group === name);
      // A group has no local statistics if another node leads its log. Any client that is connected to this
      // node may then be one of its workers.
      return group === undefined ? sidecar.clientCount > 0 : this.#hasWorker(log, group);
    };
    const isBehind = nodeLags(sidecar.node, READERS_MAX).some(({ log, position, lag }) => {
      const isGroup = position.startsWith(GROUP_POSITION_PREFIX);
      return lag > 0 && (!isGroup || isAttended(log, position.slice(GROUP_POSITION_PREFIX.length)));
    });
    return isBehind || hasUnsent(sidecar);
  }

  /** An HTTP worker has no connection between two claims, so recent attempts also count. */
  #hasWorker(
    log: string,
    { group, held, waitingClaims, workerCount, attempts, paused }: GroupDetails,
  ): boolean {
    const key = `${log}/${group}`;
    const nowMs = performance.now();
    const isBusy = held > 0 || (waitingClaims > 0 && !paused);
    if (isBusy || this.#activity.get(key)?.attempts !== attempts) {
      this.#activity.set(key, { attempts, seenMs: nowMs });
    }
    return isBusy || (workerCount > 0 && nowMs - this.#activity.get(key)!.seenMs < QUIET_MS);
  }
}
