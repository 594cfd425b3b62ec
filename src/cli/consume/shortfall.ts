// Explains why `consume` printed fewer records than its options ask for.
import type { FetchResult } from '../../client/client.ts';
import { counted } from '../output/output.ts';
import type { ConsumePlan } from './consume.ts';

/** The note about a topic names at most this many partitions. */
const PARTITIONS_NAMED_MAX = 4;

/** The read of one log or partition. */
interface Read {
  readonly plan: ConsumePlan;
  /** The range of the log when the read began. */
  readonly log: Pick<FetchResult, 'logStart' | 'committedEnd'>;
  readonly start: number;
  readonly output: { readonly records: number };
}

export class Shortfall {
  readonly #topic: string | null;
  readonly #reads: Read[] = [];

  /** `topic` is null for a plain log. */
  constructor(topic: string | null) {
    this.#topic = topic;
  }

  add(read: Read): void {
    this.#reads.push(read);
  }

  /** Call this after all reads have ended. */
  notes(): string[] {
    const reads = this.#reads.filter(({ plan }) => plan.count > 0 && !isReversed(plan));
    if (reads.length === 0) return [];
    const notes = this.#topic === null ? logNotes(reads[0]!) : topicNotes(this.#topic, reads);
    return notes.filter((note) => note !== null);
  }
}

export function isReversed({ from, untilOffset, untilMs }: ConsumePlan): boolean {
  if (typeof from !== 'object') return false;
  return ('time' in from && from.time > untilMs) || ('offset' in from && from.offset > untilOffset);
}

/** Whether --since or --last may reach back to records that are deleted. */
function isCut({ plan, log: { logStart, committedEnd }, start }: Read): boolean {
  const reachesBack = typeof plan.from === 'object' && 'time' in plan.from;
  const wantsOlder = reachesBack || (plan.last ?? 0) > committedEnd - logStart;
  return wantsOlder && start === logStart && logStart > 0;
}

function logNotes(read: Read): (string | null)[] {
  const deletion = `the records before offset ${read.start} are deleted, so this began there`;
  return [endNote(read), isCut(read) ? deletion : null];
}

function endNote({ plan, log, start, output: { records: printed } }: Read): string | null {
  const { logStart, committedEnd } = log;
  const next = start + printed;
  const isAtEnd = !plan.follow && next >= committedEnd && next < plan.untilOffset;
  const wantsMore = printed < plan.count && Number.isFinite(Math.min(plan.count, plan.untilOffset));
  if (isAtEnd && (printed === 0 || wantsMore)) {
    const found = printed === 0 ? 'no records' : `only ${counted(printed, 'record')}`;
    const why = logStart === committedEnd ? 'is empty' : `ends at offset ${committedEnd - 1}`;
    return `${found}: log "${plan.log}" ${why}; --follow waits for more`;
  }
  return printed === 0 && plan.last !== 0
    ? 'no records: there are none between that start and --until'
    : null;
}

function topicNotes(topic: string, reads: readonly Read[]): (string | null)[] {
  const isEmpty = reads.every(({ plan, output }) => output.records === 0 && plan.last !== 0);
  const starts = reads
    .filter(isCut)
    .map(({ plan, start }) => `${plan.log} at offset ${start}`)
    .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  const unnamed = starts.length - PARTITIONS_NAMED_MAX;
  const named =
    starts.slice(0, PARTITIONS_NAMED_MAX).join(', ') + (unnamed > 0 ? ` and ${unnamed} more` : '');
  const deletion = `older records are deleted in ${counted(starts.length, 'partition')}, so this began in ${named}`;
  return [
    isEmpty ? `no records: no partition of topic "${topic}" has any in that range` : null,
    starts.length > 0 ? deletion : null,
  ];
}
