// What a node does about replicas of which it has no files any more.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Catalog } from '../../src/catalog/catalog.ts';
import { encodeCommand } from '../../src/catalog/commands.ts';
import type { Command } from '../../src/catalog/commands.ts';
import { OWN_SETTINGS } from '../../src/catalog/log-rules.ts';
import { Keeper } from '../../src/node/cluster/keeper.ts';

const test = suite('cluster/keeper');

const NODE = 'a'.repeat(32);
const LOG = 'b'.repeat(32);

test('a deleted log whose folder is missing is done with, once no step for it is under way', async () => {
  const node = { nodeId: NODE, name: 'n1', address: 'n1:1', zone: '', version: '1', activeVersionMax: 1, role: 'server' } as const;
  const commands: Command[] = [
    { kind: 'found', clusterId: 'd'.repeat(32), logUid: 'e'.repeat(32), node },
    { kind: 'adopt', nodeId: NODE, logs: [], isLast: true },
    { kind: 'createLog', uid: LOG, name: 'orders', settings: OWN_SETTINGS, members: [{ nodeId: NODE, votes: true, replicaId: 0 }], logsMax: 10 },
    { kind: 'live', uid: LOG },
    { kind: 'deleteLog', uid: LOG, force: true, keepMs: 5 },
  ];
  const catalog = new Catalog();
  for (const [i, command] of commands.entries()) assert.ok(catalog.apply(encodeCommand(command), i + 1, 0).ok);
  const asked: unknown[] = [];
  const keeper = new Keeper({
    context: { raft: { nodeId: NODE }, journal: {}, clock: { monotonicMs: () => 0 }, logEvent: () => {} },
    replicas: { get: () => null, hasLost: () => true, hasCorrupt: () => false, whyUnread: () => '', slots: () => [], trash: { list: () => [], get: () => null } },
    own: { catalog, changedLogs: new Set(), ask: ({ command }: { command: Command }) => Promise.resolve(asked.push(command)) },
    peers: { list: () => [] },
    trashKeepMs: 0,
    isRaised: () => true,
  } as never);
  let endStep!: () => void;
  keeper.begin(LOG, 0, () => new Promise((resolve) => (endStep = resolve)));
  keeper.tick(1);
  await Promise.resolve();
  assert.equal(asked, [], 'a step that is under way may still create the files');
  endStep();
  await new Promise(setImmediate);
  keeper.tick(2);
  await Promise.resolve();
  assert.equal(asked, [{ kind: 'filesGone', replicas: [{ uid: LOG, replicaId: 1 }] }]);
});

test.run();
