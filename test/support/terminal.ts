// Commands at a real terminal: script(1) gives them one.
import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { quoted } from './shell.ts';
import { BUILT, cleanEnvironment } from './sidecar.ts';

const argumentsFor = (command: string): string[] => ['-qec', command, '/dev/null'];
/** `script` runs its command with the user's shell, which may have another syntax or refuse logins. */
const environment = (): NodeJS.ProcessEnv => cleanEnvironment({ SHELL: '/bin/sh' });

/** Whether `onTerminal` works here. Other versions of `script` lack these options, and a sandbox may have no terminals. */
export const hasTerminal = spawnSync('script', argumentsFor('test -t 1 && exit 7'), { env: environment(), timeout: 60_000 }).status === 7;

/** Starts a shell command at a terminal. Its stdin is the keyboard, and its stdout is the screen. */
export function spawnOnTerminal(command: string): ChildProcessWithoutNullStreams {
  return spawn('script', argumentsFor(command), { env: environment() });
}

/**
 * Runs `sidelog ARGS` at a terminal; `screen` is what it shows. `answer`, or what it resolves with, is typed when it asks something.
 */
export async function onTerminal(args: readonly string[], answer: string | (() => Promise<string>) = ''): Promise<{ code: number | null; screen: string }> {
  // `exec`: a shell that stays in between, as dash does, would be ended by Ctrl-C itself and answer for the command.
  const child = spawnOnTerminal(`exec ${[process.execPath, BUILT, ...args].map(quoted).join(' ')}`);
  child.stderr.pipe(process.stderr);
  let screen = '';
  child.stdout.on('data', async (chunk: Buffer) => {
    screen += chunk.toString();
    if (screen.endsWith('? [y/N] ')) child.stdin.write(typeof answer === 'string' ? answer : await answer());
  });
  const [code] = (await once(child, 'close')) as [number | null];
  return { code, screen: screen.replaceAll('\r\n', '\n') };
}
