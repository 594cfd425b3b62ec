// Implements `sidelog bucket drain`.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { StoreError } from '../../features/bucket/store.ts';
import type { AdoptionResult } from '../../features/pool/adoption.ts';
import { type DrainOptions, drainInstances, isAbandoned } from '../../features/pool/drain.ts';
import { listInstances } from '../../features/pool/markers.ts';
import type { LogEvent } from '../../replica/context.ts';
import { loadSettings, SettingError, type Settings } from '../../start/config.ts';
import { loadForwards } from '../../wiring/forwards/build.ts';
import { createLogger } from '../../text/logger.ts';
import { printable } from '../../text/printable.ts';
import type { ClosableStore } from '../../wiring/bucket.ts';
import { poolPorts } from '../../wiring/pool/ports.ts';
import { durationOption } from '../amounts.ts';
import { CliError, type CommandInput, Exit, type ExitCode, type OptionValues } from '../command.ts';
import { leaveSignals } from '../interrupt.ts';
import { counted, printResult, wantsJson } from '../output/output.ts';
import { writeStdout } from '../output/stdout.ts';
import { openCommandStore } from './open-store.ts';

const STALL_TIMEOUT_MS_DEFAULT = 60_000;

export async function drain({ values, operands: [url] }: CommandInput): Promise<ExitCode> {
  const stopped = new AbortController();
  const options: DrainOptions = {
    signal: stopped.signal,
    timeoutMs: durationOption(values, 'timeout') ?? STALL_TIMEOUT_MS_DEFAULT,
    retriesDead: values['retry-dead'] === true,
    discard: (values.discard ?? []) as string[],
  };
  const { settings, store } = await prepare(values, url!);
  leaveSignals();
  // A second signal ends the process.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stopped.abort());
  try {
    const results = await drainAll(store, settings, options, values);
    const open = results.filter(({ outcome }) => outcome !== 'drained');
    if (stopped.signal.aborted) return Exit.interrupted;
    if (open.length === 0) return Exit.ok;
    throw new CliError(
      `${counted(open.length, 'instance')} could not be drained; see sidelog bucket drain --help`,
    );
  } catch (error) {
    throw error instanceof StoreError ? new CliError(error.message) : error;
  } finally {
    store.close();
  }
}

async function prepare(
  values: OptionValues,
  url: string,
): Promise<{ settings: Settings; store: ClosableStore }> {
  try {
    const settings = loadSettings(values, process.env);
    // Without forwards, the drain would only park records that the next instance could deliver.
    if ((await loadForwards(settings)).length === 0) {
      throw new SettingError("give the pool's forwards, with --config or --forward as for sidelog serve");
    }
    return { settings, store: await openCommandStore(url) };
  } catch (error) {
    throw error instanceof SettingError ? new CliError(error.message, Exit.usage) : error;
  }
}

async function drainAll(
  store: ClosableStore,
  settings: Settings,
  options: DrainOptions,
  values: OptionValues,
): Promise<AdoptionResult[]> {
  const all = await listInstances(store);
  if (all.length === 0) await refuseUnusedPrefix(store);
  const views = all.filter(isAbandoned);
  const unknown = options.discard.find((name) => !views.some(({ instance }) => instance === name));
  if (unknown !== undefined) {
    throw new CliError(
      `--discard ${printable(unknown)}: the pool has no such instance, or another node owns it`,
    );
  }
  if (all.length > views.length) process.stderr.write(waitingFor(all.length - views.length));
  if (all.length === 0 && !wantsJson(values))
    void writeStdout(`No instance of ${store.url} needs draining.\n`);
  const folder = await makeFolder(values['data-dir'] === undefined ? tmpdir() : settings.dataDir);
  const results: AdoptionResult[] = [];
  try {
    const ports = poolPorts(store, settings, folder, warningsToStderr());
    for await (const result of drainInstances(ports, all, options)) {
      results.push(result);
      printResult(values, result, printable(describe(result)));
    }
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
  return results;
}

/** Every pool instance leaves an object under `instances/`, so a prefix with none is probably mistyped. */
async function refuseUnusedPrefix(store: ClosableStore): Promise<void> {
  if ((await store.list('instances/')).length > 0) return;
  throw new CliError(
    `no pool instance has ever used ${store.url}: check the prefix with "sidelog bucket show"`,
  );
}

function waitingFor(count: number): string {
  const held = `${counted(count, 'instance')} in use`;
  return `sidelog: waiting for ${held}: up to a minute if it runs, and five minutes if it was killed\n`;
}

function makeFolder(parent: string): Promise<string> {
  return mkdtemp(join(parent, 'sidelog-drain-')).catch((error: Error) => {
    throw new CliError(`no folder for the downloads (${error.message}): give a --data-dir that exists`);
  });
}

function warningsToStderr(): LogEvent {
  const write = (line: string): boolean => process.stderr.write(line) || true;
  const logger = createLogger(write, process.stderr.isTTY === true ? 'pretty' : 'json', 'warn');
  return (level, event, fields) => logger.log(level, event, fields);
}

function describe({ instance, outcome, reason }: AdoptionResult): string {
  if (outcome === 'taken') return `${instance}: another process has adopted it, and has not finished.`;
  if (outcome === 'drained') return `${instance}: drained${reason && `, and discarded although ${reason}`}.`;
  return `${instance}: ${outcome}, because ${reason}.`;
}
