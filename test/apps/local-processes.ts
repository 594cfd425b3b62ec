// Runs a copy of an app from examples/apps/ as local processes, with the built sidelog.
import { execFileSync, spawn } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import * as assert from 'uvu/assert';
import { CACHE } from '../../.ci/cache.mjs';
import { cleanEnvironment, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';

export const TIMEOUT_MS = 60_000;
const PACKAGES = join(CACHE, 'node-apps/node_modules');
const processGroups = new Set<number>();

/** Kills every process that `start` has started, including orphans. */
export function killApps(): void {
  for (const group of processGroups) {
    for (const { pid } of processesOf(group)) {
      try {
        process.kill(pid, 'SIGKILL');
      } catch (error) {
        if (error.code !== 'ESRCH') throw error;
      }
    }
  }
  processGroups.clear();
}
process.prependListener('exit', killApps);

function processesOf(group: number) {
  return execFileSync('ps', ['-Aww', '-o', 'pgid=,pid=,args='], { encoding: 'utf8' })
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter(([pgid]) => Number(pgid) === group)
    .map(([, pid, ...args]) => ({ pid: Number(pid), command: args.join(' ') }));
}

function link(target: string, path: string): void {
  mkdirSync(dirname(path), { recursive: true });
  symlinkSync(resolve(target), path);
}

/** Copies an app without the files that an earlier start has created, and returns the new directory. */
export function copyApp(name: string): string {
  const root = temporaryFolder();
  const source = join('examples/apps', name);
  const folder = join(root, source);
  const ignored = readFileSync(join(source, '.gitignore'), 'utf8').replaceAll('/', '').split('\n');
  cpSync(source, folder, { recursive: true, filter: (path) => !ignored.includes(basename(path)) });
  link('examples/clients', join(root, 'examples/clients'));
  link('dist/launcher.cjs', join(folder, 'node_modules/.bin/sidelog'));
  return folder;
}

export const hasPackages = (): boolean =>
  skipUnless(existsSync(PACKAGES), 'the npm packages of the apps are missing; .ci/long fetches them');

/** Replaces `npm install`, so that the test needs no registry. Only declared packages are available. */
export function linkPackages(folder: string): void {
  const manifestOf = (path: string) => JSON.parse(readFileSync(join(path, 'package.json'), 'utf8'));
  const { dependencies, devDependencies } = manifestOf(folder);
  const { sidelog, ...others } = { ...dependencies, ...devDependencies };
  const checkout = join('examples/apps', basename(folder), sidelog.replace('file:', ''));
  link(checkout, join(folder, 'node_modules/sidelog'));
  for (const [name, version] of Object.entries(others)) {
    assert.is(manifestOf(join(PACKAGES, name)).version, version, `fetch_apps has another ${name}`);
    link(join(PACKAGES, name), join(folder, 'node_modules', name));
  }
}

function environmentOf(folder: string, variables: Record<string, string>) {
  const PATH = `${join(folder, 'node_modules/.bin')}:${dirname(process.execPath)}:${process.env.PATH}`;
  return cleanEnvironment({ ...variables, PATH, npm_config_update_notifier: 'false' });
}

/** Sends a signal to the one process of a group whose command line matches, and returns its ID. */
function signalOne(group: number, pattern: RegExp, signal: string): number {
  const found = processesOf(group).filter(({ command }) => pattern.test(command));
  assert.is(found.length, 1, `${pattern} matches one of ${JSON.stringify(processesOf(group))}`);
  process.kill(found[0].pid, signal);
  return found[0].pid;
}

/** Runs a command of the app's README in a process group of its own. */
export function start(folder: string, command: string, variables: Record<string, string>) {
  assert.ok(readFileSync(join(folder, 'README.md'), 'utf8').includes(command), `the README has ${command}`);
  const [program, ...args] = command.split(' ');
  const env = environmentOf(folder, variables);
  const child = spawn(program, args, { cwd: folder, env, detached: true });
  processGroups.add(child.pid!);
  let output = '';
  let hasEnded = false;
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
  child.on('close', () => (hasEnded = true));

  const matches = (pattern: RegExp) => [...output.matchAll(new RegExp(pattern, 'gm'))];
  const waitFor = (what: string, holds: () => boolean) =>
    until(holds, TIMEOUT_MS).catch(() => assert.unreachable(`${command} did not ${what}:\n${output}`));
  const ended = () => waitFor('exit', () => hasEnded);
  return {
    matches,
    ended,
    async printed(pattern: RegExp, times = 1): Promise<void> {
      await waitFor(`print ${pattern}`, () => hasEnded || matches(pattern).length >= times);
      assert.ok(matches(pattern).length >= times, `${command} exited without ${pattern}:\n${output}`);
    },
    /** Sends a signal to the one process of this command whose command line matches. */
    kill(pattern: RegExp, signal = 'SIGKILL'): void {
      signalOne(child.pid!, pattern, signal);
    },
    async stop(): Promise<void> {
      child.kill('SIGTERM');
      await ended();
    },
  };
}

/** Starts one Bash for all commands of a guide, so that they share variables and background jobs. */
export function openShell(folder: string, variables: Record<string, string>) {
  const child = spawn('bash', [], { cwd: folder, env: environmentOf(folder, variables), detached: true });
  processGroups.add(child.pid!);
  let stdout = '';
  let stderr = '';
  child.stdout.on('data', (chunk) => (stdout += chunk));
  child.stderr.on('data', (chunk) => (stderr += chunk));
  child.stdin.write(`trap 'echo "<failed: $BASH_COMMAND>"' ERR\n`);
  return {
    /** Resolves with the output of the commands, and rejects if one of them has failed. */
    async run(commands: string): Promise<string> {
      stdout = stderr = '';
      child.stdin.write(`{\n${commands}\n} < /dev/null; echo '<done>'\n`);
      const report = () => `${commands}\n${stdout}\n${stderr}`;
      await until(() => stdout.endsWith('<done>\n'), 3 * TIMEOUT_MS).catch(() =>
        assert.unreachable(`these commands did not end:\n${report()}`),
      );
      assert.not.ok(stdout.includes('<failed: '), report());
      return stdout.replace(/<done>\n$/, '');
    },
    signal: (pattern: RegExp, signal: string): number => signalOne(child.pid!, pattern, signal),
  };
}
