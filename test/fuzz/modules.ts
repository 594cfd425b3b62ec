// Origin cursors and groups: whole stories of requests, time and crashes, and their bytes on disk.
import { StateError } from '../../src/replica/control.ts';
import { FORWARDS } from '../../src/replica/modules/forwards/forwards.ts';
import { GROUPS } from '../../src/replica/modules/groups/groups.ts';
import { ORIGINS } from '../../src/replica/modules/forwards/origins.ts';
import { ModuleStates } from '../../src/replica/modules/states.ts';
import { buildBatch } from '../../src/wire/batch.ts';
import { Reader } from '../../src/wire/bytes.ts';
import { FieldError } from '../../src/wire/errors.ts';
import * as wire from '../../src/wire/groups/groups.ts';
import { TOKEN_SIZE } from '../../src/wire/groups/tokens.ts';
import { NONE } from '../../src/wire/limits.ts';
import { produceRequest, trimRequest } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { appendOriginRequest } from '../../src/wire/forwards/origin.ts';
import { encode, World } from '../replica/support.ts';

const log = 'default';
const named = { log, group: 'g' };
const batch = buildBatch([{ value: 'a', key: 'k' }, { value: 'b', key: 'k' }, { value: 'c' }]);

/** Steps that are no requests. */
const WAIT = 0xf0;
const CRASH = 0xf1;

/** Stands for the token that was handed out so many records ago. */
const placeholder = (age) => Buffer.alloc(TOKEN_SIZE, 0xa0 + age);
const AGES = [0, 1, 2, 3, 4];

function createGroup(mutator) {
  const settings = {
    leaseMs: 500,
    maxAttempts: mutator.pick([1, 2, 5]),
    delayMs: 1,
    maxDelayMs: 0,
    deadLog: '',
  };
  const request = { ...named, ...settings, flags: mutator.prng.next(2), from: 1, value: 0 };
  return [Op.CREATE_GROUP, encode(wire.createGroupRequest, request)];
}

function claim(mutator) {
  const request = { maxRecords: mutator.pick([1, 3, 1000]), maxBytes: 0, waitMs: mutator.pick([0, 700]) };
  return [Op.CLAIM, encode(wire.claimRequest, { ...named, ...request, leaseMs: 0 })];
}

function settle(mutator) {
  const settlements = AGES.slice(mutator.prng.next(AGES.length)).map(() => ({
    token: placeholder(mutator.pick(AGES)),
    action: 1 + mutator.prng.next(4),
    delayMs: mutator.pick([NONE, 0, 600]),
    error: 'failed',
  }));
  return [Op.SETTLE, encode(wire.settleRequest, { ...named, settlements })];
}

function appendOrigin(mutator) {
  const expected = mutator.pick([NONE, 1, 2]);
  const move = {
    log,
    origin: 'edge',
    expected,
    next: Math.max(1, expected + 1),
    check: Buffer.from('check'),
  };
  return [
    Op.APPEND_ORIGIN,
    encode(appendOriginRequest, { ...move, batch: mutator.pick([batch, Buffer.alloc(0)]) }),
  ];
}

function produce() {
  return [
    Op.PRODUCE,
    encode(produceRequest, { log, flags: 0, timeoutMs: 0, expectedOffset: NONE, fence: 0, batch }),
  ];
}

const COMMON = [claim, settle, produce, () => [WAIT, Buffer.alloc(0)]];
const RARE = [
  createGroup,
  appendOrigin,
  () => [CRASH, Buffer.alloc(0)],
  () => [Op.DELETE_GROUP, encode(wire.deleteGroupRequest, named)],
  () => [Op.EXTEND, encode(wire.extendRequest, { ...named, tokens: AGES.map(placeholder) })],
  (mutator) => [Op.RETRY_DEAD, encode(wire.retryDeadRequest, { ...named, maxRecords: mutator.prng.next(3) })],
  (mutator) => [Op.TRIM, encode(trimRequest, { log, offset: mutator.prng.next(9) })],
];

class Story {
  #tokens = [];
  #openClaims = [];

  static async begin() {
    const story = new Story();
    story.world = await World.start();
    story.client = await story.world.connect();
    return story;
  }

  async step(op, payload, isHasty) {
    if (op === CRASH) return this.crash();
    if (op === WAIT) await this.world.advance(600);
    else this.#send(op, payload);
    if (!isHasty) await this.world.settle();
    this.#openClaims = this.#openClaims.filter((id) => {
      const result = this.client.result(id, wire.claimResponse);
      for (const { token } of result?.value?.records ?? []) this.#tokens.unshift(token);
      return result === null;
    });
  }

  #send(op, payload) {
    for (const age of AGES.slice(0, this.#tokens.length)) {
      for (let at = payload.indexOf(placeholder(age)); at >= 0; at = payload.indexOf(placeholder(age))) {
        this.#tokens[age].copy(payload, at);
      }
    }
    const id = this.client.send(op, payload);
    if (op === Op.CLAIM) this.#openClaims.push(id);
  }

  async crash() {
    this.world = await this.world.crash();
    this.client = await this.world.connect();
    this.#openClaims = [];
  }

  /** The figures that do not change by themselves. Throws when the log does not answer. */
  async figures() {
    const { describeGroupsRequest: request, describeGroupsResponse: response } = wire;
    const { code, value } = await this.client.call(Op.DESCRIBE_GROUPS, request, { log, group: '' }, response);
    if (code !== 'OK') throw new Error(`DESCRIBE_GROUPS was answered ${code}`);
    return JSON.stringify(value.groups.map(({ group, done, retried }) => [group, done, retried]));
  }
}

