// The MessageId of a record that stores none.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { messageOf } from '../../../src/http/sqs/message.ts';
import { BatchBuilder } from '../../../src/wire/batch.ts';
import { deadLetterRecord } from '../../../src/wire/dead-letter.ts';
import type { ClaimedRecord } from '../../../src/wire/groups/groups.ts';
import type { IdSalt } from '../../../src/wire/groups/id-salt.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import type { RecordInput } from '../../../src/wire/record.ts';

const test = suite('http/sqs/message-ids');
const JOB = { value: 'a' };

function idOf(log: string, input: RecordInput, idSalt?: IdSalt): string {
  const builder = new BatchBuilder();
  builder.add(input);
  const claimed = { record: builder.finish().subarray(BATCH_HEADER_SIZE), offset: 7, appendTime: 1000 };
  return messageOf(log, claimed as ClaimedRecord, idSalt).id;
}

function letterOf(name: string, details: Record<string, string> = {}): RecordInput {
  const letter = { offset: 7, record: JOB, details: { 'append-time': '1000', ...details } };
  return deadLetterRecord({ log: 'jobs', kind: 'group', name }, letter);
}

const saltFrom = (fromOffset: number, salt = 'a'): IdSalt => ({ salt, fromOffset });

test('two servers give different ids to records with the same offset and time', () => {
  assert.is.not(idOf('jobs', JOB, saltFrom(0, 'a')), idOf('jobs', JOB, saltFrom(0, 'b')));
});

test('a record from before the salt keeps its id, also in a dead-letter queue', () => {
  assert.is(idOf('jobs', JOB, saltFrom(8)), idOf('jobs', JOB));
  assert.is(idOf('dead', letterOf('sqs'), saltFrom(0)), idOf('jobs', JOB));
});

test("a queue's dead letter keeps the salted id, and a native group's has its own", () => {
  assert.is(
    idOf('dead', letterOf('sqs', { 'id-salt': 'a' }), saltFrom(0, 'b')),
    idOf('jobs', JOB, saltFrom(7)),
  );
  assert.is.not(
    idOf('dead', letterOf('mail'), saltFrom(0, 'a')),
    idOf('dead', letterOf('mail'), saltFrom(0, 'b')),
  );
});

test.run();
