// What a shop must have after a takeover and the way back: each record arrives once, or its status counts it.
import type { ForwardStatus } from '../../../src/wire/forwards/described-forwards.ts';
import type { MirrorStatus } from '../../../src/wire/statistics.ts';
import { demand } from '../core/failure.ts';
import { offsetOf } from './records.ts';

export interface Commands {
  /** The commands of the first hub that the second site took over, and all later ones, in order. */
  readonly continued: readonly string[];
  /** The first hub's commands after those. */
  readonly abandoned: readonly string[];
  readonly wereTrimmed: boolean;
  /** The commands that a standby has counted as lost. A shop that reads across its gap does not count them again. */
  readonly lostByStandbys: number;
}

/** `mayGuess` says that no log remains through which the shop's place could be translated. */
export function checkCommands(
  shop: string,
  got: readonly string[],
  status: MirrorStatus,
  { continued, abandoned, wereTrimmed, lostByStandbys }: Commands,
  mayGuess: boolean,
): void {
  const told = (): string => `${shop} has ${got}, and reports ${JSON.stringify(status)}`;
  demand(status.passedOver === null || mayGuess, 'commands', () => `no translation: ${told()}`);
  if (status.passedOver !== null) return;
  const extra = got.filter((value) => abandoned.includes(value));
  const places = got.filter((value) => !extra.includes(value)).map((value) => continued.indexOf(value));
  const isInOrder = places.every((place, i) => place > (places[i - 1] ?? -1));
  demand(isInOrder && new Set(got).size === got.length, 'commands', () => `repeated or reordered: ${told()}`);
  const missing = continued.length - places.length;
  const lostMax = wereTrimmed ? missing + abandoned.length - extra.length : 0;
  demand(
    missing <= status.lost + lostByStandbys && status.lost <= lostMax,
    'commands',
    () => `${missing} missing: ${told()}`,
  );
  // A shop no longer knows the origin of its records before a gap.
  const isCounted = status.lost > 0 ? status.extra <= extra.length : status.extra === extra.length;
  demand(isCounted, 'commands', () => `${extra.length} extra: ${told()}`);
}

/** `atHub` is the final log, and `atFirstHub` the one that the operator has kept. */
export function checkSales(
  sold: readonly string[],
  { missingBefore = 0 }: ForwardStatus,
  atHub: readonly string[],
  atFirstHub: readonly string[],
): void {
  for (const sale of sold) {
    const copies = atHub.filter((value) => value === sale).length;
    const isNoted = offsetOf(sale) < missingBefore && atFirstHub.includes(sale);
    demand(copies > 0 || isNoted, 'sales', () => `${sale} is missing, and the note ends at ${missingBefore}`);
    demand(copies <= 1 || missingBefore > 0, 'sales', () => `${sale} has arrived twice without a note`);
  }
}
