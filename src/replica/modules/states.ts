// The states of all modules of one log: how entries change them, and their part of a snapshot.
//
//   u8 n  n × { u8 module id  bytes state }   by id, without the empty ones
//   u16 n  n × { u8 module id  bytes change } announced changes that wait for their batch
//
// Changes can take effect together with records: an entry announces them, and the batch after it, which is
// marked as linked, applies them. A crash between the two leaves an announcement that nothing will apply,
// because a linked batch always directly follows its own.
import { Reader, Writer } from '../../wire/bytes.ts';
import { FieldError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { moduleChanges, StateError } from '../control.ts';
import type { ModuleChange, PositionUpdate } from '../control.ts';
import { ACCEPTED_LOSS } from './accepted-loss.ts';
import { COMPACTION } from './compaction/compaction.ts';
import { COMPACTION_TAIL } from './compaction/compaction-tail.ts';
import { COMPACTION_LAG } from './kafka/compaction-lag.ts';
import { GROWTH_LOCK } from './kafka/growth.ts';
import { CRONS } from './schedules/crons.ts';
import { FORWARDS } from './forwards/forwards.ts';
import { GROUPS } from './groups/groups.ts';
import { HANDOFFS } from './handoffs.ts';
import { KAFKA_PRODUCERS } from './kafka/kafka-producers.ts';
import { KAFKA_TOPIC_MARK } from './kafka/kafka-topic.ts';
import { RECORD_ORDER } from './kafka/record-order.ts';
import { KEY_INDEX } from './key-index.ts';
import { KEYS } from './idempotency/keys.ts';
import { COPIED_POSITIONS, MIRROR, MIRROR_ID } from './mirror.ts';
import { MIRROR_HISTORY } from './mirror-history.ts';
import { MIRROR_POSITIONS } from './mirror-positions.ts';
import { DESCRIBED_READERS } from './described-readers.ts';
import { LIFTED_FENCE } from './lifted-fence.ts';
import type { AnyModule, ModuleState, StateModule } from './module.ts';
import { FORWARD_GAPS } from './forwards/gaps.ts';
import { KAFKA_ROUNDS } from './forwards/kafka-rounds.ts';
import { ORIGINS } from './forwards/origins.ts';
import { RECORD_AGES } from './record-ages.ts';
import { SCHEDULE } from './schedules/schedule.ts';
import { CANCELED_KEYS, SCHEDULE_HISTORY } from './schedules/schedule-history.ts';
import { SENDERS } from './forwards/senders.ts';
import { SKIPPED_RANGES } from './skipped-ranges.ts';
import { SOFT_POSITIONS } from './soft-positions.ts';
import { STREAM_CUTOFFS } from './stream-cutoffs.ts';

/** In the order of their ids. */
export const MODULES: readonly AnyModule[] = [
  ORIGINS,
  GROUPS,
  FORWARDS,
  KEYS,
  SCHEDULE,
  SENDERS,
  KEY_INDEX,
  CRONS,
  SCHEDULE_HISTORY,
  CANCELED_KEYS,
  HANDOFFS,
  COMPACTION,
  STREAM_CUTOFFS,
  KAFKA_PRODUCERS,
  COMPACTION_TAIL,
  RECORD_AGES,
  KAFKA_TOPIC_MARK,
  RECORD_ORDER,
  GROWTH_LOCK,
  MIRROR,
  COPIED_POSITIONS,
  LIFTED_FENCE,
  FORWARD_GAPS,
  ACCEPTED_LOSS,
  SKIPPED_RANGES,
  COMPACTION_LAG,
  MIRROR_HISTORY,
  SOFT_POSITIONS,
  MIRROR_ID,
  DESCRIBED_READERS,
  MIRROR_POSITIONS,
  KAFKA_ROUNDS,
];

const SECTION_HEAD_SIZE = 5;

export class ModuleStates {
  /** Each module's state is created on first use. */
  readonly #states = new Map<AnyModule, ModuleState<unknown>>();
  #announced: readonly ModuleChange[] = [];

  of<State extends ModuleState<Change>, Change>(module: StateModule<State, Change>): State {
    let state = this.#states.get(module);
    if (state === undefined) {
      state = module.create();
      this.#states.set(module, state);
    }
    return state as State;
  }

  /** Whether this module has any state. */
  has(module: AnyModule): boolean {
    return this.#states.get(module)?.isEmpty === false;
  }

  /** Replaces a module's state, which only a remedy may do. */
  replace<State extends ModuleState<Change>, Change>(module: StateModule<State, Change>, state: State): void {
    this.#states.set(module, state);
  }

  /** Removes the changes that wait for their linked batch, and returns them. */
  takeAnnounced(): readonly ModuleChange[] {
    const announced = this.#announced;
    this.#announced = [];
    return announced;
  }

  get isEmpty(): boolean {
    return this.#announced.length === 0 && !MODULES.some((module) => this.has(module));
  }

  /** The lowest offset that any module still needs; Infinity = none. */
  get lowestOffset(): number {
    return this.lowestOffsetWithout(null);
  }

  lowestOffsetWithout(ignored: AnyModule | null): number {
    let lowest = Infinity;
    for (const [module, { lowestOffset = NONE }] of this.#states) {
      if (module !== ignored && lowestOffset !== NONE) lowest = Math.min(lowest, lowestOffset);
    }
    return lowest;
  }

  /** Applies the changes of an entry, or keeps them for the linked batch. @throws StateError */
  apply(changes: readonly ModuleChange[], isAnnouncement: boolean): void {
    const decoded = changes.map(decodeChange);
    this.#announced = isAnnouncement ? changes : [];
    if (isAnnouncement) return;
    for (const { module, change } of decoded) this.of(module).apply(change);
  }

  /** Applies the announced changes when their linked batch is applied. @throws StateError */
  applyLinked(): void {
    if (this.#announced.length === 0) {
      throw new StateError('BAD_ENTRY', 'a linked batch does not follow an entry that announces it');
    }
    this.apply(this.#announced, false);
  }

  trimmed(logStart: number): void {
    for (const state of this.#states.values()) state.trimmed?.(logStart);
  }

  positionsUpdated(updates: readonly PositionUpdate[]): void {
    for (const state of this.#states.values()) state.positionsUpdated?.(updates);
  }

  /** Returns the states for a leader's view. An earlier result becomes invalid. */
  fork(): ModuleStates {
    const view = new ModuleStates();
    view.#announced = this.#announced;
    for (const module of MODULES) {
      if (module.fork !== undefined) view.#states.set(module, module.fork(this.of(module)));
      else if (this.has(module)) view.of(module).read(new Reader(Buffer.concat(sectionOf(this.of(module)))));
    }
    return view;
  }

  /** Encodes the modules' part of a snapshot. Returns no bytes if all states are empty. */
  encode(): Buffer {
    return Buffer.concat(this.encodeParts());
  }

  /** Returns the bytes of `encode` in parts, without a copy of large states. Later changes do not affect them. */
  encodeParts(): Buffer[] {
    if (this.isEmpty) return [];
    const used = MODULES.filter((module) => this.has(module));
    const sections = used.flatMap((module) => {
      const parts = sectionOf(this.of(module));
      const head = new Writer(SECTION_HEAD_SIZE);
      head.u8(module.id);
      head.u32(sizeOfParts(parts));
      return [head.view(), ...parts];
    });
    const announced = new Writer();
    moduleChanges.write(announced, this.#announced);
    return [Buffer.of(used.length), ...sections, announced.view()];
  }

  read(r: Reader): void {
    for (let left = r.u8('modules'); left > 0; left--) {
      const id = r.u8('module');
      const module = MODULES.find((known) => known.id === id);
      if (module === undefined) throw new StateError('BAD_SNAPSHOT', `snapshot: ${unknownModule(id)}`);
      const section = new Reader(r.bytes('state'));
      this.of(module).read(section);
      section.expectEnd();
    }
    this.#announced = moduleChanges.read(r);
  }
}

export function sizeOfParts(parts: readonly Buffer[]): number {
  return parts.reduce((size, part) => size + part.length, 0);
}

function sectionOf(state: ModuleState<unknown>): Buffer[] {
  const w = new Writer();
  state.write(w);
  return [w.view(), ...(state.sharedBytes?.() ?? [])];
}

/** @throws StateError */
export function decodeChange({ moduleId, data }: ModuleChange): { module: AnyModule; change: unknown } {
  const module = MODULES.find(({ id }) => id === moduleId);
  if (module === undefined) throw new StateError('UNKNOWN_CONTROL', unknownModule(moduleId));
  try {
    const r = new Reader(data);
    const change = module.codec.read(r);
    r.expectEnd();
    return { module, change };
  } catch (error) {
    if (!(error instanceof FieldError)) throw error;
    throw new StateError('BAD_CONTROL', `a change of module ${moduleId} is broken`, { cause: error });
  }
}

function unknownModule(id: number): string {
  return `state of module ${id}: a newer version wrote it`;
}
