// What the apps of a world were told about each scheduled record, and what may therefore become of it.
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
}

export class Fates {
  readonly all = new Map<string, Fate>();
  /** The latest time that any node has taken for the present. */
  horizonMs = 0;

  add(value: string, due: number): Fate {
    const fate: Fate = {
      value,
      id: 0,
      due,
      stored: 'maybe',
      canceled: 'no',
      mayBeEarly: false,
      mayEnterTwice: false,
      entered: 0,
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

  entered(value: string): void {
    const fate = this.all.get(value);
    demand(fate !== undefined, 'content', () => `${value.slice(0, 30)} was never scheduled`);
    fate!.entered++;
    const early = fate!.due - this.horizonMs;
    demand(
      early <= 0 || fate!.mayBeEarly,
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

  /** Returns what has to be called when the schedule log is put back to this moment. */
  backUp(): () => void {
    const before = new Map([...this.all].map(([value, fate]) => [value, { ...fate }]));
    return () => {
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
