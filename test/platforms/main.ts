// The checks of each platform. They print `ok` or `not ok` lines, which this file counts.
import { hasContainers } from '../support/containers/image.ts';
import { endAll } from '../support/sidecar.ts';
import { addExecutable, addImages, addKubelet, addRecipes } from './files.ts';
import { Guest } from './guest.ts';
import { addPods } from './pods.ts';
import { checkPowerCut } from './power-cut.ts';
import { checkRuntimes } from './runtimes.ts';

const counts = { passed: 0, failed: 0 };

function report(line: string): void {
  if (line.startsWith('ok ')) counts.passed++;
  if (line.startsWith('not ok ')) counts.failed++;
  console.log(line);
}

async function inGuest(
  preparations: readonly ((directory: string) => void)[],
  use: (guest: Guest) => Promise<void>,
): Promise<void> {
  if (!hasContainers()) return;
  const guest = new Guest([addRecipes, ...preparations]);
  await guest.boot();
  await use(guest);
}

const PLATFORMS: Record<string, () => Promise<void>> = {
  systemd: () =>
    inGuest([addExecutable], async (guest) => {
      await guest.run('systemd', report);
      await checkPowerCut(guest, report);
      await guest.run('slice', report);
    }),
  docker: () => inGuest([addImages], (guest) => guest.run('docker', report)),
  compose: () => inGuest([addImages], (guest) => guest.run('compose', report)),
  kubelet: () => inGuest([addImages, addKubelet, addPods], (guest) => guest.run('kubelet', report)),
  runtimes: () => checkRuntimes(report),
};

try {
  const check = PLATFORMS[process.argv[2] ?? ''];
  if (check === undefined) throw new Error(`name one of: ${Object.keys(PLATFORMS).join(', ')}`);
  await check();
} catch (error) {
  report(`not ok - ${error}`);
}
await endAll();
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exit(counts.failed === 0 ? 0 : 1);
