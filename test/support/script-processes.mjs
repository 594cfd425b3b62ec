// The launcher for scripts that Node runs without a build step. Their processes share one temporary folder.
import { BUILT, exitOf, launch, temporaryFolderIn, whenReady } from './launcher.mjs';

export const home = temporaryFolderIn();

export function start(program, args, options) {
  return launch(program, args, { cwd: home, ...options });
}

export async function kill(child) {
  if (child?.kill('SIGKILL')) await exitOf(child);
}

/** Starts `sidelog serve`, and resolves when it is ready. */
export function serve(flags, stderr = 'inherit') {
  const args = [BUILT, 'serve', ...flags, '--log-level', 'error'];
  return whenReady(start(process.execPath, args, { stdio: ['ignore', 'pipe', stderr] }));
}
