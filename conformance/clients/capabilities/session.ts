// What a capability check works with: an adapter that is connected to a real server, its own log name, and a
// second client that prepares and inspects the server's state.
import assert from 'node:assert/strict';
import type { Client } from '../../../src/client/client.ts';
import { toSnakeCase } from '../adapters/capability-command.ts';
import type { Adapter } from '../adapter.ts';
import type { Journal } from '../journal.ts';

export type Fields = Record<string, unknown>;
/** Each check is named after a row of the manual's table, or after a rule below it. */
export type Checks = Readonly<Record<string, (t: Session) => Promise<void>>>;

export interface Target {
  readonly address: string;
  readonly admin: Client;
}

export const GROUP = 'g';
export const HOUR_MS = 3_600_000;
const TIMEOUT_MS = 60_000;

export class Session {
  readonly #adapter: Adapter;
  readonly #journal: Journal;
  readonly admin: Client;
  readonly address: string;
  readonly log: string;

  constructor(adapter: Adapter, journal: Journal, { admin, address }: Target, log: string) {
    this.#adapter = adapter;
    this.#journal = journal;
    this.admin = admin;
    this.address = address;
    this.log = log;
  }

  /** Sends a command, and returns its number. */
  start(command: string, fields: Fields = {}): number {
    const log = command === 'connect' || command === 'list_logs' ? undefined : this.log;
    const group = /_(group|jobs?|dead|results)$/.test(command) ? GROUP : undefined;
    return this.#adapter.send(command, { log, group, ...fields });
  }

  async response(n: number): Promise<Fields> {
    return {
      ...(await this.#journal.until(`response ${n}`, TIMEOUT_MS, () => this.#adapter.answers.get(n))),
    };
  }

  /** Runs a command, which must succeed with the `expected` fields. */
  async call(command: string, fields: Fields = {}, expected: Fields = {}): Promise<Fields> {
    const response = await this.response(this.start(command, fields));
    assert.equal(response.error ?? response.skip, undefined);
    assertFields(response, expected, command);
    return response;
  }

  /** Runs a command, which must fail with `code` and show that name in its text. */
  async refuses(command: string, fields: Fields, code: string): Promise<void> {
    const error = (await this.response(this.start(command, fields))).error as Fields | undefined;
    assert.equal(error?.code, code, `${command} must fail with ${code}`);
    assert.match(String(error?.text), new RegExp(code));
  }

  async warns(pattern: RegExp): Promise<void> {
    const matches = (line: string): boolean => pattern.test(line.split('stderr: ')[1] ?? '');
    await this.#journal.until(`the warning ${pattern}`, TIMEOUT_MS, () => this.#journal.lines.some(matches));
  }

  /** Creates the log, a group that keeps results, and one job for each value. */
  async createJobs(values: readonly string[]): Promise<void> {
    await this.admin.logs.create(this.log);
    await this.admin.groups.create(this.log, GROUP, { resultsMs: HOUR_MS });
    const records = values.map((value) => ({ value }));
    if (records.length > 0) await this.admin.produce(this.log, records);
  }
}

/** Checks the fields that `expected` has. An adapter may omit a field whose value is zero or empty. */
export function assertFields(actual: unknown, expected: unknown, path: string): void {
  if (typeof expected !== 'object' || expected === null) {
    const matches = actual === expected || (!actual && !expected);
    assert.ok(matches, `${path} must be ${expected}, not ${actual}`.slice(0, 500));
    return;
  }
  const fields = (actual ?? {}) as Fields;
  if (Array.isArray(expected)) assertFields(fields.length, expected.length, `${path}.length`);
  for (const [name, value] of Object.entries(expected)) assertFields(fields[name], value, `${path}.${name}`);
}

/** Checks what the second client sees. */
export async function assertStored(state: Promise<unknown>, expected: unknown): Promise<void> {
  assertFields(toSnakeCase(await state), expected, 'the stored state');
}
