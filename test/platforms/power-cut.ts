// Cuts the guest's power while the service writes nine logs. The host keeps the acknowledgments.
import assert from 'node:assert/strict';
import type { Guest, OnLine } from './guest.ts';

const ACKNOWLEDGED_BEFORE_CUT = 600;
const READ_ALL = `ready && curl -s "$url/v1/logs/cut-[0-8]/records" | jq -r '.records[].value'`;

export async function checkPowerCut(guest: Guest, report: OnLine): Promise<void> {
  const acknowledged: string[] = [];
  const appending = guest.run('append', (line) => {
    const value = /^20\d,(.*),$/.exec(line)?.[1];
    if (value !== undefined && acknowledged.push(value) === ACKNOWLEDGED_BEFORE_CUT) void guest.cutPower();
  });
  await assert.rejects(appending, /the guest has stopped/);
  await guest.cutPower();
  await guest.boot();
  const found: string[] = [];
  await guest.execute(READ_ALL, (value) => found.push(value));
  const lost = acknowledged.filter((value) => !found.includes(value));
  assert.deepEqual(
    lost.filter((value) => !value.startsWith('cut-0:')),
    [],
  );
  assert.equal(new Set(found).size, found.length);
  assert.ok(lost.length > 0, 'the log without syncs lost nothing, so the cut proves nothing');
  report(`ok - after a power cut, only the log without syncs lacks records (${lost.length})`);
}
