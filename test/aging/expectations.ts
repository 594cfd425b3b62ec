// Compares a deployment's data and status with what the workload did.
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../src/client/client.ts';
import type { Status } from '../../src/monitor/status.ts';
import { jsonLines, metric } from '../kafka/support/server.ts';
import type { Server } from '../support/sidecar.ts';
import type { Deployment } from './deployment.ts';
import { COMPACTED_LOGS } from './workload.ts';

const SETTLE_MS = 75_000;

/** Waits for background work, such as a delivery or an expiry, to make the assertions true. */
async function eventually(verify: () => Promise<void>): Promise<void> {
  for (const endMs = performance.now() + SETTLE_MS; performance.now() < endMs; await sleep(730)) {
    try {
      return await verify();
    } catch (error) {
      if (!(error instanceof assert.AssertionError)) throw error;
    }
  }
  await verify();
}

async function statusOf({ address }: Server): Promise<Status> {
  return (await (await fetch(`http://${address}/status`)).json()) as Status;
}

async function readTable(client: Client, log: string): Promise<Map<string, string>> {
  const table = new Map<string, string>();
  for await (const event of client.readTable(log)) {
    if (event.type === 'caughtUp') break;
    if (event.type === 'reset') table.clear();
    else if (event.record.value === null) table.delete(String(event.record.key));
    else table.set(String(event.record.key), String(event.record.value));
  }
  return table;
}

export async function checkHealth({ servers }: Deployment): Promise<void> {
  for (const server of servers) {
    const { notReady, notes, stopped, storageFull, clockSuspect, compactedLogs } = await statusOf(server);
    assert.deepEqual(
      { notReady, notes, stopped, storageFull, clockSuspect },
      { notReady: null, notes: [], stopped: [], storageFull: false, clockSuspect: false },
    );
    assert.deepEqual(
      compactedLogs.filter((log) => log.failure !== '' || log.overdueNodes.length > 0),
      [],
    );
  }
}

export function checkData({ clients, table, delivered }: Deployment, rounds: number): Promise<void> {
  return eventually(async () => {
    for (const client of clients)
      for (const log of COMPACTED_LOGS)
        assert.deepEqual(await readTable(client, log), table, `${log} differs`);
    for (const [path, { size }] of Object.entries(delivered))
      assert.equal(size, rounds, `${path} got ${size} rounds`);
  });
}

export function checkMirrors({ clients }: Deployment, source: Deployment): Promise<void> {
  return eventually(async () => {
    assert.deepEqual(await readTable(clients[0]!, 'table-mirror'), source.table);
    const { committedEnd } = await source.clients[0]!.logs.describe('changes');
    assert.equal((await clients[0]!.logs.describe('changes-mirror')).committedEnd, committedEnd);
  });
}

/** All cleanups must have run. */
export async function checkIdleStatus(deployment: Deployment): Promise<void> {
  await eventually(async () => {
    await checkHealth(deployment);
    for (const server of deployment.servers) {
      const status = await statusOf(server);
      const metrics = await (await fetch(`http://${server.address}/metrics`)).text();
      const { logs, compactedLogs, groups, forwards, schedules, crons, memory } = status;
      assert.equal(logs, readdirSync(join(server.dataDir, 'logs')).length, 'the count of logs is wrong');
      assert.deepEqual(readdirSync(join(server.dataDir, 'trash')), []);
      for (const { liveKeys } of compactedLogs) assert.equal(liveKeys, deployment.table.size);
      for (const { backlog, inWork, lost } of groups) assert.deepEqual([backlog, inWork, lost], [0, 0, 0]);
      for (const { behind, lost } of forwards) assert.deepEqual([behind, lost], [0, 0]);
      for (const { pending } of schedules) assert.equal(pending, 0);
      for (const { count } of crons) assert.equal(count, 1);
      const { unwritten, http, pushes, lanes } = memory!.usedBytes;
      // A long poll that waits at another node counts with the size of its request.
      assert.ok(unwritten < 1_024, `${unwritten} bytes count as unwritten`);
      assert.deepEqual({ http, pushes, lanes }, { http: 0, pushes: 0, lanes: 0 });
      const deletedName = /\b(log|stream|group|tasks|sqs|topic|consumers|cron|reader)-\d+/g;
      assert.deepEqual(`${JSON.stringify(status)}${metrics}`.match(deletedName), null);
      assert.equal(await metric(server, 'sidelog_kafka_members'), 0);
      assert.equal(await metric(server, 'sidelog_kafka_connections'), 1);
    }
  });
}

export function checkServerLogs({ servers }: Deployment): void {
  const lines = servers.flatMap(({ output }) => jsonLines(output.stderr));
  const warnings = new Set(lines.filter(({ level }) => level === 'warn').map(({ event }) => event));
  console.log(`warnings: ${[...warnings].join('; ')}`);
  const problems = lines.filter(({ level, event }) => level === 'error' || event === 'base not written');
  assert.deepEqual(problems.slice(0, 5), []);
}
