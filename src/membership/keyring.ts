// The keys of the gossip. New packets are made with the first one, and all of them open packets; so a key is changed
// while the cluster runs: install the new one, use it, remove the old one. The ring itself travels over proven
// connections only, with every question between members.
//
// Invariant: members that talk to each other end up with the same ring, whatever order the changes arrive in: the
// higher version wins, and of two with the same version the one whose bytes are smaller.
import { createHash, hkdfSync } from 'node:crypto';

export const KEY_SIZE = 32;
/** More are never needed for a change, and each costs a try with a packet of a new process. */
const KEYS_MAX = 8;
const KEY_ID_SIZE = 4;

export interface Keyring {
  /** 0 = made by this process alone; raised with each change. */
  readonly version: number;
  /** KEY_SIZE bytes each; the first one makes new packets. */
  readonly keys: readonly Buffer[];
}

/** Names a key to people and in packets, and does not give it away: 8 hex digits. */
export function keyIdOf(key: Buffer): string {
  return createHash('sha256').update('sidelog gossip key id\0').update(key).digest('hex').slice(0, 2 * KEY_ID_SIZE);
}

/** The ring that all nodes with the same cluster secret begin with. */
export function ringOfSecret(secret: Buffer, clusterId: string): Keyring {
  return { version: 0, keys: [Buffer.from(hkdfSync('sha256', secret, clusterId, 'sidelog gossip key', KEY_SIZE))] };
}

/**
 * `install` adds the new key, `use` makes new packets with a key from now on, `remove` takes it out, `list` changes nothing.
 * The beginning of a key's id is enough. Throws an error for whoever asked for what cannot be done.
 */
export function changeRing(ring: Keyring, change: string, keyId: string, newKey: Buffer): Keyring {
  const { keys } = ring;
  const version = ring.version + 1;
  if (keyId !== '' && (change === 'list' || change === 'install')) throw new Error(`${change} takes no KEY_ID`);
  if (change === 'list') return ring;
  if (change === 'install') {
    if (keys.length >= KEYS_MAX) throw new Error(`there are ${KEYS_MAX} keys already: remove one first`);
    return { version, keys: [...keys, newKey] };
  }
  if (change !== 'use' && change !== 'remove') throw new Error(`${change} is none of install, use, remove and list`);
  const [key, another] = keyId === '' ? [] : keys.filter((one) => keyIdOf(one).startsWith(keyId));
  if (key === undefined || another !== undefined) throw new Error(`"${keyId}" is not the beginning of one key's id; there are ${keys.map(keyIdOf).join(', ')}`);
  const others = keys.filter((other) => other !== key);
  if (change === 'use') return { version, keys: [key, ...others] };
  if (key === keys[0]) throw new Error(`${keyIdOf(key)} is in use: use another key first`);
  return { version, keys: others };
}

/** What two members that have `a` and `b` both go on with. */
export function mergeRings(a: Keyring, b: Keyring): Keyring {
  if (a.version !== b.version) return a.version > b.version ? a : b;
  const order = encodeRing(a).compare(encodeRing(b));
  if (order === 0) return a;
  const { keys } = order < 0 ? a : b;
  // A ring that two members have agreed on wins against that of a newcomer.
  return { version: Math.max(1, a.version), keys };
}

/** As it is stored, and sent over proven connections. */
export function encodeRing({ version, keys }: Keyring): Buffer {
  return Buffer.from(JSON.stringify({ version, keys: keys.map((key) => key.toString('hex')) }));
}

/** Null when it is none. */
export function decodeRing(bytes: Buffer): Keyring | null {
  const [, version, keys] = /^\{"version":(\d{1,15}),"keys":\["([0-9a-f",]+)"\]\}$/.exec(bytes.toString('latin1')) ?? [];
  const read = (keys ?? '').split('","').map((key) => Buffer.from(key, 'hex'));
  return read.length <= KEYS_MAX && read.every(({ length }) => length === KEY_SIZE) ? { version: Number(version), keys: read } : null;
}
