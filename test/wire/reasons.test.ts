// What an error says besides its code reaches the other side as fields, whatever its message is.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { aboutLog } from '../../src/client/errors.ts';
import { whyNotConnected } from '../../src/features/forwards/targets/sidelog-advice.ts';
import { Reader, Writer } from '../../src/wire/bytes.ts';
import { readErrorBody, writeErrorBody } from '../../src/wire/error-body.ts';
import type { ErrorOptions } from '../../src/wire/errors.ts';
import { briefMessage, ErrorCode, optionsOf, ProtocolError } from '../../src/wire/errors.ts';

const test = suite('wire/reasons');

function received(code: ErrorCode, options: ErrorOptions): ProtocolError {
  const w = new Writer();
  writeErrorBody(w, code, optionsOf(new ProtocolError(code, options)));
  return readErrorBody(new Reader(w.view()), code);
}

test('a reason counts, whatever the message says', () => {
  const error = received(ErrorCode.NO_LEADER, { message: 'it takes no writes', reason: 'replicas-lost' });
  assert.is(error.detail.reason, 'replicas-lost');
  assert.match(
    whyNotConnected(received(ErrorCode.AUTH_FAILED, { reason: 'certificate', message: 'no' })),
    'tlsCert',
  );
  assert.match(whyNotConnected(received(ErrorCode.AUTH_FAILED, { message: 'no' })), 'tokenFile');
});

test('a default message stays one when it is passed on, and names its log once', () => {
  const error = aboutLog(aboutLog(received(ErrorCode.FENCED, { fence: 7 }), 'a'), 'a');
  assert.is(error.ownMessage, '');
  assert.match(error.message, /appended \(fence 7\) \(log a\)$/);
  assert.match(briefMessage(error), /appended \(log a\)$/);
  assert.is(received(ErrorCode.FENCED, { message: 'by b' }).ownMessage, 'by b');
});

test.run();