/** JSON: for each step its op, its payload in hex, and whether the next follows in the same turn. */
export const stories = {
  name: 'stories',
  inputsInTest: 30,
  make(mutator) {
    const makers = Array.from({ length: 40 }, () => mutator.pick(mutator.chance(0.75) ? COMMON : RARE));
    const steps = [createGroup, produce, ...makers].map((make) => {
      const [op, payload] = make(mutator);
      const bytes = mutator.chance(0.15) ? mutator.spoil(payload) : payload;
      return [op, bytes.toString('hex'), mutator.chance(0.3)];
    });
    return Buffer.from(JSON.stringify(steps));
  },
  async take(input) {
    const story = await Story.begin();
    for (const [op, hex, isHasty] of JSON.parse(input))
      await story.step(op, Buffer.from(hex, 'hex'), isHasty);
    await story.world.settle();
    const before = await story.figures();
    await story.crash();
    const after = await story.figures();
    if (after !== before) throw new Error(`the groups were ${before}, and after a crash ${after}`);
  },
};

const settings = { byKey: true, leaseMs: 100, maxAttempts: 2, delayMs: 1, maxDelayMs: 2, deadLog: 'dead' };
const failure = { groupId: 1, isExpiry: false, error: 'failed' };
const counts = {
  revision: 1,
  position: 2,
  confirmed: 2,
  sent: 2,
  dead: 0,
  lost: 0,
  discarded: 0,
  letters: 0,
};
const row = { ...counts, name: 'f', series: '01'.repeat(16), origin: 'o', formerOrigins: [], dying: null };
/** Each fits the state that those before it make. */
const CHANGES = [
  [ORIGINS, { origin: 'edge', next: 7, check: Buffer.from('check') }],
  [FORWARDS, { kind: 1, row }],
  [FORWARDS, { kind: 2, name: 'f', position: 5 }],
  [GROUPS, { type: 1, name: 'g', series: 's', next: 0, settings }],
  [GROUPS, { type: 3, groupId: 1, count: 3, keys: [1, 2, 3] }],
  [GROUPS, { type: 4, groupId: 1, leaseMs: 100, offsets: [0, 1, 2] }],
  [GROUPS, { type: 5, groupId: 1, offsets: [0] }],
  [GROUPS, { type: 7, ...failure, offset: 1, delayMs: 5 }],
  [GROUPS, { type: 8, ...failure, offset: 2 }],
  [GROUPS, { type: 9, groupId: 1, count: 1, lost: 0 }],
  [GROUPS, { type: 11 }],
  [GROUPS, { type: 24 }],
  [GROUPS, { type: 28 }],
  [GROUPS, { type: 27, groupId: 1, resultsMs: 1_000, isFirst: false }],
  [GROUPS, { type: 3, groupId: 1, count: 3, keys: [4, 5, 6] }],
  [GROUPS, { type: 4, groupId: 1, leaseMs: 100, offsets: [3, 4, 5] }],
  [GROUPS, { type: 29, groupId: 1, offset: 3, error: 'reset', delayMs: 5, dueAt: 9 }],
  [GROUPS, { type: 32, groupId: 1, offset: 1 }],
  [GROUPS, { type: 30, groupId: 1, offsets: [4] }],
  [GROUPS, { type: 5, groupId: 1, offsets: [5] }],
  [GROUPS, { type: 8, ...failure, offset: 1 }],
  [GROUPS, { type: 31, groupId: 1, jobs: [{ offset: 5, claim: 6 }] }],
].map(([module, change]) => ({ moduleId: module.id, data: encode(module.codec, change) }));

function statesAfter(count) {
  const states = new ModuleStates();
  states.apply(CHANGES.slice(0, count), false);
  return states;
}

/** The first byte says which change it replaces. Beyond the last, it is their part of a snapshot. */
export const modules = {
  name: 'modules',
  make(mutator) {
    const which = mutator.prng.next(CHANGES.length + 7);
    const right = CHANGES[which]?.data ?? statesAfter(CHANGES.length - 1).encode();
    return Buffer.concat([Buffer.from([which]), mutator.spoil(right)]);
  },
  take(input) {
    const [which, data] = [input[0], input.subarray(1)];
    const isChange = which < CHANGES.length;
    const states = statesAfter(isChange ? which : 0);
    try {
      if (isChange) states.apply([{ ...CHANGES[which], data }], false);
      else states.read(new Reader(data));
    } catch (error) {
      // The reader of a snapshot turns a FieldError into BAD_SNAPSHOT.
      if (!(error instanceof StateError) && (isChange || !(error instanceof FieldError))) throw error;
    }
  },
};
