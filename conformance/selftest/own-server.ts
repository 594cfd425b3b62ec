// Our own server as a target: starts, stops, kills and damages one process, and answers the suite's
// hooks. Used by the selftest in this process, and by targets/sidelog.ts as a command for hooks.
import { execFile, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, openSync, closeSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { onExit } from '../engine/ending.ts';
import { HarnessError } from '../engine/failure.ts';
import type { HookName, HookVars, Hooks } from '../engine/hooks.ts';
import { everyFeature } from '../wire/layouts.ts';
import { selfSigned } from './certificate.ts';

const READY_LIMIT_MS = 20_000;
const STOP_LIMIT_MS = 20_000;
/** The test build looks for a new offset of its clock every 20 ms. */
const CLOCK_SEEN_MS = 60;
/** The address that the test build takes for a far one. */
export const FAR_ADDRESS = '127.0.0.9';

export interface OwnServerOptions {
  /** Where data, certificate and state lie. */
  readonly folder: string;
  /** dist/sidelog.cjs, or the test build. */
  readonly program: string;
  readonly isTestBuild: boolean;
  readonly tls: boolean;
  readonly mutant?: string;
  readonly name?: string;
  /** Default: any, and then the same. */
  readonly port?: number;
  /** Further flags of `serve`. */
  readonly flags?: readonly string[];
  /** Clients need a token, a policy says what they may do, and peers are taken. */
  readonly isGuarded?: boolean;
  readonly limits?: Readonly<Record<string, number>>;
  /** The server and its folder end with this process; else the server outlives it once it is ready. */
  readonly isOwned?: boolean;
}

interface State {
  pid: number;
  port: number;
  /** Faults now in force, as the test build reads them. */
  faults: Record<string, unknown>;
  /** Flags of `serve` for the next start only. */
  nextFlags?: string[];
}

/** Declared, so that a mutant which answers wrongly is not taken for one that offers less. */
const ALL_FEATURES = {
  idempotence: true, conditional: true, streaming: true, http: true, trash: true, tls: true, 'transfer-leader': true, 'remove-node': true, peers: false, kafka: false,
  ...everyFeature(true),
};
/** Of a guarded server: its clients, one of whom may do nothing. */
export const TOKENS = {
  token: `sl_0123456789ab_${'a'.repeat(43)}`, guest_token: `sl_0123456789ac_${'b'.repeat(43)}`,
  producer_token: `sl_0123456789ad_${'c'.repeat(43)}`, consumer_token: `sl_0123456789ae_${'d'.repeat(43)}`,
  admin_token: `sl_0123456789af_${'e'.repeat(43)}`,
};
const FAULT_HOOKS: readonly HookName[] = ['powerloss', 'slowsync', 'failsync', 'fill', 'free', 'clock'];
const HOOKS: readonly HookName[] = ['start', 'stop', 'kill', 'wipe', 'pause', 'resume', 'damage'];
/** These hooks connect to the server without a token. */
const CLIENT_HOOKS: readonly HookName[] = ['topic', 'unfence', 'mirror'];

export class OwnServer implements Hooks {
  private readonly options: OwnServerOptions;
  private pid: number | null = null;
  private readonly release: () => void;

  constructor(options: OwnServerOptions) {
    this.options = options;
    mkdirSync(options.folder, { recursive: true });
    this.release = onExit(() => this.endWithUs());
    if (options.tls && !existsSync(this.path('cert.pem'))) {
      const { cert, key } = selfSigned();
      writeFileSync(this.path('cert.pem'), cert);
      writeFileSync(this.path('key.pem'), key);
    }
    if (options.isGuarded) {
      const line = (name: string, token: string): string => `${token.slice(3, 15)}, ${name}, ${createHash('sha256').update(token).digest('hex')}, never\n`;
      const roles = line('only-produce', TOKENS.producer_token) + line('only-consume', TOKENS.consumer_token) + line('only-admin', TOKENS.admin_token);
      writeFileSync(this.path('tokens.csv'), line('owner', TOKENS.token) + line('guest', TOKENS.guest_token) + roles);
      writeFileSync(this.path('policy.csv'), ['produce', 'consume', 'admin'].map((action) => `p, owner, *, ${action}\np, only-${action}, *, ${action}\n`).join(''));
      writeFileSync(this.path('secret'), '5e'.repeat(32));
    }
  }

  has(name: HookName): boolean {
    if (CLIENT_HOOKS.includes(name)) return this.options.isGuarded !== true;
    return HOOKS.includes(name) || (this.options.isTestBuild && FAULT_HOOKS.includes(name));
  }

  async run(name: HookName, vars: HookVars): Promise<Record<string, unknown>> {
    switch (name) {
      case 'start': return this.start();
      // After SIGTERM, a server on loopback would first wait for the suite's connections.
      case 'stop': return this.end('SIGINT');
      // The test build keeps what was not synced in its memory, so that there a kill is a loss of power.
      case 'kill': return this.end('SIGKILL');
      case 'powerloss': return this.end('SIGKILL');
      case 'pause': return this.signal('SIGSTOP');
      case 'resume': return this.signal('SIGCONT');
      case 'wipe': rmSync(this.path('data'), { recursive: true, force: true }); return {};
      case 'damage': return this.damage(String(vars.log));
      case 'topic': return this.command('log', 'create', String(vars.log), '--partitions', '3');
      case 'unfence': return this.command('log', 'unfence', String(vars.log));
      case 'mirror': return this.mirror(vars);
      case 'slowsync': return this.fault({ syncDelayMs: Number(vars.ms) });
      case 'failsync': return this.fault({ failSync: Number(vars.on) === 1 });
      case 'fill': return this.fault({ full: true });
      case 'free': return this.fault({ full: false });
      case 'clock': {
        this.fault({ clockOffsetMs: Number(vars.ms) });
        await sleep(CLOCK_SEEN_MS);
        return {};
      }
      default: throw new HarnessError(`our own server has no hook ${name}`);
    }
  }

  /** A target.json for this server, which must be running. */
  manifest(hooks?: Record<string, unknown>): Record<string, unknown> {
    const { port, pid } = this.state();
    const { tls, isTestBuild, isGuarded = false, limits = {} } = this.options;
    return {
      schema: 'sidelog-target/1', name: isTestBuild ? 'sidelog (test build)' : 'sidelog', spec: '1.1',
      endpoints: [{ node: 1, host: '127.0.0.1', port, pid }], plaintext: true,
      ...(tls ? { tls: { ca: this.path('cert.pem'), servername: 'localhost' } } : {}),
      ...(isTestBuild && tls ? { far: { host: '127.0.0.1', port, localAddress: FAR_ADDRESS } } : {}),
      ...(isGuarded ? { auth: TOKENS } : {}), ...(isTestBuild ? { features: { ...ALL_FEATURES, peers: isGuarded } } : isGuarded ? { features: { peers: true } } : {}), limits, timing: { restart_ms: 15_000 },
      ...(hooks ? { hooks } : {}),
    };
  }

  async start(): Promise<Record<string, unknown>> {
    const { program, tls, mutant, isGuarded } = this.options;
    const previous = existsSync(this.path('state.json')) ? this.state() : null;
    writeFileSync(this.path('faults.json'), JSON.stringify(previous?.faults ?? {}));
    const output = openSync(this.path('out.log'), 'w');
    const errors = openSync(this.path('err.log'), 'a');
    const argv = [
      program, 'serve', '--data-dir', this.path('data'), '--listen', `127.0.0.1:${previous?.port ?? this.options.port ?? 0}`, '--node-name', this.options.name ?? 'one', '--shutdown-grace', '3s',
      '--log-format', 'json', ...(this.options.flags ?? []), ...(isGuarded ? ['--no-local-identity', '--tokens', this.path('tokens.csv'), '--policy', this.path('policy.csv'), '--cluster-secret-file', this.path('secret')] : ['--allow-anonymous']),
      ...(tls ? ['--tls-cert', this.path('cert.pem'), '--tls-key', this.path('key.pem')] : []),
      ...(previous?.nextFlags ?? []),
    ];
    const child = spawn(process.execPath, argv, {
      stdio: ['ignore', output, errors], detached: true,
      env: { ...process.env, SIDELOG_FAULTS: this.path('faults.json'), SIDELOG_FAR: FAR_ADDRESS, ...(mutant ? { SIDELOG_MUTANT: mutant.replace(/^srv:/, '') } : {}) },
    });
    this.pid = child.pid!;
    child.unref();
    closeSync(output);
    closeSync(errors);
    const port = await this.ready(child.pid!);
    if (this.options.isOwned !== true) this.pid = null;
    writeFileSync(this.path('state.json'), JSON.stringify({ pid: child.pid, port, faults: previous?.faults ?? {} }));
    return { pid: child.pid, port, host: '127.0.0.1', farPort: port };
  }

  state(): State {
    return JSON.parse(readFileSync(this.path('state.json'), 'utf8')) as State;
  }

  path(name: string): string {
    return join(this.options.folder, name);
  }

  /** Ends the process, if it is still there, and removes the folder. */
  async destroy(): Promise<void> {
    if (this.pid !== null || existsSync(this.path('state.json'))) await this.end('SIGKILL');
    this.release();
    this.remove();
  }

  /** At once: this process ends. */
  private endWithUs(): void {
    try {
      if (this.pid !== null) process.kill(this.pid, 'SIGKILL');
    } catch {
      // It has ended.
    }
    if (this.options.isOwned === true) this.remove();
  }

  private remove(): void {
    rmSync(this.options.folder, { recursive: true, force: true, maxRetries: 10, retryDelay: 20 });
  }

  private async ready(pid: number): Promise<number> {
    const deadline = Date.now() + READY_LIMIT_MS;
    while (Date.now() < deadline) {
      const text = readFileSync(this.path('out.log'), 'utf8');
      const line = /\{"event":"ready".*\}/.exec(text);
      if (line) return Number(/:(\d+)$/.exec((JSON.parse(line[0]) as { address: string }).address)![1]);
      if (!isAlive(pid)) break;
      await sleep(10);
    }
    throw new HarnessError(`the server did not become ready: ${readFileSync(this.path('err.log'), 'utf8').slice(-500)}`);
  }

  private async end(signal: 'SIGINT' | 'SIGKILL'): Promise<Record<string, unknown>> {
    const pid = this.pid ?? this.state().pid;
    if (isAlive(pid)) process.kill(pid, signal);
    const deadline = Date.now() + STOP_LIMIT_MS;
    while (isAlive(pid)) {
      if (Date.now() > deadline) throw new HarnessError(`process ${pid} did not end after ${signal}`);
      await sleep(5);
    }
    this.pid = null;
    return {};
  }

  private signal(signal: NodeJS.Signals): Record<string, unknown> {
    const { pid } = this.state();
    if (isAlive(pid)) process.kill(pid, signal);
    return {};
  }

  /** Of the test build: changes what its disk, clock and network do. */
  fault(change: Record<string, unknown>): Record<string, unknown> {
    const state = this.state();
    state.faults = { ...state.faults, ...change };
    writeFileSync(this.path('state.json'), JSON.stringify(state));
    writeFileSync(this.path('faults.json'), JSON.stringify(state.faults));
    return {};
  }

  private async command(...args: string[]): Promise<Record<string, unknown>> {
    const argv = [this.options.program, ...args, '--to', `127.0.0.1:${this.state().port}`];
    await promisify(execFile)(process.execPath, argv, { timeout: READY_LIMIT_MS }).catch((error: Error) => {
      throw new HarnessError(error.message);
    });
    return {};
  }

  /** The log stays a mirror after later starts, which lack the flag so that they do not recreate a deleted log. */
  private mirror({ log, source }: HookVars): Record<string, unknown> {
    const state = this.state();
    state.nextFlags = ['--mirror', `${log}=sidelog://127.0.0.1:${state.port}/${source}`];
    writeFileSync(this.path('state.json'), JSON.stringify(state));
    return {};
  }

  /** Changes one byte of the first batch of this log, in its first segment. */
  private damage(log: string): Record<string, unknown> {
    const logs = this.path('data/logs');
    for (const uid of readdirSync(logs)) {
      const description = join(logs, uid, 'log.json');
      if (!existsSync(description) || !readFileSync(description, 'utf8').includes(`"${log}"`)) continue;
      for (const file of readdirSync(join(logs, uid), { recursive: true }) as string[]) {
        const path = join(logs, uid, file);
        if (!/\d{20}\.\w+$/.test(file)) continue;
        const bytes = readFileSync(path);
        const at = bytes.indexOf('record number 0');
        if (at < 0) continue;
        bytes[at]! ^= 0x01;
        writeFileSync(path, bytes);
        return {};
      }
    }
    throw new HarnessError(`found no batch of the log ${log} to damage`);
  }
}

/** A zombie (ended, not yet waited for) counts as gone. */
function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch {
    return false;
  }
  try {
    return !/^\d+ \(.*\) Z/.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return true;
  }
}
