// The cells for features beyond appends, reads and plain jobs.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { command, driver } from './clients.mjs';
import { LOADS, MEDIUM, READ, SMALL, TEXT } from './loads.mjs';
import { copyOf, redis } from './servers.mjs';
import { site } from './site.mjs';

export function libraryFeatures({ checkout, server, add }) {
  const sidesOf = (language, label) => [
    { label: 'sidelog', server, prepare: driver(checkout, language, 'sidelog') },
    { label, server: redis, prepare: driver(checkout, language, 'redis') },
  ];
  const bullmq = sidesOf('node', 'BullMQ');
  const ioredis = [bullmq[0], { ...bullmq[1], label: 'ioredis' }];
  const cell = (op, shapes, sides = bullmq) => add(`ts ${op}`, shapes, [64], { op, ...LOADS[op] }, sides);
  cell('idempotent', [SMALL], ioredis);
  for (const op of ['tenants', 'limits', 'debounce', 'due']) cell(op, [MEDIUM]);
  for (const op of ['schedule', 'emit']) cell(op, [SMALL, TEXT]);
  const dramatiq = sidesOf('python', 'Dramatiq');
  const django = (op, widths, before) =>
    add(
      `django ${op}`,
      [MEDIUM],
      widths,
      { ...LOADS[op], op: `django_${op}`, before, prefix: 'django.' },
      dramatiq,
    );
  django('enqueue', [8, 1], ['django_open']);
  django('work', [8], ['django_open', 'django_enqueue']);
}

export function copies({ checkout, server, add }) {
  const launcher = [process.execPath, join(checkout, 'dist', 'launcher.cjs')];
  const emptied = () => {
    const folder = join(site.processes.folder('copies'), 'copy');
    rmSync(folder, { recursive: true, force: true });
    return folder;
  };
  const copying = (label, commandOf) => ({
    label,
    server,
    prepare: command(({ dataDir }) => commandOf(dataDir, emptied())),
  });
  const backup = copying('sidelog', (from, to) => [...launcher, 'backup', to, '--data-dir', from]);
  const cp = copying('cp and sync', (from, to) => ['sh', '-c', 'cp -r "$0" "$1" && sync -f "$1"', from, to]);
  // Both sides copy the whole directory, so they share one log.
  add('backup', [SMALL, MEDIUM], [1], { ...READ, isShared: true }, [backup, cp]);
  add('mirror', [SMALL, MEDIUM], [1], READ, [
    { label: 'sidelog', server, prepare: copyOf },
    { label: 'Redis replica', server: redis, prepare: copyOf },
  ]);
}
