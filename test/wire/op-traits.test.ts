// The table of ops: what the compiler cannot ask of it, and that the rate of a client follows it.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Quotas } from '../../src/serve/quotas.ts';
import { FEATURES_KNOWN } from '../../src/wire/features.ts';
import { NONE } from '../../src/wire/limits.ts';
import { needsLeader, Op, OpKind, opName, traitsOf } from '../../src/wire/ops.ts';
import { appendOriginRequest, appendOriginResponse } from '../../src/wire/forwards/origin.ts';
import { records, World } from '../replica/support.ts';

const test = suite('wire/op-traits');

test('no two ops share a number, and none takes a number of the peer planes', () => {
  for (const [name, op] of Object.entries(Op)) {
    assert.is(opName(op), name);
    assert.ok(op < 0x60 || (op >= 0x70 && op < 0x80), name);
  }
  assert.is(traitsOf(0x60).kind, OpKind.FORBIDDEN);
  assert.is(traitsOf(0x80).kind, OpKind.UNKNOWN);
});

test('an op belongs to a feature that HELLO can activate, and only a leader appends', () => {
  for (const [name, op] of Object.entries(Op)) {
    const { feature, effect } = traitsOf(op);
    assert.is(feature & ~FEATURES_KNOWN, 0, name);
    assert.ok(effect !== 'append' || needsLeader(op), name);
  }
});

test("appends with an origin count against the client's rate", async () => {
  const quotas = new Quotas({ rate: 10_000, connections: Infinity, subscriptions: Infinity });
  const world = await World.start({ quotas });
  const client = await world.connect();
  const append = async (expected: number, next: number): Promise<string> => {
    const batch = records('x'.repeat(20_000));
    const request = { log: 'default', origin: 'edge', expected, next, check: Buffer.alloc(0), batch };
    return (await client.call(Op.APPEND_ORIGIN, appendOriginRequest, request, appendOriginResponse)).code;
  };
  assert.equal([await append(NONE, 1), await append(1, 2)], ['OK', 'OVERLOADED']);
  await world.advance(2_000);
  assert.is(await append(1, 2), 'OK');
});

test.run();
