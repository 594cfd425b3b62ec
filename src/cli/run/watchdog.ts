// Stops the programs that a command has started if this process dies, even from SIGKILL. A shell reads their process
// ids from a pipe that the kernel closes when this process ends.
//
// A program may have no process group of its own, because Node.js can create one only together with a session, which
// would detach the program from its terminal. The shell therefore also looks up each program's descendants.
import { type ChildProcess, spawn } from 'node:child_process';

/** Identifies a program if this process dies before it has reported the program's id. */
const MARKER_VARIABLE = '_SIDELOG_PROGRAM';

/**
 * $1 is the grace period in seconds. A negative id stands for a process group. If the programs have groups, only the
 * groups get SIGTERM, because many programs treat a second signal as an order to skip their cleanup.
 */
const SCRIPT = `
trap '' HUP INT QUIT TERM USR1 USR2
children() {
  if [ -r /proc/self/status ]; then
    grep -lsE "^PPid:[[:space:]]*($(echo $* | tr ' ' '|'))\\$" /proc/[0-9]*/status | cut -d/ -f3
  else
    pgrep -P "$(echo $* | tr ' ' ,)"
  fi
}
tree() {
  [ $# -gt 0 ] && echo $* && tree $(children $*)
}
alive() {
  for id; do kill -0 "$id" && echo "$id"; done
}
programs=' '
while read -r event value; do
  case $event in
    starting) marker=$value ;;
    started) marker= programs="$programs\${value:+$value }" ;;
    ended) programs="\${programs%% $value *} \${programs#* $value }" ;;
    terminate) found=$(tree "$value"); kill -TERM $found; terminated="$terminated $found" ;;
  esac
done
if [ -n "$marker" ]; then
  programs="$programs $(grep -lsF "${MARKER_VARIABLE}=$marker" /proc/[0-9]*/environ | cut -d/ -f3)"
fi
pids=$(tree $(alive $programs))
groups=$(for pid in $programs; do alive "-$pid"; done)
kill -TERM \${groups:-$pids}
seconds=$1
while pids=$(alive $pids $terminated) groups=$(alive $groups) terminated=; [ -n "$pids$groups" ]; do
  [ "$seconds" -gt 0 ] || break
  sleep 1
  seconds=$((seconds - 1))
done
kill -KILL $(tree $pids) $groups
`;

/** If this process dies, the watched programs and their descendants get SIGTERM, and SIGKILL after `graceMs`. */
export class Watchdog {
  readonly #graceMs: number;
  readonly #programs = new Set<ChildProcess>();
  /** Started with the first program, and again if it has been killed. */
  #shell: ChildProcess | null = null;
  #startCount = 0;

  constructor(graceMs: number) {
    this.#graceMs = graceMs;
    // An image may have no shell. This handler then covers everything except a fatal signal.
    process.once('exit', () => {
      if (this.#shell === null) for (const program of this.#programs) program.kill();
    });
  }

  /** Starts a program, and watches it until `release`. `start` must add `variables` to its environment. */
  watch<Program extends ChildProcess>(start: (variables: NodeJS.ProcessEnv) => Program): Program {
    if (this.#shell === null && process.platform !== 'win32') this.#startShell();
    const marker = `${process.pid}-${performance.timeOrigin}-${this.#startCount++}.`;
    let program: Program | undefined;
    this.#send('starting', marker);
    try {
      program = start({ [MARKER_VARIABLE]: marker });
    } finally {
      this.#send('started', program?.pid ?? '');
    }
    if (program.pid !== undefined) this.#programs.add(program);
    return program;
  }

  /** Call this as soon as the program has ended, because the system may reuse its id. */
  release(program: ChildProcess): void {
    if (this.#programs.delete(program)) this.#send('ended', program.pid!);
  }

  /** Sends SIGTERM to a program and its descendants. Those that outlive this process get SIGKILL after the grace. */
  terminate(program: ChildProcess): void {
    if (this.#shell === null) program.kill();
    else if (this.#programs.has(program)) this.#send('terminate', program.pid!);
  }

  #startShell(): void {
    const seconds = String(Math.ceil(this.#graceMs / 1000));
    const shell = spawn('/bin/sh', ['-c', SCRIPT, 'sidelog-watchdog', seconds], {
      stdio: ['pipe', 'ignore', 'ignore'],
      env: { PATH: `/usr/bin:/bin:${process.env.PATH ?? '/sbin'}` },
      detached: true,
    });
    shell.on('error', () => undefined).unref();
    shell.stdin?.on('error', () => undefined);
    if (shell.pid === undefined) return;
    shell.once('exit', () => {
      this.#shell = null;
    });
    this.#shell = shell;
    for (const { pid } of this.#programs) this.#send('started', pid!);
  }

  #send(event: 'starting' | 'started' | 'ended' | 'terminate', value: string | number): void {
    this.#shell?.stdin?.write(`${event} ${value}\n`);
  }
}
