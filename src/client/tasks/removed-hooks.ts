// Deletes the groups of `onDead` hooks that the application has removed (docs/internals/groups.md).
//
// Invariant: a hook's position is stored before its group is deleted, so that a worker which still declares the hook
// can continue there.
import { randomUUID } from 'node:crypto';
import { nullIf } from '../../wire/errors.ts';
import { sleep } from '../groups/timeout.ts';
import { warn } from '../warnings.ts';
import { type DeadHooks, failedHooksLogOf, positionKeyOf } from './dead-hooks.ts';
import type { Session } from './session.ts';
import { createJournal, isError } from './setup.ts';

const CHECK_INTERVAL_MS = 30_000;
/** These checks span five minutes. A restart or a failover leaves a group without workers for a shorter time. */
const IDLE_CHECKS_MIN = 11;

export class RemovedHooks {
  readonly #session: Session;
  readonly #hooks: DeadHooks;
  /** For each undeclared group, the number of consecutive checks that have found no worker. */
  #idleChecks = new Map<string, number>();

  constructor(session: Session, hooks: DeadHooks) {
    this.#session = session;
    this.#hooks = hooks;
  }

  /** Checks the groups until the signal is aborted or a permission is missing. It never rejects. */
  async watch(signal: AbortSignal, intervalMs = CHECK_INTERVAL_MS): Promise<void> {
    for (;;) {
      await sleep(intervalMs, signal);
      if (signal.aborted) return;
      try {
        await this.check();
      } catch (error) {
        if (isError(error, 'FORBIDDEN')) return;
      }
    }
  }

  async check(): Promise<void> {
    const { client, queue } = this.#session;
    const { deadLog: log, groups: declared } = this.#hooks;
    // A check that fails restarts every count.
    const previous = this.#idleChecks;
    this.#idleChecks = new Map();
    for (const each of await client.groups.list(log)) {
      const { group, deadLog, workerCount } = each;
      if (deadLog !== failedHooksLogOf(queue.name) || declared.includes(group) || workerCount > 0) continue;
      const idleChecks = (previous.get(group) ?? 0) + 1;
      this.#idleChecks.set(group, idleChecks);
      if (idleChecks < IDLE_CHECKS_MIN) continue;
      // The statistics do not show whether a retried call has finished, unless the backlog is empty.
      if (each.deadWaiting > 0 || (each.retried > 0 && each.backlog > 0))
        this.#warnOfKept(group, 'it has dead or retried calls');
      else await this.#delete(group, each.lowestOffset);
    }
  }

  async #delete(group: string, position: number): Promise<void> {
    const { client, queue } = this.#session;
    const log = this.#hooks.deadLog;
    try {
      const journal = await createJournal(client, queue);
      const key = positionKeyOf((await client.logs.describe(log)).logUid, group);
      await client.produce(journal.log, { key, value: String(position) }, { idempotencyKey: randomUUID() });
      if ((await client.groups.delete(log, group).catch(nullIf('GROUP_NOT_FOUND'))) === null) return;
    } catch (error) {
      if (isError(error, 'FORBIDDEN'))
        this.#warnOfKept(group, 'this worker lacks the permission to delete it');
      throw error;
    }
    this.#idleChecks.delete(group);
    warn(
      `the queue ${queue.name} has deleted the group ${group}, whose hook onDead has had no worker for 5 minutes; ` +
        'the hook will skip deaths unless it is declared again within an hour',
    );
  }

  #warnOfKept(group: string, reason: string): void {
    const { queue } = this.#session;
    queue.warnOnce(
      `the queue ${queue.name} keeps the group of a hook onDead that has no worker, because ${reason}; ` +
        `if you have removed the hook, run: sidelog group delete ${this.#hooks.deadLog} ${group}`,
    );
  }
}
