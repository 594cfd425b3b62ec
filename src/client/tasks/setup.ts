// Creates the logs and the group of a queue, and applies its settings and crons.
//
// Invariants: any process can complete an interrupted creation, and deletion is turned on only for a log that a
// queue has created.
import { randomUUID } from 'node:crypto';
import { nullIf, ProtocolError } from '../../wire/errors.ts';
import { GROUP_SETTING_TABLE, mapGroupSettings } from '../../wire/groups/group-setting-table.ts';
import { defaultDeadLog, isDefaultDeadLog } from '../../wire/groups/log-names.ts';
import { EXPIRED_BEFORE_KEY, journalLogOf, TASK_GROUP } from '../../wire/groups/task-format.ts';
import type { Client } from '../client.ts';
import type { ErrorCode } from '../errors.ts';
import type { LogDescription } from '../types.ts';
import type { QueueDefinition } from './backend.ts';
import { applyCrons } from './crons.ts';
import { RetiredRuns } from './retired-runs.ts';
import type { Session } from './session.ts';

/** This unusual segment size identifies a log that a queue created. It is set with the log and never changes. */
const OWN_SEGMENT_BYTES = 16 * 1024 * 1024 + 4096;
/** The group has this label until the creation is complete. After that, an operator may turn drop-read off. */
const SETUP_LABEL = 'sidelog.setup';
const CHECKPOINTS_MS_DEFAULT = 30 * 86_400_000;

export function isError(error: unknown, ...codes: ErrorCode[]): error is ProtocolError {
  return error instanceof ProtocolError && codes.includes(error.code as ErrorCode);
}

/** Creates what is missing, and returns the log's uid. If everything exists, any permission is sufficient. */
export async function createQueue(session: Session): Promise<string> {
  const { client, queue } = session;
  const { name, settings } = queue;
  // A session that has seen the log must not recreate it, because its client would switch to the new uid.
  let log = await session.describe().catch(session.logUid === null ? nullIf('LOG_NOT_FOUND') : undefined);
  if (log === null) {
    // This request changes nothing, but fails with UNSUPPORTED_FEATURE if the active version is too low.
    await client.groups
      .alter(name, 'version-probe', { fair: true })
      .catch(nullIf('LOG_NOT_FOUND', 'GROUP_NOT_FOUND'))
      .catch(explainCreation(name));
    await client.logs.create(name, { segmentBytes: OWN_SEGMENT_BYTES }).catch(nullIf('LOG_EXISTS'));
    log = await session.describe();
  }
  let group = await client.groups.describe(name, TASK_GROUP).catch(nullIf('GROUP_NOT_FOUND'));
  if (group === null) {
    const options = { fair: true, ...settings, labels: { ...settings.labels, [SETUP_LABEL]: 'pending' } };
    await client.groups
      .create(name, TASK_GROUP, options)
      .catch(nullIf('GROUP_EXISTS'))
      .catch(explainCreation(name));
    group = await client.groups.describe(name, TASK_GROUP);
  }
  if (SETUP_LABEL in group.labels) await completeCreation(client, queue, log).catch(nullIf('FORBIDDEN'));
  return log.logUid;
}

async function completeCreation(client: Client, queue: QueueDefinition, log: LogDescription): Promise<void> {
  if (isOwn(log)) await client.logs.alter(queue.name, { dropRead: true });
  await createJournal(client, queue).catch(nullIf('FORBIDDEN'));
  await client.groups.alter(queue.name, TASK_GROUP, { labels: { [SETUP_LABEL]: null } });
}

/** Creates the log of checkpoints and output, or adds the index that an interrupted creation left out. */
export async function createJournal(client: Client, queue: QueueDefinition): Promise<LogDescription> {
  const name = journalLogOf(queue.name);
  let log = await client.logs.describe(name).catch(nullIf('LOG_NOT_FOUND'));
  if (log === null) {
    const retainMs = queue.checkpointsMs ?? CHECKPOINTS_MS_DEFAULT;
    await client.logs
      .create(name, { segmentBytes: OWN_SEGMENT_BYTES, retainMs, keyIndex: true })
      .catch(nullIf('LOG_EXISTS'))
      .catch(explainCreation(queue.name));
    log = await client.logs.describe(name);
  }
  if (isOwn(log) && !(await client.logs.keyIndex(name)).enabled)
    await client.logs.alter(name, { keyIndex: true });
  return log;
}

