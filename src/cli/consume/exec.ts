// `consume --position NAME --exec COMMAND`: passes records to a command in chunks, and advances the position
// past a chunk only after the command has exited with 0. A pipe cannot guarantee that, because its writer
// never learns whether the reader finished its work.
import { spawn } from 'node:child_process';
import type { Client, LogRecord } from '../../client/client.ts';
import { CliError, type ExitCode } from '../command.ts';
import { Interrupt } from '../interrupt.ts';
import type { ReaderPosition } from './reader-position.ts';
import { Watchdog } from '../run/watchdog.ts';

/** Size limit, in stored bytes, of the records passed to one run of the command. */
const PORTION_SIZE = 1024 * 1024;
/** How long one fetch waits for new records when following a log. */
const WAIT_MS = 20_000;
/** The time from SIGTERM to SIGKILL for a command that outlives this process. */
const ORPHAN_GRACE_MS = 1_000;
const NEWLINE = Buffer.from('\n');

interface ExecPlan {
  readonly log: string;
  readonly count: number;
  readonly follow: boolean;
  readonly format: (record: LogRecord) => Buffer | string;
  readonly untilOffset: number;
  readonly untilMs: number;
}

export async function consumeInto(
  command: string,
  client: Client,
  plan: ExecPlan,
  position: ReaderPosition,
): Promise<ExitCode> {
  const first = await client.fetch(plan.log, { from: position.start, maxBytes: 1, linearizable: true });
  const { logUid } = first;
  const end = Math.min(plan.untilOffset, plan.follow ? Number.POSITIVE_INFINITY : first.committedEnd);
  const watchdog = new Watchdog(ORPHAN_GRACE_MS);
  let left = plan.count;
  let next = first.startOffset;
  while (next < end && left > 0) {
    const options = { from: { offset: next }, logUid, maxBytes: PORTION_SIZE, maxWaitMs: WAIT_MS };
    const { records } = await client.fetch(plan.log, options);
    const stopAt = records.findIndex(
      ({ offset, appendTime }, i) => i >= left || offset >= end || appendTime >= plan.untilMs,
    );
    const portion = stopAt < 0 ? records : records.slice(0, stopAt);
    if (portion.length > 0) {
      next = portion.at(-1)!.offset + 1;
      left -= portion.length;
      const code = await deliver(command, watchdog, portion, plan, () => position.storeNow(logUid, next));
      if (code !== 0) return code;
    }
    if (stopAt >= 0) break;
  }
  return 0;
}

/**
 * Runs the command on one chunk and calls `store` if it succeeds. An interrupt is forwarded to the command and
 * its descendants as SIGTERM.
 */
async function deliver(
  command: string,
  watchdog: Watchdog,
  portion: readonly LogRecord[],
  { format }: ExecPlan,
  store: () => Promise<void>,
): Promise<ExitCode> {
  const child = watchdog.watch((variables) =>
    spawn(command, {
      shell: true,
      stdio: ['pipe', 'inherit', 'inherit'],
      env: { ...process.env, ...variables },
    }),
  );
  child.once('exit', () => watchdog.release(child));
  const interrupt = new Interrupt();
  interrupt.whenRaised(() => watchdog.terminate(child));
  const ended = new Promise<string | null>((resolve) => {
    child.once('error', (error) => resolve(`could not be started: ${error.message}`));
    child.once('exit', (code, signal) => {
      if (code === 0) resolve(null);
      else resolve(code === null ? `was ended by ${signal}` : `exited with ${code}`);
    });
  });
  const isTaken = new Promise<boolean>((resolve) => {
    child.stdin.on('error', () => resolve(false));
    child.stdin.once('close', () => resolve(child.stdin.writableFinished));
  });
  child.stdin.end(inputOf(portion, format));
  const failure = (await ended) ?? ((await isTaken) ? null : 'did not read all of its input');
  // A command that was told to stop may exit with 0 before it has done its work.
  if (interrupt.raised) return interrupt.done();
  if (failure !== null) {
    const again = `the next run begins again at offset ${portion[0]!.offset}`;
    throw new CliError(`the command of --exec ${failure}; ${again}`);
  }
  await interrupt.finish(store());
  return interrupt.done();
}

function inputOf(records: readonly LogRecord[], format: ExecPlan['format']): Buffer {
  const lines = records.map(format);
  let size = 0;
  for (const line of lines) size += Buffer.byteLength(line) + 1;
  const input = Buffer.allocUnsafe(size);
  let at = 0;
  for (const line of lines) {
    at += typeof line === 'string' ? input.write(line, at) : line.copy(input, at);
    at += NEWLINE.copy(input, at);
  }
  return input;
}
