// The set of revocations: its limit, its exchange between nodes, and its file.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { RevocationStore } from '../../src/access/revocation-store.ts';
import { encodeRevocations, Revocations, type Revoked } from '../../src/access/revocations.ts';
import { revocationLine, revokedTokensIn } from '../../src/access/tokens.ts';
import { DiskError, replaceFile } from '../../src/index/disk.ts';
import type { PeerView } from '../../src/peers/peers.ts';
import { NodeDisk } from '../../src/segment/disk/node-disk.ts';
import type { Logger } from '../../src/text/logger.ts';
import { RevocationExchange } from '../../src/wiring/revocation-exchange.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';

const test = suite('access/revocation-set');
test.after(endAll);

const token = (n: number): Revoked => ({ kind: 'token', id: n.toString(16).padStart(64, '0'), sinceMs: n });
const tokens = (from: number, count: number): Revoked[] =>
  Array.from({ length: count }, (_, i) => token(from + i));
const datesIn = (set: Revocations): number[] =>
  set
    .after(0)
    .entries.map(({ sinceMs }) => sinceMs)
    .sort((a, b) => a - b);

function loggerInto(events: string[]): Logger {
  return { log: (_level: string, event: string) => void events.push(event) } as unknown as Logger;
}

test('above the limit, two nodes keep the same newest entries, and stop changing', () => {
  const [a, b] = [new Revocations(4), new Revocations(4)];
  a.add([1, 3, 5, 7].map(token));
  b.add([2, 4, 6, 8].map(token));
  a.add([{ kind: 'certificate', id: `${'a'.repeat(32)}:1`, sinceMs: 0 }]);
  a.add(b.after(0).entries);
  b.add(a.after(0).entries);
  assert.equal(
    [datesIn(a), datesIn(b)],
    [
      [0, 5, 6, 7, 8],
      [0, 5, 6, 7, 8],
    ],
  );
  assert.is(a.add(tokens(1, 8)), 0);
});

test('a node receives many pages, then only new entries, and everything again after the other has restarted', async () => {
  const logger = loggerInto([]);
  const noPeers = { list: () => [], ask: () => Promise.reject(), askAt: () => Promise.reject() };
  let theirs = new Revocations();
  let other = new RevocationExchange(theirs, noPeers, logger);
  const sizes: number[] = [];
  const askAt = async (_address: string, question: Buffer): Promise<Buffer> => {
    const answer = other.answer(question);
    sizes.push(answer.length);
    return answer;
  };
  const ours = new Revocations();
  const list = (): PeerView[] => [{ nodeId: 'n2', node: 'n2', address: 'n2:1' } as PeerView];
  const exchange = new RevocationExchange(ours, { ...noPeers, list, askAt }, logger);
  theirs.add(tokens(0, 4_500));
  await exchange.catchUp();
  assert.equal([datesIn(ours).length, sizes.length], [4_500, 3]);
  theirs.add([token(4_500)]);
  await exchange.catchUp();
  assert.ok(ours.hasToken(token(4_500).id) && sizes[3]! < 200);
  theirs = new Revocations();
  theirs.add([token(9_000)]);
  other = new RevocationExchange(theirs, noPeers, logger);
  await exchange.catchUp();
  assert.is(datesIn(ours).length, 4_502);
});

test('a damaged line loses only its own entry, and a failed write is repeated', async () => {
  const disk = new NodeDisk(temporaryFolder());
  const text = `${encodeRevocations([token(1)])}tok\0n 12\n${encodeRevocations([token(2)])}`;
  await replaceFile(disk, 'revocations.txt', Buffer.from(text));
  const events: string[] = [];
  const set = new Revocations();
  const store = await RevocationStore.open(set, disk, loggerInto(events));
  set.add([token(3)]);
  const { rename } = disk;
  disk.rename = () => Promise.reject(new DiskError('ENOSPC', 'rename', 'revocations.txt'));
  await store.flush();
  disk.rename = rename;
  await store.close();
  const reopened = new Revocations();
  await RevocationStore.open(reopened, disk, loggerInto(events));
  assert.equal(datesIn(reopened), [1, 2, 3]);
  assert.equal(events, ['metadata file is corrupt', 'revocations not stored']);
});

test('a revocation is found after a spreadsheet has saved it, but a token that is commented out is none', () => {
  const [first, second] = [token(1).id, token(2).id];
  const text = `"${revocationLine(first, 86_400_000)}";;;\r\n# 0123456789ab, app, ${second}, never\r\n`;
  assert.equal(revokedTokensIn(text), [{ kind: 'token', id: first, sinceMs: 86_400_000 }]);
});

test.run();
