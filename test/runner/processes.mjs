// Starts the processes that run test files, and ends the processes that a file leaves behind.
//
// Those are found by a variable in their environment. A process group would need `detached`, which starts a session,
// and Linux would then no longer weigh the tests against the simulations by their `nice` value.
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { commandFor, ENGINE_FLAGS } from './isolation.mjs';
import { endedChildrenMs } from './processor-time.mjs';
import { watchForHang } from './watchdog.mjs';

/** shared-process.mjs prints this after a file's output, with the file's processor time. */
const FILE_ENDED = /\0file ended after (\d+) ms\n/;
/** Simulations allocate quickly, and a small young generation would be collected hundreds of times a second. */
const SHARED_COMMAND = [
  process.execPath,
  [...ENGINE_FLAGS, '--min-semi-space-size=32', '--max-semi-space-size=64', 'test/runner/shared-process.mjs'],
];

/** Without /proc, as on macOS, this finds nothing. */
function killMarked(mark) {
  for (const pid of existsSync('/proc/self/environ') ? readdirSync('/proc') : []) {
    try {
      if (readFileSync(`/proc/${pid}/environ`).includes(mark)) process.kill(Number(pid), 'SIGKILL');
    } catch {
      // The entry is not a process, or the process has ended or belongs to another user.
    }
  }
}

export class TestProcesses {
  /** Maps each running process to its mark, and to the processor time that its finished files have reported. */
  #running = new Map();
  /** The shared processes that are waiting for a file. */
  #idle = new Set();

  /**
   * Runs a built test file.
   * @returns {Promise<{ code: number | null, output: string, hang: string, cpuMs: number | null }>}
   */
  run(path, { env, limits, isShared }) {
    const child = isShared ? this.#takeShared(env) : this.#start(commandFor(path), env);
    const state = this.#running.get(child);
    return new Promise((resolve) => {
      let output = '';
      let hang = '';
      const watchdog = watchForHang(limits, (reason) => {
        hang = reason;
        child.kill('SIGKILL');
      });
      const end = (code, cpuMs) => {
        watchdog.stop();
        child.off('close', onClose);
        for (const stream of [child.stdout, child.stderr]) stream.removeAllListeners('data');
        resolve({ code, output: output.replace(FILE_ENDED, ''), hang, cpuMs });
      };
      const onClose = (code) => end(code, state.lastFileMs);
      child.stdout.on('data', (text) => {
        output += text;
        watchdog.sawOutput(text);
        const ended = isShared ? FILE_ENDED.exec(output) : null;
        if (ended === null || !this.#running.has(child)) return;
        state.reportedMs += Number(ended[1]);
        this.#idle.add(child);
        end(0, Number(ended[1]));
      });
      child.stderr.on('data', (text) => {
        output += text;
      });
      child.on('close', onClose);
      // If the process has just died, `onClose` reports that.
      if (isShared) child.send(path, () => {});
    });
  }

  /** Kills every process that is left, and resolves when all have ended. */
  killAll() {
    const exits = [...this.#running].map(([child, { mark }]) => {
      child.kill('SIGKILL');
      killMarked(mark);
      return once(child, 'exit');
    });
    return Promise.all(exits);
  }

  #takeShared(env) {
    const [child] = this.#idle;
    return this.#idle.delete(child) ? child : this.#start(SHARED_COMMAND, env, ['ipc']);
  }

  #start([program, args], env, channels = []) {
    // The name is unique, and not the value, so the processes of a nested runner keep this mark too.
    const mark = `TEST_PROCESS_${randomBytes(8).toString('hex')}`;
    const stdio = ['ignore', 'pipe', 'pipe', ...channels];
    const child = spawn(program, args, { stdio, env: { ...env, [mark]: '1' } });
    for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8');
    const state = { mark, reportedMs: 0, lastFileMs: null };
    this.#running.set(child, state);
    child.once('exit', () => {
      const totalMs = endedChildrenMs();
      if (totalMs !== null) state.lastFileMs = Math.max(0, totalMs - state.reportedMs);
      this.#running.delete(child);
      this.#idle.delete(child);
      killMarked(mark);
    });
    return child;
  }
}
