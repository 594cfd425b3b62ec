// What comes over connections: requests of clients, batches, and messages of other nodes.
import { walkBatches } from '../../src/client/batches.ts';
import { decodeRing } from '../../src/membership/keyring.ts';
import { decodePacket, encodeMessage as encodeRumour } from '../../src/membership/messages.ts';
import { encodeWatch, WatchKind } from '../../src/peers/watch.ts';
import { decodeMessage } from '../../src/raft/codec.ts';
import { decodeConfiguration } from '../../src/raft/config.ts';
import { parseRules } from '../../src/serve/permissions/rules.ts';
import { FilePolicy } from '../../src/serve/permissions/policy.ts';
import { AT_BODY_LEN, buildBatch, checkClientBatch, stampBodyCrc, stampHeaderCrc } from '../../src/wire/batch.ts';
import { ProtocolError } from '../../src/wire/errors.ts';
import { BATCH_HEADER_SIZE } from '../../src/wire/limits.ts';
import { Op } from '../../src/wire/ops.ts';
import { exchange, makeEnd } from '../peers/wire.ts';
import { ALL, encoded } from '../raft/driver/messages.ts';
import { records, World } from '../replica/support.ts';
import type { TestClient } from '../replica/support.ts';
import { frame } from '../wire/session/support.ts';
import { REQUESTS } from '../support/requests.ts';
import type { Target } from './fuzzer.ts';

const POLICY = ['produce', 'consume', 'admin'].flatMap((action) => [`p, fuzz, fuzz*, ${action}`, `p, fuzz, default, ${action}`, `p, honest, *, ${action}`]).join('\n');
/** Then a new node takes its place, because what was stored fills the memory. */
const INPUTS_MAX = 300;

/** A node, and a client whose log nobody else may touch. */
class Victim {
  static #present: Victim | null = null;
  readonly world: World;
  readonly honest: TestClient;
  inputs = 0;
  #offset = 0;

  private constructor(world: World, honest: TestClient) {
    this.world = world;
    this.honest = honest;
  }

  static async present(): Promise<Victim> {
    if (Victim.#present === null || ++Victim.#present.inputs > INPUTS_MAX) {
      const world = await World.start({ policy: new FilePolicy(parseRules(POLICY)) });
      const honest = await world.connect({ name: 'honest' });
      await honest.createLog('honest');
      Victim.#present = new Victim(world, honest);
    }
    return Victim.#present;
  }

  /** Others are not affected, and no record is lost or doubled. */
  async check(): Promise<void> {
    const { code, value } = await this.honest.produce('honest', records('a'));
    if (code !== 'OK' || value.baseOffset !== this.#offset++) throw new Error(`an honest client was answered ${code}, offset ${value?.baseOffset}`);
  }
}

const OPS = Object.keys(REQUESTS) as (keyof typeof REQUESTS)[];
const LOGS = ['default', 'fuzz-1', 'fuzz-2', 'honest', ''];

export const frames: Target = {
  name: 'frames',
  make(mutator) {
    const payloads = OPS.map((op) => REQUESTS[op]!.payload(mutator.pick(LOGS)));
    const sent = Array.from({ length: 1 + mutator.prng.next(6) }, (_, i) => {
      const at = mutator.prng.next(OPS.length);
      const payload = mutator.chance(0.6) ? mutator.spoil(payloads[at]!, payloads) : payloads[at]!;
      return frame(mutator.chance(0.05) ? mutator.prng.next(256) : Op[OPS[at]!], mutator.chance(0.95) ? i + 10 : 10, payload);
    });
    const all = Buffer.concat(sent);
    return mutator.chance(0.1) ? mutator.spoil(all) : all;
  },
  async take(input) {
    const victim = await Victim.present();
    const client = await victim.world.connect({ name: 'fuzz' });
    client.session.receive(Buffer.from(input), victim.world.clock.monotonicMs());
    await victim.world.settle();
    client.session.peerClosed();
    await victim.check();
  },
};

const BATCHES = [
  buildBatch([{ value: 'a' }]),
  buildBatch([{ value: null, key: 'key' }, { value: 'b', headers: [['name', 'value'], ['other', '']] }], { producerId: 7, epoch: 1, seq: 9 }),
];

export const batches: Target = {
  name: 'batches',
  make(mutator) {
    const bytes = mutator.spoil(mutator.pick(BATCHES), BATCHES);
    if (bytes.length < BATCH_HEADER_SIZE || mutator.chance(0.2)) return bytes;
    // With good checksums, what lies inside is read.
    bytes.writeUInt32BE(bytes.length - BATCH_HEADER_SIZE, AT_BODY_LEN);
    stampBodyCrc(bytes, 0);
    stampHeaderCrc(bytes, 0);
    return bytes;
  },
  async take(input) {
    checkClientBatch(input, 0, input.length, { maxBatch: 1 << 20, compressions: 7 });
    try {
      for (const span of walkBatches(input, 0, input.length, 0).spans) await span.records();
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
    }
  },
};

const id = (byte: number): string => Buffer.alloc(16, byte).toString('hex');
/** Of the node in a World. */
const [CLUSTER, NODE] = [id(2), id(1)];
const HEAD = { clusterId: CLUSTER, fromNode: id(9), toNode: NODE, round: 3 };
const WATCHES = [
  encodeWatch({ ...HEAD, kind: WatchKind.Digest, digest: { count: 1, xor: 2, sum: 3 } }), encodeWatch({ ...HEAD, kind: WatchKind.DigestAck, agrees: true }),
  encodeWatch({ ...HEAD, kind: WatchKind.Names, names: [{ logUid: id(5), leader: 1, follower: 2, term: 3 }] }), encodeWatch({ ...HEAD, kind: WatchKind.NamesAck, unknown: [id(5)] }),
];
const RUMOURS = [
  encodeRumour({ kind: 'ping', seq: 1, target: NODE, source: id(9) }), encodeRumour({ kind: 'ack', seq: 1 }), encodeRumour({ kind: 'sync' }),
  encodeRumour({ kind: 'rumour', rumour: { state: 1, from: id(9), member: { nodeId: NODE, incarnation: 3, name: 'n1', address: 'n1:8400' } } as never }),
];

/** Where a Raft message names its log; those of ALL name this one. */
const AT_LOG = 24;
const ANY_LOG = Buffer.alloc(16, 2);

export const peers: Target = {
  name: 'peers',
  make(mutator) {
    const raft = ALL.map((message) => encoded({ ...message, clusterId: CLUSTER, toNode: NODE, to: 1 }));
    const all = [...raft, ...WATCHES, ...RUMOURS];
    const message = mutator.pick(all);
    const spoiled = mutator.spoil(message, all);
    if (spoiled.length >= 4 && mutator.chance(0.8)) spoiled.writeUInt32BE(spoiled.length - 4, 0);
    return spoiled;
  },
  async take(input) {
    decodePacket(input);
    decodeRing(input);
    decodeConfiguration(input);
    const victim = await Victim.present();
    const message = Buffer.from(input);
    const log = victim.world.node.directory.find('default');
    // A member is believed, so what it says in good form goes to no log.
    if (log !== null && decodeMessage(message, 0, message.length) === null && message.subarray(AT_LOG, AT_LOG + 16).equals(ANY_LOG)) message.write(log.log.uid, AT_LOG, 'hex');
    victim.world.node.receive(message);
    const ends = [makeEnd('dialer', 1), makeEnd('acceptor', 2)] as const;
    exchange(...ends);
    for (const { link } of ends) link.receive(Buffer.from(input));
    await victim.check();
  },
};
