// Opens the store for a command. A scheduled command always runs in a new container, whose identity service may
// need some seconds before it responds, so the command waits for its first credentials.
import { setTimeout as sleep } from 'node:timers/promises';
import { StoreError } from '../../features/bucket/store.ts';
import { SettingError } from '../../start/config.ts';
import { type ClosableStore, storeAt } from '../../wiring/bucket.ts';
import { CliError, Exit } from '../command.ts';

/** An update of Azure's metadata service takes up to 70 s. */
const CREDENTIALS_WAIT_MS = 75_000;
const RETRY_MS = 1_000;

export function warn(message: string): void {
  process.stderr.write(`sidelog: ${message}\n`);
}

/** Rejects with CliError. */
export async function openCommandStore(url: string): Promise<ClosableStore> {
  const store = await storeAt(url, warn).catch((error: unknown) => {
    throw error instanceof SettingError ? new CliError(error.message, Exit.usage) : error;
  });
  const deadlineMs = performance.now() + CREDENTIALS_WAIT_MS;
  for (let failures = 0; ; failures++) {
    try {
      await store.loadCredentials();
      return store;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      if (error.failure === 'refused' || performance.now() >= deadlineMs) {
        store.close();
        throw new CliError(`${store.url}: ${error.message}`);
      }
      if (failures === 0)
        warn(`waiting up to ${CREDENTIALS_WAIT_MS / 1000} s for credentials: ${error.message}`);
    }
    await sleep(RETRY_MS);
  }
}
