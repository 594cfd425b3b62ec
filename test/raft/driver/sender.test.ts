// Tests the queue of Appends that wait for a read or for the catch-up rate.
import { setImmediate as nextTurn } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { decodeMessage } from '../../../src/raft/codec.ts';
import { Sender } from '../../../src/raft/driver/outputs.ts';
import type { LogPort } from '../../../src/raft/driver/ports.ts';
import { type Append, MessageKind } from '../../../src/raft/types.ts';
import { envelope } from './messages.ts';

const test = suite('raft/driver/sender');

/** Returns one Append for each index. */
function appends(...indexes: number[]): Append[] {
  return indexes.map((index) => ({
    ...envelope,
    kind: MessageKind.Append,
    prevIndex: index - 1,
    prevTerm: envelope.term,
    fromIndex: index,
    toIndex: index,
    runs: [{ fromIndex: index, term: envelope.term }],
    configs: [],
    commitIndex: 0,
    body: null,
  }));
}

/** Returns a sender that reads every entry from disk, and pauses for a turn of the event loop after each Append. */
function pacedSender() {
  const sent: number[] = [];
  const log = { lastIndex: 100, generation: 0, read: () => null, load: async () => [Buffer.from('entry')] };
  const transport = {
    send: (_node: string, bytes: Buffer) =>
      sent.push((decodeMessage(bytes, 0, bytes.length) as Append).fromIndex),
  };
  return { sender: new Sender(log as unknown as LogPort, transport, () => nextTurn()), sent };
}

async function drain(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) await nextTurn();
}

test('consecutive Appends are all sent, in order', async () => {
  const { sender, sent } = pacedSender();
  sender.send(appends(1, 2, 3));
  sender.send(appends(4, 5));
  await drain();
  assert.equal(sent, [1, 2, 3, 4, 5]);
});

test('a retransmission replaces the Appends that wait behind a read', async () => {
  const { sender, sent } = pacedSender();
  for (let attempt = 0; attempt < 3; attempt++) sender.send(appends(1, 2, 3, 4));
  await drain();
  assert.equal(sent, [1, 1, 2, 3, 4]);
});

test('a retransmission replaces the Appends that wait for the end of a pause', async () => {
  const { sender, sent } = pacedSender();
  sender.send(appends(1, 2, 3, 4));
  await nextTurn();
  assert.equal(sent, [1]);
  sender.send(appends(1, 2));
  await drain();
  assert.equal(sent, [1, 1, 2]);
});

test.run();
