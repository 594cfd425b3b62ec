// The status accounts for all the disk space of the data directory.
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { summaryRows } from '../../src/cli/status-reports.ts';
import { connect } from '../../src/client/client.ts';
import type { Status } from '../../src/monitor/status.ts';
import { BALLAST_BYTES, BALLAST_PATH } from '../../src/node/disk/space.ts';
import { serve } from '../support/in-process.ts';
import { endAll, until } from '../support/sidecar.ts';

const test = suite('monitor/data-directory');
const MIB = 1024 * 1024;
test.after(endAll);

const rowOf = (status: Status): string | undefined =>
  summaryRows(status).find(([label]) => label === 'data directory')?.[1];

test('the size agrees with du, and names the parts that are not records', async () => {
  const { address, dataDir } = await serve();
  const client = await connect(address);
  await client.logs.create('deleted');
  for (let i = 0; i < 4; i++) await client.produce('deleted', { value: randomBytes(MIB / 2) });
  await client.logs.delete('deleted');
  await client.close();
  mkdirSync(join(dataDir, 'set-aside/one'), { recursive: true });
  writeFileSync(join(dataDir, 'set-aside/one/segment'), randomBytes(3 * MIB));
  writeFileSync(join(dataDir, 'write-journal.a'), randomBytes(4 * MIB));
  // The server would write the ballast only after ten seconds.
  writeFileSync(join(dataDir, BALLAST_PATH), randomBytes(BALLAST_BYTES));
  writeFileSync(join(dataDir, 'core'), randomBytes(MIB));

  const status = await until(async () => {
    const found: Status = await (await fetch(`http://${address}/status`)).json();
    return (found.dataDirectory?.usedBytes.ballast ?? 0) >= 8 * MIB && found;
  });
  const { bytes, usedBytes } = status.dataDirectory!;
  const duBytes = 1024 * Number.parseInt(execFileSync('du', ['-sk', dataDir], { encoding: 'utf8' }), 10);
  assert.ok(Math.abs(bytes - duBytes) < MIB / 8, `${bytes} against ${duBytes}`);
  assert.equal(
    Object.fromEntries(Object.entries(usedBytes).map(([part, size]) => [part, Math.floor(size / MIB)])),
    { logs: 0, writeJournal: 4, ballast: 8, trash: 2, setAside: 3, other: 1 },
  );
  assert.ok(status.bytes < MIB / 8, 'bytes still counts only the logs');
  const old = { ...status, dataDirectory: { ...status.dataDirectory!, ageMs: 90_000 } };
  assert.match(
    rowOf(old)!,
    /^1[89] MiB, measured 1m 30s ago \(logs .*, write journal 4\.0 MiB, .*trash 2\.\d MiB/,
  );
  assert.match(rowOf({ ...status, dataDirectory: null })!, 'not measured yet');
});

test.run();
