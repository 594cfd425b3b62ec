// `sidelog playground`: a cluster of three nodes in one terminal, to be tried and broken. Its nodes are real processes, and
// its data goes with it.
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { isSea } from 'node:sea';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterStatus } from '../../node/cluster/report.ts';
import { checkPlatform } from '../../start/platform.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, CommandInput, ExitCode } from '../command.ts';
import { parsedOption } from '../connection.ts';
import { Interrupt } from '../interrupt.ts';
import { fetchPage } from '../page.ts';
import { invocation } from '../serve/serve.ts';
import { writeStdout } from '../output/stdout.ts';

const PORT_DEFAULT = 8401;
const NODES = [1, 2, 3] as const;
const LOOK_MS = 50;

export const playgroundCommand: Command = {
  name: 'playground',
  summary: 'run a throwaway cluster of three nodes in this terminal',
  options: {
    port: { type: 'string', hint: 'PORT', help: `port of the first node; the others use the next two (default ${PORT_DEFAULT})` },
  },
  details: 'Type a number and Enter to kill or restart a node. Ctrl-C stops all and removes their data.',
  run,
};

async function run({ values }: CommandInput): Promise<ExitCode> {
  try {
    checkPlatform();
  } catch (error) {
    throw new CliError((error as Error).message);
  }
  const interrupt = new Interrupt();
  const ended = new Promise<void>((resolve) => interrupt.whenRaised(resolve));
  // Its terminal was closed.
  process.on('SIGHUP', () => interrupt.raise());
  const playground = new Playground(parsedOption(values, 'port', parsePort) ?? PORT_DEFAULT);
  try {
    await Promise.race([playground.start(), ended]);
    if (!interrupt.raised) await writeStdout(playground.welcome());
    const lines = createInterface({ input: process.stdin });
    lines.on('line', (line) => void playground.toggle(line.trim()).catch((error: Error) => writeStdout(`${error.message}\n`)));
    await ended;
    lines.close();
    return Exit.ok;
  } finally {
    await playground.end();
  }
}

function parsePort(text: string): number {
  const port = Number(text);
  if (/^\d+$/.test(text) && port > 0 && port + NODES.length <= 65_536) return port;
  throw new RangeError('a port from 1 to 65533');
}

class Playground {
  readonly #port: number;
  readonly #folder = mkdtempSync(join(tmpdir(), 'sidelog-playground-'));
  readonly #running = new Map<number, ChildProcess>();

  constructor(port: number) {
    this.#port = port;
    writeFileSync(join(this.#folder, 'secret'), randomBytes(32).toString('hex'), { mode: 0o600 });
  }

  async start(): Promise<void> {
    await Promise.all(NODES.map((number) => this.#begin(number)));
    await this.#leader();
  }

  /** Resolves when the node is ready. Rejects with CliError. */
  async #begin(number: number): Promise<void> {
    const log = openSync(join(this.#folder, `n${number}.log`), 'a');
    const node = spawn(process.execPath, [
      ...(isSea() ? [] : [process.argv[1]!]), 'serve', '--exit-with-parent', '--log-format', 'pretty', '--node-name', `n${number}`, '--listen', this.#address(number),
      '--data-dir', join(this.#folder, `n${number}`), '--cluster-secret-file', join(this.#folder, 'secret'),
      '--join', NODES.map((each) => this.#address(each)).join(','), '--bootstrap-expect', String(NODES.length),
    ], { stdio: ['ignore', 'pipe', log], env: { PATH: process.env['PATH'] }, detached: true });
    closeSync(log);
    this.#running.set(number, node);
    node.once('exit', () => this.#running.delete(number));
    const isReady = await Promise.race([once(node.stdout!, 'data').then(() => true), once(node, 'exit').then(() => false)]);
    if (!isReady && !node.killed) throw new CliError(`n${number} does not start: ${readFileSync(join(this.#folder, `n${number}.log`), 'utf8').trim().split('\n').at(-1)}`);
  }

  /** Kills a node or starts it again, and says who leads then. */
  async toggle(text: string): Promise<void> {
    const number = NODES.find((each) => String(each) === text);
    if (number === undefined) return void writeStdout(text === '' ? '' : 'Enter 1, 2 or 3 to kill that node or to start it again; Ctrl-C ends all.\n');
    const node = this.#running.get(number);
    if (node === undefined) {
      await this.#begin(number);
      return void writeStdout(`n${number} is back.\n`);
    }
    const sinceMs = performance.now();
    node.kill('SIGKILL');
    await once(node, 'exit');
    await writeStdout(`n${number} is dead.${this.#running.size < 2 ? ' One node of three is no majority: nothing can be written until another one is back.' : ''}\n`);
    const leader = await this.#leader();
    await writeStdout(`${leader} leads log default${this.#running.has(number) ? '' : `, ${((performance.now() - sinceMs) / 1000).toFixed(1)} s after that`}.\n`);
  }

  /** Resolves when the log `default` has a leader that runs. */
  async #leader(): Promise<string> {
    for (;;) {
      const address = [...this.#running.keys()].map((number) => this.#address(number));
      const status = address.length === 0 ? null : await fetchPage<ClusterStatus>({ address }, '/cluster', 'nodes').catch(() => null);
      const leader = status?.logs.find(({ name }) => name === 'default')?.leader;
      if (NODES.some((number) => leader === `n${number}` && this.#running.has(number))) return leader!;
      await sleep(LOOK_MS);
    }
  }

  #address(number: number): string {
    return `127.0.0.1:${this.#port + number - 1}`;
  }

  welcome(): string {
    const program = invocation();
    const all = NODES.map((number) => this.#address(number)).join(',');
    return `Three nodes are one cluster; what they have to say is in ${this.#folder}/n*.log. In another terminal, try:

  echo hello | ${program} produce default --to ${this.#address(1)}
  ${program} consume default --follow --to ${this.#address(2)}
  ${program} cluster status --watch --to ${all}

A browser shows the cluster live at http://${this.#address(1)}/
Enter 1, 2 or 3 to kill that node as a crash would, and again to start it: the log goes on. Ctrl-C ends all.
`;
  }

  async end(): Promise<void> {
    for (const node of this.#running.values()) {
      node.kill('SIGKILL');
      await once(node, 'exit');
    }
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
