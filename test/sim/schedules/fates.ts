// What the apps of a world were told about each scheduled record, and what may therefore become of it.
import { type DescribeScheduledResponse, ScheduledState } from '../../../src/wire/schedules/schedules.ts';
import { demand } from '../core/failure.ts';

export interface Fate {
  readonly value: string;
  /** Of an acked request; 0 until then. */
  id: number;
  /** No later than the due time; that itself once it is acked. */
  due: number;
  /** Whether it was stored: 'maybe' after an answer was lost. */
  stored: 'yes' | 'no' | 'maybe';
  canceled: 'yes' | 'no' | 'maybe';
  /** RUN_SCHEDULED has named it. */
  mayBeEarly: boolean;
  /** It was pending in a backup that was restored. */
  mayEnterTwice: boolean;
  entered: number;
  /** The offset at which it was last read. */
  offset: number;
  /** The simulated time at which its delay ends at the earliest. */
  delayEndsMs: number;
  /** True if it was scheduled during a clock jump, so that its delay also ends by the monotonic clock. */
  endsByLength: boolean;
}

export class Fates {
  readonly all = new Map<string, Fate>();
  /** The latest time that any node has taken for the present. */
  horizonMs = 0;
  /** The times from which nodes have counted a delay during a clock jump. */
  readonly delayStarts = new Set<number>();
  /** A record and the one that was meant to replace it. */
  readonly replacements: [old: Fate, next: Fate][] = [];
  isRestored = false;
  /** True if a node has trusted a time that was wrong by many hours, so that its history may have expired. */
  hasTrustedWrongTime = false;

  add(value: string, delayEndsMs: number): Fate {
    const fate: Fate = {
      value,
      id: 0,
      due: 0,
      stored: 'maybe',
      canceled: 'no',
      mayBeEarly: false,
      mayEnterTwice: false,
      entered: 0,
      offset: -1,
      delayEndsMs,
      endsByLength: false,
    };
    this.all.set(value, fate);
    return fate;
  }

  /** Those that must still enter, or are still pending. */
  get owed(): Fate[] {
    return [...this.all.values()].filter(
      (fate) => fate.stored === 'yes' && fate.canceled === 'no' && fate.entered === 0,
    );
  }

  entered(value: string, offset: number, simulatedMs: number): void {
    const fate = this.all.get(value);
    demand(fate !== undefined, 'content', () => `${value.slice(0, 30)} was never scheduled`);
    fate!.entered++;
    fate!.offset = offset;
    const early = fate!.due - this.horizonMs;
    demand(
      early <= 0 || fate!.mayBeEarly || (fate!.endsByLength && simulatedMs >= fate!.delayEndsMs),
      'never early',
      () => `${nameOf(fate!)} has entered ${early} ms early`,
    );
    this.judge(fate!);
  }

  judge(fate: Fate): void {
    const { entered, stored, canceled, mayEnterTwice } = fate;
    demand(entered <= (mayEnterTwice ? 2 : 1), 'once', () => `${nameOf(fate)} has entered ${entered} times`);
    demand(
      entered === 0 || canceled !== 'yes',
      'cancel',
      () => `${nameOf(fate)} was canceled, and has entered`,
    );
    demand(entered === 0 || stored !== 'no', 'I12', () => `${nameOf(fate)} was refused, and has entered`);
  }

  /** Checks the status of an acked record. Every record must have been appended and read, or canceled. */
  resolved(fate: Fate, { state, offset }: DescribeScheduledResponse): void {
    if (state === ScheduledState.UNKNOWN && this.hasTrustedWrongTime) return;
    const mayBeUnknown = fate.canceled === 'maybe' || this.isRestored;
    const isRight =
      fate.entered > 0
        ? state === ScheduledState.APPENDED && offset === fate.offset
        : state === ScheduledState.CANCELED || (state === ScheduledState.UNKNOWN && mayBeUnknown);
    demand(
      isRight,
      'status',
      () => `${nameOf(fate)}, read at ${fate.offset}, has state ${state} and offset ${offset}`,
    );
  }

  checkReplacements(): void {
    for (const [old, next] of this.isRestored ? [] : this.replacements) {
      const count = old.entered + next.entered;
      demand(count === 1, 'replace', () => `${count} of ${nameOf(old)} and its replacement were appended`);
    }
  }

  /** Returns what has to be called when the schedule log is put back to this moment. */
  backUp(): () => void {
    const before = new Map([...this.all].map(([value, fate]) => [value, { ...fate }]));
    return () => {
      this.isRestored = true;
      for (const fate of this.all.values()) {
        const then = before.get(fate.value);
        if (then?.stored !== 'yes' && fate.stored === 'yes') fate.stored = 'maybe';
        if (then?.canceled !== 'yes' && fate.canceled === 'yes') fate.canceled = 'maybe';
        fate.mayEnterTwice = then !== undefined;
      }
    };
  }
}

export function nameOf({ value, id }: Fate): string {
  return `${value.split(' ', 1)[0]} (id ${id})`;
}
