// The line that counts a filter's matches, with the buttons that act on all of them.
import { Failure } from '../../api.ts';
import { badge, type Child, element, small } from '../../dom.ts';
import { counted, number, visible } from '../../format.ts';
import { queueLabel, type Route } from '../../route.ts';
import { changeButton } from '../changes.ts';
import { DISCARD_EFFECT, pathOf, RETRY_ALL_EFFECT } from '../group-changes.ts';
import type { Group } from '../responses.ts';
import { describeFilter } from './filter.ts';
import type { SearchedState, Summary } from './plans.ts';
import type { Scanned } from './scan.ts';

const ACTIONS = {
  retry: { verb: 'Retry', past: 'retried', isFinal: false, effect: RETRY_ALL_EFFECT },
  discard: { verb: 'Discard', past: 'discarded', isFinal: true, effect: DISCARD_EFFECT },
  run: { verb: 'Run', past: 'ready to run', isFinal: false, effect: 'The jobs skip their backoff.' },
  cancel: {
    verb: 'Cancel',
    past: 'canceled',
    isFinal: true,
    effect: 'The jobs get no further attempts and no dead letters. You cannot undo this.',
  },
} as const;

const STATES: Readonly<Record<SearchedState, readonly [noun: string, ...actions: (keyof typeof ACTIONS)[]]>> =
  {
    all: ['job'],
    waiting: ['waiting job', 'cancel'],
    held: ['running job', 'cancel'],
    delayed: ['retrying job', 'run', 'cancel'],
    dead: ['dead job', 'retry', 'discard'],
  };

export function matchLine(
  route: Route,
  group: Group,
  state: SearchedState,
  summary: Scanned<Summary> | Failure,
): Child[] {
  if (summary instanceof Failure) return [badge('bad', visible(summary.message))];
  const { count, next } = summary.total;
  if (!summary.isComplete) return [small(`Counting… ${number(count)} found so far`)];
  if (count === 0) return [];
  const [noun, ...actions] = STATES[state];
  const jobs = counted(count, noun);
  const buttons = actions.map((action) => {
    const { verb, past, isFinal, effect } = ACTIONS[action];
    return changeButton(`${verb} ${counted(count, 'job')}`, {
      question: `${verb} ${jobs} in ${queueLabel(group)}?`,
      effect: `This applies only to the counted jobs with ${describeFilter(route)}. ${effect}`,
      verb: `${verb} ${jobs}`,
      isFinal,
      path: `${pathOf(group)}/${action}-jobs`,
      usesSelections: true,
      done: 'Done',
      counts: { changed: past, skipped: 'skipped' },
    });
  });
  const found = element('b', {}, `Found ${next === null ? '' : 'at least '}${jobs}`);
  const hint = state === 'all' && count > 1 ? [small('Choose a state to act on all of its matches.')] : [];
  return [found, ...buttons, ...hint];
}
