// The clients for Google Cloud Storage and Azure Blob Storage against their emulators.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { openStore } from '../../../../src/features/bucket/stores/open.ts';
import { EMULATOR_NAMES, hasEmulators, startEmulator } from '../../../support/emulators.ts';
import { endAll, skipUnless } from '../../../support/sidecar.ts';
import { checkContract, checkVersions, failureOf, ODD_PREFIX } from './contract.ts';

const test = suite('features/bucket/stores/emulators');

test.after.each(endAll);

for (const name of EMULATOR_NAMES) {
  test(`${name} meets the contract, and a missing bucket is an error`, async () => {
    if (!skipUnless(hasEmulators(), 'it needs the emulators that .ci/long fetches')) return;
    const { env, url, close } = await startEmulator(name);
    await checkContract(await openStore(url(ODD_PREFIX), env));
    // Azurite has neither versions nor soft delete.
    if (name === 'fake-gcs-server') await checkVersions(await openStore('gs://versioned/x', env));
    const missing = await openStore(url('x').replace('acme', 'absent'), env);
    const errors = await Promise.all(
      [missing.get('a'), missing.list(''), missing.delete('a')].map(failureOf),
    );
    for (const { failure, message } of errors) assert.is(failure, 'refused', message);
    await close();
  });
}

test.run();
