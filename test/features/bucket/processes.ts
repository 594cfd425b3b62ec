// Real servers on a store that speaks S3, for the tests of `--bucket`.
import { type RunResult, run, type Server, serve } from '../../support/sidecar.ts';

/** The mock, or a real store. */
export interface TestStore {
  readonly env: Record<string, string>;
  url(prefix: string): string;
}

export class Prefix {
  readonly url: string;
  readonly #env: Record<string, string>;

  constructor(store: TestStore, name: string) {
    this.url = store.url(name);
    this.#env = store.env;
  }

  /** On a new directory, unless one is given. */
  serve(args: readonly string[] = [], dataDir?: string, listen?: string): Promise<Server> {
    return serve({ args: ['--bucket', this.url, ...args], env: this.#env, dataDir, listen });
  }

  /** A start that is expected to end by itself. */
  refusedStart(dataDir: string, ...args: string[]): Promise<RunResult> {
    const listen = args.includes('--listen') ? [] : ['--listen', '127.0.0.1:0'];
    return this.run('serve', ...listen, '--data-dir', dataDir, '--bucket', this.url, ...args);
  }

  run(...args: string[]): Promise<RunResult> {
    return run(args, { env: this.#env });
  }
}

/** One request over HTTP, which nobody repeats. */
export function post({ address }: Server, log: string, value: string): Promise<Response> {
  const headers = { 'content-type': 'application/json' };
  const body = JSON.stringify({ value });
  return fetch(`http://${address}/v1/logs/${log}/records`, { method: 'POST', headers, body });
}

export async function valuesOf({ address }: Server, log: string): Promise<string[]> {
  const { stdout, stderr, code } = await run(['consume', log, '--to', address, '--until', 'end']);
  if (code !== 0) throw new Error(stderr);
  return stdout.split('\n').filter((line) => line !== '');
}

export async function uidOf({ address }: Server, log: string): Promise<string> {
  const described = await fetch(`http://${address}/v1/logs/${log}`);
  return ((await described.json()) as { logUid: string }).logUid;
}
