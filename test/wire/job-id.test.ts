// The job id's codec. The vectors were computed independently, with Python's base64 and zlib.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import { permanentJobId } from '../../src/page/jobs/ids/format.ts';
import { decodeJobId, encodeJobId } from '../../src/wire/groups/job-id.ts';

const test = suite('wire/job-id');
const { valid, malformed } = JSON.parse(readFileSync('test/wire/job-id-vectors.json', 'utf8'));
const MALFORMED = { name: 'JobIdError', reason: 'malformed' };

test('job ids match the vectors', () => {
  for (const { id, ref } of valid) {
    assert.equal(encodeJobId(ref), id);
    assert.deepEqual(decodeJobId(id), ref);
    if (ref.kind === 'appended') assert.equal(permanentJobId(ref.logUid, ref.offset), id);
  }
  for (const { id, why } of malformed) assert.throws(() => decodeJobId(id), MALFORMED, why);
  for (const id of [41, null, undefined]) assert.throws(() => decodeJobId(id), MALFORMED);
});

test('an id with one wrong character is refused', () => {
  const { id } = valid[0];
  for (let at = 0; at < id.length; at++) {
    for (const typo of 'ABab01-_'.replace(id[at], ''))
      assert.throws(() => decodeJobId(id.slice(0, at) + typo + id.slice(at + 1)), MALFORMED);
  }
});

test('a receipt without an offset or a uid gets no id', () => {
  for (const wrong of [{ offset: -1 }, { offset: null }, { logUid: '' }, { logUid: 'x'.repeat(32) }])
    assert.throws(() => encodeJobId({ ...valid[0].ref, ...wrong }), RangeError);
});

test.run();
