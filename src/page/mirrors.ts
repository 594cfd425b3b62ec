// The table of mirrors. Only a log's leader knows its lag.
import type { MirrorStatus } from '../wire/statistics.ts';
import { badge, type Mood, numberColumn, textColumn } from './dom.ts';
import { duration, number, UNKNOWN } from './format.ts';
import { showSection } from './readers.ts';

const MOODS: Partial<Record<MirrorStatus['state'], Mood>> = {
  starting: 'warn',
  retrying: 'bad',
  held: 'bad',
};
const COLUMNS = [
  ...['Log', 'Source', 'State'].map(textColumn),
  ...['Behind', 'Last current', 'Lost'].map(numberColumn),
];

export function showMirrors(mirrors: readonly MirrorStatus[]): void {
  const rows = mirrors.map(({ log, source, state, behind, staleMs, lost }) => [
    log,
    source || UNKNOWN,
    badge(MOODS[state] ?? 'good', state),
    behind === null ? UNKNOWN : number(behind),
    staleMs === null ? UNKNOWN : `${duration(staleMs)} ago`,
    number(lost),
  ]);
  showSection('mirrors', 'Mirrors on this node', COLUMNS, rows);
}
