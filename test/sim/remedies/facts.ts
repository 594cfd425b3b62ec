// What a workload observes at one site, and the comparison with the observations at the twin.
import { Violation } from '../core/failure.ts';

const LABELS = [
  'records',
  'producers',
  'positions',
  'fence',
  'trims',
  'stream',
  'definitions',
  'groups',
  'forwards',
  'origin cursors',
  'idempotency keys',
  'scheduled records',
  'crons',
  'compaction',
  'keys',
  'key streams',
  'Kafka',
  'Kafka order',
  'mirror',
] as const;

/** The start of a line in which a command announces an effect of a loss. */
export type Label = (typeof LABELS)[number];

/** A label is true if the destroyed bytes explain the observed value, and a line with that label would announce it. */
export type Causes = Partial<Record<Label, boolean>>;

/** Kafka has two effects under one heading, and the line for one must not count for the other. */
const STARTS: Partial<Record<Label, string>> = {
  Kafka: 'Kafka: if the log has an idempotent producer',
  'Kafka order': 'Kafka: consumers',
};

export function labelsIn(lines: readonly string[]): Label[] {
  return LABELS.filter((label) => lines.some((line) => line.startsWith(STARTS[label] ?? `${label}:`)));
}

export class Facts {
  readonly #facts = new Map<string, { readonly value: string; readonly causes: readonly Label[] }>();

  /** Records an observation, which must equal the twin's unless it has a cause. */
  add(name: string, value: unknown, causes: Causes = {}): void {
    if (this.#facts.has(name)) throw new Error(`the fact "${name}" must be added only once`);
    this.#facts.set(name, { value: JSON.stringify(value), causes: LABELS.filter((label) => causes[label]) });
  }

  /** Returns the differences that have no cause, or no announced one. */
  compare(twin: Facts, announced: readonly Label[]): Violation[] {
    return [...this.#facts].flatMap(([name, { value, causes }]) => {
      const expected = twin.#facts.get(name)?.value;
      if (value === expected || causes.some((label) => announced.includes(label))) return [];
      const difference = `${name} is ${value}, but the twin has ${expected}`.replaceAll(/\.{4,}/g, '');
      if (causes.length === 0) return new Violation('needless loss', difference);
      return new Violation('unannounced', `${difference}, and no line begins with ${causes.join(' or ')}`);
    });
  }
}
