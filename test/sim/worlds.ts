// The world of a seed: one with faults and plain clients, or one of the kind that was asked for.
import { RolloutWorld } from './bucket/rollouts/world.ts';
import { BucketWorld } from './bucket/world.ts';
import { CompactionWorld, OrderedWorld } from './compaction/world.ts';
import { CronWorld } from './cron/world.ts';
import { DamageWorld } from './damage/world.ts';
import { ForwardWorld } from './delivery/forward-world.ts';
import { GroupWorld } from './delivery/group-world.ts';
import { KeyIndexWorld } from './delivery/key-index-world.ts';
import { KeyWorld } from './delivery/key-world.ts';
import { FairWorld } from './fair/world.ts';
import { type Focus, withFocus } from './focus.ts';
import { JournalUse, usesJournal } from './journal/use.ts';
import { JournalWorld } from './journal/world.ts';
import { KafkaWorld } from './kafka/world.ts';
import { KafkaForwardWorld } from './kafka-forward/world.ts';
import { KeyStreamWorld } from './key-streams/world.ts';
import { MirrorWorld } from './mirrors/world.ts';
import { MixWorld } from './mix/world.ts';
import { DiskStalls } from './node/disk-stalls.ts';
import { countGatherings } from './node/gathering.ts';
import { OperatorWorld } from './operator/world.ts';
import { drawOptions, type OptionWishes, type SimOptions } from './options.ts';
import { PartialWorld } from './partial/world.ts';
import { QueueWorld } from './queues/world.ts';
import { ReaderWorld } from './readers/world.ts';
import { RemedyWorld } from './remedies/world.ts';
import { SaturationWorld } from './saturation/world.ts';
import { ScheduleWorld } from './schedules/world.ts';
import { TakeoverWorld } from './takeover/world.ts';
import { World, type WorldResult } from './world.ts';

const KINDS = {
  operator: OperatorWorld,
  groups: GroupWorld,
  fair: FairWorld,
  queues: QueueWorld,
  schedules: ScheduleWorld,
  cron: CronWorld,
  forwards: ForwardWorld,
  'kafka-forward': KafkaForwardWorld,
  mirrors: MirrorWorld,
  takeover: TakeoverWorld,
  readers: ReaderWorld,
  keys: KeyWorld,
  'key-index': KeyIndexWorld,
  'key-streams': KeyStreamWorld,
  compaction: CompactionWorld,
  ordered: OrderedWorld,
  kafka: KafkaWorld,
  bucket: BucketWorld,
  rollouts: RolloutWorld,
  mix: MixWorld,
  partial: PartialWorld,
  saturation: SaturationWorld,
  journal: JournalWorld,
  damage: DamageWorld,
  remedies: RemedyWorld,
};

export interface WorldWishes extends OptionWishes {
  readonly focus: Focus | undefined;
  /** Single disk operations take seconds. */
  readonly stalls?: boolean;
}

export function optionsOf(seed: number, wishes: WorldWishes): SimOptions {
  const { focus } = wishes;
  if (focus === undefined) return drawOptions(seed, wishes);
  return withFocus(drawOptions(seed, { ...wishes, nodeCount: focus.nodeCount }), focus);
}

export function worldOf(seed: number, wishes: WorldWishes, lines: ((line: string) => void) | null) {
  const world = wishes.kind ? new KINDS[wishes.kind](seed, lines) : new World(optionsOf(seed, wishes), lines);
  if (wishes.stalls || wishes.focus?.stalls) new DiskStalls(world.scheduler, seed, wishes.focus?.stalls);
  if (wishes.kind === 'damage' || wishes.kind === 'remedies') return world;
  const journal = usesJournal(seed) ? new JournalUse(world.scheduler, seed) : null;
  const run = async (): Promise<WorldResult> => {
    const result = await world.run();
    result.counters.gatherings += countGatherings(world.scheduler);
    result.counters.journalFrames += journal?.frames ?? 0;
    return { ...result, violation: result.violation ?? journal?.violation ?? null };
  };
  return { scheduler: world.scheduler, run };
}

/** The arguments that ask for this sort of world. */
export function sortFlags({ kind, focus, nodeCount }: WorldWishes): string {
  if (kind) return `--${kind}`;
  return focus === undefined ? `--nodes ${nodeCount}` : `--focus ${focus.name}`;
}
