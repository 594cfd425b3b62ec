// Stops the application of `sidelog run` if this process dies, even from SIGKILL. A shell waits on a pipe that the
// kernel closes when this process ends.
//
// The application has no process group of its own, because Node.js can create one only together with a session,
// which would detach the application from its terminal. The shell therefore looks up its descendants.
import { type ChildProcess, spawn } from 'node:child_process';

/** Reads the application's process id, and then a second line if the application has exited. $1 is the grace. */
const SCRIPT = `
trap '' HUP INT QUIT TERM USR1 USR2
read -r app || exit 0
read -r exited && exit 0
children() {
  if [ -r /proc/self/status ]; then
    grep -ls "^PPid:[[:space:]]*$1\\$" /proc/[0-9]*/status | cut -d/ -f3
  else
    pgrep -P "$1"
  fi
}
tree() {
  for pid; do kill -0 "$pid" && echo "$pid" && tree $(children "$pid"); done
}
pids=$(tree "$app")
kill -TERM $pids
seconds=$1
while [ -n "$pids" ] && [ "$seconds" -gt 0 ]; do
  sleep 1
  seconds=$((seconds - 1))
  pids=$(for pid in $pids; do kill -0 "$pid" && echo "$pid"; done)
done
kill -KILL $(tree $pids)
`;

/** Starts the application with `start`. If this process dies, it gets SIGTERM, and SIGKILL after `graceMs`. */
export function startWatched(start: () => ChildProcess, graceMs: number): ChildProcess {
  const watchdog = spawn('/bin/sh', ['-c', SCRIPT, 'sidelog-watchdog', String(Math.ceil(graceMs / 1000))], {
    stdio: ['pipe', 'ignore', 'ignore'],
    env: { PATH: `/usr/bin:/bin:${process.env.PATH ?? '/sbin'}` },
    detached: true,
  });
  // An image may have no shell. The `exit` handler below then covers everything except a fatal signal.
  watchdog.on('error', () => undefined).unref();
  const pipe = watchdog.stdin?.on('error', () => undefined);
  const app = start();
  if (app.pid === undefined) pipe?.end();
  else pipe?.write(`${app.pid}\n`);
  app.once('exit', () => pipe?.end('\n'));
  process.once('exit', () => {
    if (watchdog.exitCode !== null || watchdog.signalCode !== null) app.kill();
  });
  return app;
}
