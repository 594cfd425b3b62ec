// A single node raises its active version when an administrator first uses a newer feature. That rules out a
// downgrade, so the command that caused it says so.
import { CliError, type ExitCode, type OptionValues } from './command.ts';
import { connectOptions } from './connection.ts';
import { fetchPage } from './page.ts';
import { writeStderr } from './output/stdout.ts';

export interface Versions {
  readonly activeVersion: number;
  readonly newestVersion: number;
}

/** Runs a command, and prints a notice on stderr if the server's active version rose meanwhile. */
export async function withVersionNotice(
  values: OptionValues,
  run: () => Promise<ExitCode>,
): Promise<ExitCode> {
  const before = await fetchVersions(values);
  if (before === null || before.activeVersion >= before.newestVersion) return run();
  try {
    return await run();
  } finally {
    const after = await fetchVersions(values);
    if (after !== null && after.activeVersion > before.activeVersion) {
      const change = `the active version rose from ${before.activeVersion} to ${after.activeVersion}`;
      writeStderr(`sidelog: ${change}: you can no longer downgrade this server to an older release\n`);
    }
  }
}

/**
 * Returns null if the server does not report its versions. The command itself reports an unreachable server.
 */
async function fetchVersions(values: OptionValues): Promise<Versions | null> {
  try {
    const hasVersions = (status: Versions): boolean => typeof status.activeVersion === 'number';
    return await fetchPage<Versions>(connectOptions(values), '/status', hasVersions);
  } catch (error) {
    if (error instanceof CliError) return null;
    throw error;
  }
}
