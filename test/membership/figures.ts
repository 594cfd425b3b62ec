// Measures how fast members learn of changes, what it costs, and how often a living member is
// called dead. Time is simulated (world.ts), so they are the same on every machine.
import { SWIM_DEFAULTS } from '../../src/membership/settings.ts';
import type { SwimSettings } from '../../src/membership/settings.ts';
import type { MemberEvent } from '../../src/membership/swim.ts';
import { Prng } from '../support/prng.ts';
import { World } from './world.ts';

/** Milliseconds until so many of the others knew: the first of them, 99 of 100, and all. */
export interface Spread {
  readonly first: number;
  readonly most: number;
  readonly all: number;
}

export interface Changes {
  readonly died: readonly Spread[];
  readonly joined: readonly Spread[];
  readonly left: readonly Spread[];
}

/** A change is waited for at most so long. */
const WAIT_MS = 120_000;

/** Members of a cluster of `count` die, come back and leave, `rounds` times. */
export function changes(count: number, rounds: number, seed: number, settings: Partial<SwimSettings> = {}): Changes {
  const world = World.settled(count, { seed, settings });
  const random = new Prng(seed);
  const others = Array.from({ length: count }, (_, i) => i + 1);
  const spread = (event: MemberEvent, about: number, change: () => void): Spread => {
    world.run(random.between(1_000, 2_000));
    world.notes.length = 0;
    const startMs = world.nowMs;
    change();
    const heard = (): number[] => world.notes.filter((note) => note.event === event && note.about === about && note.at !== about).map(({ ms }) => ms - startMs);
    if (!world.runUntil(() => heard().length >= count - 1, WAIT_MS)) throw new Error(`seed ${seed}: ${heard().length} of ${count - 1} heard '${event}'`);
    const times = heard().sort((a, b) => a - b);
    return { first: times[0]!, most: times[Math.ceil((count - 1) * 0.99) - 1]!, all: times.at(-1)! };
  };
  const died: Spread[] = [];
  const joined: Spread[] = [];
  const left: Spread[] = [];
  for (let round = 0; round < rounds; round++) {
    const n = random.pick(others);
    died.push(spread('fail', n, () => world.kill(n)));
    joined.push(spread('join', n, () => world.start(n, others)));
    left.push(spread('leave', n, () => world.leave(n)));
    spread('join', n, () => world.start(n, others));
  }
  return { died, joined, left };
}

export interface Trouble {
  /** Share of datagrams that are lost. */
  readonly loss: number;
  /** Members that stall for 0.5 to 3 s, each about every 20 s. */
  readonly slow: number;
}

/** Two stalls without this pause would be one longer stall, after which a member is rightly called dead. */
const RECOVERY_MS = 2_000;

export interface Calm {
  /** How often a living member was called dead. */
  readonly wronglyDead: number;
  /** Accusations that the accused heard, and answered. */
  readonly refuted: number;
  /** That each member sent in a second, with the heads of UDP, TCP and IP. */
  readonly bytesPerSecond: number;
}

/** `count` members live for `ms`, and none dies. */
export function calm(count: number, ms: number, { loss, slow }: Trouble, seed: number, settings: Partial<SwimSettings> = {}): Calm {
  const world = World.settled(count, { seed, loss, settings });
  const random = new Prng(seed);
  const endMs = world.nowMs + ms;
  const hasRecovered = (n: number): boolean => world.nowMs >= world.members.get(n)!.stalledUntilMs + RECOVERY_MS;
  while (world.nowMs < endMs) {
    world.run(1_000);
    for (let n = 1; n <= slow; n++) if (hasRecovered(n) && random.chance(1 / 20)) world.stall(n, random.between(500, 3_000));
  }
  const wronglyDead = new Set<string>();
  // Of one mistake many members hear: it counts once in 30 s.
  for (const { event, about, ms: atMs } of world.notes) if (event === 'fail') wronglyDead.add(`${about}@${Math.floor(atMs / 30_000)}`);
  const refuted = [...world.members.values()].reduce((sum, { swim }) => sum + swim.counters.refutations, 0);
  const sentBytes = [...world.members.values()].reduce((sum, member) => sum + member.sentBytes, 0);
  return { wronglyDead: wronglyDead.size, refuted, bytesPerSecond: Math.round(sentBytes / count / (ms / 1000)) };
}

export function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[Math.floor(values.length / 2)]!;
}

/** SWIM as in its paper: nobody doubts itself, and a suspicion lasts equally long whoever has it. */
export const WITHOUT_LIFEGUARD: SwimSettings = { ...SWIM_DEFAULTS, awarenessMax: 1, suspicionMax: 1 };

/** Those of memberlist for a local network, to compare. */
export const MEMBERLIST_LAN: SwimSettings = { ...SWIM_DEFAULTS, probeMs: 1_000, ackMs: 500, gossipMs: 200, suspicionMin: 4 };