/** Writes the settings and crons that differ. A missing permission only causes a warning. */
export async function applySettings(session: Session): Promise<void> {
  const { client, queue } = session;
  const { name, settings } = queue;
  const warnIfForbidden = (what: string) => (error: unknown) => {
    if (!isError(error, 'FORBIDDEN')) throw error;
    queue.warnOnce(`the queue ${name} cannot update its ${what}: ${error.message}`);
  };
  await client.ensureGroup(name, TASK_GROUP, settings).catch(warnIfForbidden('settings'));
  await applyRetention(client, queue).catch(warnIfForbidden('checkpointsMs'));
  const retired = await applyCrons(client, queue).catch(warnIfForbidden('crons'));
  await new RetiredRuns(session).deleteExpired(retired ?? []);
  await warnOfRetention(client, queue);
}

/** An option that the code omits keeps its stored value, so a rollback does not undo a newer release's options. */
export async function warnOfOmittedOptions(client: Client, queue: QueueDefinition): Promise<void> {
  const { name } = queue;
  const group = await client.groups.describe(name, TASK_GROUP);
  const journal = await client.logs.describe(journalLogOf(name)).catch(nullIf('LOG_NOT_FOUND', 'FORBIDDEN'));
  const given = { ...queue.settings, checkpointsMs: queue.checkpointsMs };
  const stored = {
    ...group,
    checkpointsMs: journal && isOwn(journal) ? journal.retainMs : CHECKPOINTS_MS_DEFAULT,
  };
  const defaults = {
    ...mapGroupSettings((setting) => setting.default),
    // The server adjusts an omitted delay to fit the other one.
    delayMs: Math.min(GROUP_SETTING_TABLE.delayMs.default, given.maxDelayMs ?? Infinity),
    maxDelayMs: Math.max(GROUP_SETTING_TABLE.maxDelayMs.default, given.delayMs ?? 0),
    fair: true,
    deadLog: isDefaultDeadLog(group.deadLog, name, TASK_GROUP)
      ? group.deadLog
      : defaultDeadLog(name, TASK_GROUP),
    checkpointsMs: CHECKPOINTS_MS_DEFAULT,
  };
  for (const option of Object.keys(defaults) as (keyof typeof defaults)[]) {
    // Pausing is an operator's action, which the code is not expected to repeat.
    if (option === 'paused' || given[option] !== undefined || stored[option] === defaults[option]) continue;
    const [current, byDefault] = [stored, defaults].map(
      (from) => `${option}: ${JSON.stringify(from[option])}`,
    );
    const problem = `the queue ${name} has the stored option ${current}, which this worker does not set`;
    queue.warnOnce(`${problem}; set it to keep that value, or set ${byDefault} to restore the default`);
  }
}

async function warnOfRetention(client: Client, queue: QueueDefinition): Promise<void> {
  const { name } = queue;
  const journal = await client.logs
    .settings(journalLogOf(name))
    .catch(nullIf('LOG_NOT_FOUND', 'FORBIDDEN', 'UNSUPPORTED_FEATURE'));
  if (journal?.retainBytes || journal?.dropRead) {
    const problem = 'has a size limit or drop-read, so stored steps can be deleted early and run again';
    queue.warnOnce(`the log ${journalLogOf(name)} ${problem}; give it only a time limit`);
  }
  const log = await client.logs.settings(name).catch(nullIf('UNSUPPORTED_FEATURE'));
  if (log !== null && !(log.dropRead || log.retainMs || log.retainBytes || log.budgetBytes)) {
    const advice = `to delete them, run "sidelog log buffer ${name} --drop-read"`;
    queue.warnOnce(`the log ${name} keeps finished jobs forever; ${advice}`);
  }
}

async function applyRetention(client: Client, queue: QueueDefinition): Promise<void> {
  const { checkpointsMs: retainMs } = queue;
  if (retainMs === undefined) return;
  const log = await createJournal(client, queue);
  if (log.retainMs === retainMs) return;
  if (!isOwn(log))
    return queue.warnOnce(`checkpointsMs is ignored, because no queue created the log ${log.log}`);
  if (log.retainMs > 0 && log.retainMs < retainMs) {
    // Otherwise a job whose checkpoints have expired would appear young enough to have none.
    const record = { key: EXPIRED_BEFORE_KEY, value: String(Date.now() - log.retainMs) };
    await client.produce(log.log, record, { logUid: log.logUid, idempotencyKey: randomUUID() });
  }
  await client.logs.alter(log.log, { retainMs });
}

function isOwn(log: LogDescription): boolean {
  return log.segmentBytes === OWN_SEGMENT_BYTES;
}

function explainCreation(queue: string): (error: unknown) => never {
  return (error) => {
    if (!isError(error, 'FORBIDDEN', 'UNSUPPORTED_FEATURE')) throw error;
    const advice = error.code === 'FORBIDDEN' ? '; call queue.setup() once with the permission admin' : '';
    const message = `the queue ${queue} cannot be created: ${error.message}${advice}`;
    throw new ProtocolError(error.status, { message, cause: error });
  };
}
