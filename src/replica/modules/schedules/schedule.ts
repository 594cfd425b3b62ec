// The state module of scheduled records. A target keeps the series that ties it to its schedule log, and the
// cursor that counts the records which have entered. A schedule log keeps what a trim must not take with it.
// A change is the whole new state, and so is the section of a snapshot:
//
//   str series  u64 next  u64 check  u64 next_id
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { str, struct, u64 } from '../../../wire/layout.ts';
import type { ModuleState, StateModule } from '../module.ts';

/** A position in the sequence of released records, which are numbered from 0. */
export interface ScheduleCursor {
  readonly next: number;
  /** The running hash of the ids of the records numbered below `next`. */
  readonly check: number;
}

export function isSameCursor(a: ScheduleCursor, b: ScheduleCursor): boolean {
  return a.next === b.next && a.check === b.check;
}

export interface Checkpoint {
  /** The next id to assign. Always 0 in a target. */
  readonly nextId: number;
  readonly entered: ScheduleCursor;
}

interface ScheduleChange extends Checkpoint {
  readonly series: string;
}

const scheduleChange = struct({ series: str, entered: struct({ next: u64, check: u64 }), nextId: u64 });

export class ScheduleState implements ModuleState<ScheduleChange>, ScheduleChange {
  /** '' if nothing was ever scheduled. */
  series = '';
  entered: ScheduleCursor = { next: 0, check: 0 };
  nextId = 0;

  get isEmpty(): boolean {
    return this.series === '';
  }

  apply({ series, entered, nextId }: ScheduleChange): void {
    this.series = series;
    this.entered = entered;
    this.nextId = nextId;
  }

  write(w: Writer): void {
    scheduleChange.write(w, this);
  }

  read(r: Reader): void {
    this.apply(scheduleChange.read(r));
  }
}

export const SCHEDULE: StateModule<ScheduleState, ScheduleChange> = {
  id: 5,
  activeVersion: 3,
  codec: scheduleChange,
  create: (): ScheduleState => new ScheduleState(),
};
