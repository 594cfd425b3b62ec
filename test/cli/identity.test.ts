// node.json: made once, raised at each start, and never believed when a byte of it is wrong.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { IdentityError, openIdentity, readIdentity, settleIdentity } from '../../src/node/identity.ts';
import { replaceFile } from '../../src/index/disk.ts';
import { crc32 } from '../../src/wire/checksum.ts';
import { SimDisk } from '../support/sim-disk.ts';

const test = suite('cli/identity');
let drawn = 0;
const bytes = (size: number): Buffer => Buffer.alloc(size, ++drawn);
/** As it was written before starts had ids. */
const OLD = `{
  "format": 1,
  "nodeId": "776913523c75cb4dc4ae464c7ebd71ff",
  "clusterId": "c82a5143205cdc6b188971914b2edc66",
  "startCount": 1,
  "fresh": false,
  "crc32": "c3ac59d5"
}
`;
const open = (disk: SimDisk) => openIdentity(disk, bytes, true, () => assert.unreachable('there is room'));

async function stored(text: string): Promise<SimDisk> {
  const disk = new SimDisk();
  await replaceFile(disk, 'node.json', Buffer.from(text));
  return disk;
}

async function refusal(disk: SimDisk): Promise<string> {
  try {
    await readIdentity(disk);
    return '';
  } catch (error) {
    assert.instance(error, IdentityError);
    return (error as Error).message;
  }
}

test('the identity stays, each start gets a number and an id, and knows the ids of 63 before it', async () => {
  let disk = new SimDisk();
  const first = await open(disk);
  assert.equal([first.startCount, first.fresh, first.starts.length], [1, true, 1]);
  let last = first;
  for (let start = 2; start <= 70; start++) {
    disk = disk.crash({ keep: 'none' });
    const next = await open(disk);
    assert.equal(next, { ...first, startCount: start, starts: [...last.starts, next.starts.at(-1)!].slice(-64) });
    assert.not.ok(last.starts.includes(next.starts.at(-1)!));
    last = next;
  }
});

test('starts on a full disk are counted too, whatever power cuts leave of them', async () => {
  let disk = new SimDisk();
  let last = await open(disk);
  disk.totalBytes = disk.usedBytes;
  let notStored = 0;
  for (let start = 2; start <= 70; start++) {
    // One before it dies on its way, also while it writes its number.
    await Promise.race([disk.haltAt(disk.operationCount + 1 + (start % 24)), open(disk)]);
    disk = disk.crash({ keep: 'random' });
    disk.totalBytes = disk.usedBytes;
    const next = await open(disk);
    assert.ok(next.startCount > last.startCount, `${next.startCount} after ${last.startCount}`);
    assert.ok(next.starts.includes(last.starts.at(-1)!));
    if ((await readIdentity(disk)).startCount < next.startCount) notStored++;
    last = next;
  }
  assert.ok(notStored > 30, `${notStored} starts had no room in node.json`);
  disk.totalBytes *= 2;
  assert.is((await open(disk)).startCount, last.startCount + 1);
  assert.is((await readIdentity(disk)).startCount, last.startCount + 1);
});

test('where no room was set aside the ballast is given back; without it the start goes on and says so', async () => {
  const disk = await stored(OLD);
  await replaceFile(disk, 'ballast', Buffer.alloc(65_536, 1));
  disk.totalBytes = disk.usedBytes;
  assert.is((await open(disk)).startCount, 2);
  assert.equal(await disk.list(''), ['node.json']);
  disk.totalBytes = disk.usedBytes;
  let told = 0;
  assert.is((await openIdentity(disk, bytes, true, () => told++)).startCount, 3);
  assert.is(told, 1);
});

test('fields that this version does not know stay, whatever it stores', async () => {
  const disk = new SimDisk();
  await open(disk);
  const { crc32: _, ...known } = JSON.parse(disk.contents('node.json').toString('utf8')) as Record<string, unknown>;
  const more = { ...known, joining: { cluster: 'ab', addresses: ['x:1', 'y:2'] }, '7': null, promised: 2 ** 40 };
  const line = Buffer.from(JSON.stringify(more));
  const newer = await stored(JSON.stringify({ ...more, crc32: crc32(line, 0, line.length).toString(16).padStart(8, '0') }));
  await settleIdentity(newer, await open(newer));
  const { joining, '7': seven, promised, fresh } = JSON.parse(newer.contents('node.json').toString('utf8')) as typeof more & { fresh: boolean };
  assert.equal([joining, seven, promised, fresh], [more.joining, null, 2 ** 40, false]);
  assert.is((await open(newer)).startCount, 3);
});

test('no flipped bit makes it another node: it is damaged, or says the same', async () => {
  const disk = new SimDisk();
  const whole = await open(disk);
  const size = disk.contents('node.json').length;
  for (let position = 0; position < size; position++) {
    for (let bit = 0; bit < 8; bit++) {
      const copy = disk.after({ mode: 'process' });
      copy.corrupt('node.json', position, 1 << bit);
      const found = await readIdentity(copy).catch((error: unknown) => error);
      if (!(found instanceof IdentityError)) assert.equal(found, whole, `bit ${bit} of byte ${position}`);
      else assert.match(found.message, /^node\.json is damaged: put it back from a backup$/);
    }
  }
});

test('an editor may change its spaces, nothing else', async () => {
  const disk = new SimDisk();
  const whole = await open(disk);
  const text = disk.contents('node.json').toString('utf8');
  assert.equal(await readIdentity(await stored(text.replaceAll('\n', '\r\n').replaceAll('  ', '\t'))), whole);
  assert.match(await refusal(await stored(text.replace('"startCount": 1', '"startCount": 2'))), 'is damaged');
});

test('what is no identity is damaged, and what a newer version wrote says so', async () => {
  for (const text of ['', 'null', '[]', '7', '"x"', '{', '{}', '{"format":"1"}', '{"format":1}', '\0\0\0\0']) {
    assert.match(await refusal(await stored(text)), /^node\.json is damaged: put it back/, text);
  }
  assert.match(await refusal(await stored('{"format":99,"more":true}')), 'has format 99; this version reads up to 2: use a newer sidelog');
});

test('a file of before the checksum is taken, and gets one', async () => {
  const id = 'ab'.repeat(16);
  const disk = await stored(JSON.stringify({ format: 1, nodeId: id, clusterId: id, startCount: 4, fresh: false }));
  const { starts, ...rest } = await open(disk);
  assert.equal(rest, { nodeId: id, clusterId: id, startCount: 5, fresh: false });
  assert.is(starts.length, 1);
  assert.match(disk.contents('node.json').toString('utf8'), /"crc32": "[0-9a-f]{8}"/);
});

test.run();
