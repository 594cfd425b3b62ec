// The garbage policy on a model of the runtime, and its effect on a real server.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import type { Status } from '../../src/monitor/status.ts';
import { planMemory } from '../../src/node/memory-budget.ts';
import { GarbagePolicy, type Runtime } from '../../src/start/garbage-policy.ts';
import { endAll, memoryFolder, residentBytes, serve } from '../support/sidecar.ts';

const test = suite('memory/garbage');
test.after.each(endAll);
const MIB = 1024 * 1024;

class ModelRuntime implements Runtime {
  live = 0;
  youngGarbage = 0;
  oldGarbage = 0;
  readonly calls: string[] = [];

  bufferBytes(): number {
    return this.live + this.youngGarbage + this.oldGarbage;
  }

  oldHeapBytes(): number {
    return 10 * MIB;
  }

  residentBytes(): number {
    return 60 * MIB + this.bufferBytes();
  }

  collectYoung(): void {
    this.calls.push('young');
    this.youngGarbage = 0;
  }

  collectAll(): void {
    this.calls.push('all');
    this.youngGarbage = this.oldGarbage = 0;
  }

  trim(): void {
    this.calls.push('trim');
  }
}

/** Adds 500 MiB of garbage, and returns the peak size of all buffers. */
function churn(runtime: ModelRuntime, kind: 'youngGarbage' | 'oldGarbage'): number {
  const policy = new GarbagePolicy(planMemory(256 * MIB), runtime);
  let peak = 0;
  for (let i = 0; i < 500; i++) {
    runtime[kind] += MIB;
    peak = Math.max(peak, runtime.bufferBytes());
    policy.limit(i);
  }
  return peak;
}

test('short-lived buffers need no full collection', () => {
  const runtime = new ModelRuntime();
  runtime.live = 50 * MIB;
  assert.ok(churn(runtime, 'youngGarbage') < 60 * MIB);
  assert.not.ok(runtime.calls.includes('all'));
});

test('long-lived garbage is collected near the budget', () => {
  const runtime = new ModelRuntime();
  runtime.live = 50 * MIB;
  assert.ok(churn(runtime, 'oldGarbage') < 75 * MIB);
});

test('a live set above the budget does not cause back-to-back full collections', () => {
  const runtime = new ModelRuntime();
  runtime.live = 200 * MIB;
  churn(runtime, 'oldGarbage');
  assert.ok(runtime.calls.filter((call) => call === 'all').length < 25);
});

test('the small buffers of an idle tick do not count as activity, so the node can sleep', () => {
  const runtime = new ModelRuntime();
  const policy = new GarbagePolicy(planMemory(256 * MIB), runtime);
  runtime.youngGarbage += 8192;
  assert.is(policy.limit(0), false);
  runtime.youngGarbage += MIB;
  assert.is(policy.limit(1), true);
});

test('an idle node releases memory once after a busy period, and never without one', () => {
  const runtime = new ModelRuntime();
  const policy = new GarbagePolicy(planMemory(null), runtime);
  let nowMs = 0;
  const pass = (seconds: number, bytesPerSecond: number): void => {
    for (let i = 0; i < seconds; i++) {
      runtime.oldGarbage += bytesPerSecond;
      nowMs += 1000;
      policy.releaseIfIdle(nowMs);
    }
  };
  pass(60, 0);
  pass(30, 2 * MIB);
  assert.equal(runtime.calls, []);
  pass(120, 0);
  assert.equal(runtime.calls, ['all', 'trim']);
});

test('the collection of small garbage does not count as activity', () => {
  const runtime = new ModelRuntime();
  const policy = new GarbagePolicy(planMemory(null), runtime);
  runtime.oldGarbage += 60 * MIB;
  for (let nowMs = 0; nowMs < 30_000; nowMs += 1000) {
    runtime.youngGarbage += 0.75 * MIB;
    policy.limit(nowMs);
    policy.releaseIfIdle(nowMs);
  }
  assert.ok(runtime.calls.includes('all'));
});

test('a busy node whose memory is steady does not count as idle', () => {
  const runtime = new ModelRuntime();
  const policy = new GarbagePolicy(planMemory(null), runtime);
  runtime.oldGarbage += 60 * MIB;
  for (let nowMs = 0; nowMs < 60_000; nowMs += 4) {
    policy.limit(nowMs);
    if (nowMs % 1000 === 0) policy.releaseIfIdle(nowMs);
  }
  assert.not.ok(runtime.calls.includes('all'));
  for (let nowMs = 60_000; nowMs < 90_000; nowMs += 1000) policy.releaseIfIdle(nowMs);
  assert.ok(runtime.calls.includes('all'));
});

test('a server stays within a 128 MiB budget under large records, and reports its memory', async () => {
  const server = await serve({ dataDir: memoryFolder(), args: ['--memory-budget', '128MiB'] });
  const client = await connect(server.address);
  const record = { value: Buffer.alloc(500_000) };
  let peak = 0;
  for (let round = 0; round < 12; round++) {
    await Promise.all(Array.from({ length: 16 }, () => client.produce('default', record)));
    await client.fetch('default', { from: { offset: 16 * round }, maxBytes: 4 * MIB });
    peak = Math.max(peak, residentBytes(server.pid) ?? 0);
  }
  await client.close();
  assert.ok(peak < 128 * MIB, `${Math.round(peak / MIB)} MiB`);
  const { memory } = (await (await fetch(`http://${server.address}/status`)).json()) as Status;
  assert.is(memory!.budgetBytes, 128 * MIB);
  assert.ok(memory!.usedBytes.tails > 0 && memory!.usedBytes.tails <= memory!.cacheLimitBytes);
  const metrics = await (await fetch(`http://${server.address}/metrics`)).text();
  assert.match(metrics, /^sidelog_memory_used_bytes\{use="tails"\} [1-9]/m);
});

test.run();
