// The actions that a viewer can take on a group and its jobs, and the text of their confirmation dialogs.
import { counted, number } from '../format.ts';
import { queueLabel } from '../route.ts';
import type { Encoded } from '../value.ts';
import { shortText } from './previews.ts';
import type { Group, Job } from './responses.ts';
import { type Change, changeButton } from './changes.ts';

type JobChange = Pick<Change, 'verb' | 'effect' | 'isFinal'> & {
  readonly text: string;
  readonly states: readonly Job['state'][];
  readonly done: string;
};

export const RETRY_ALL_EFFECT = 'The jobs return to the queue, and their attempt counts are reset.';
export const DISCARD_EFFECT = 'A discarded job stays in the dead-letter log, but cannot be retried.';

/** The actions on a job, keyed by the last segment of the request path. */
const JOB_CHANGES: Readonly<Record<string, JobChange>> = {
  run: {
    text: 'Run now',
    verb: 'Run job',
    states: ['delayed'],
    effect: 'The job skips its backoff, and goes to the next free worker.',
    done: 'is ready to run',
  },
  cancel: {
    text: 'Cancel',
    verb: 'Cancel job',
    states: ['not-reached', 'waiting', 'held', 'delayed'],
    effect: 'The job gets no further attempts and no dead letter. You cannot undo this.',
    isFinal: true,
    done: 'was canceled',
  },
  retry: {
    text: 'Retry',
    verb: 'Retry job',
    states: ['dead'],
    effect: 'The job returns to the queue, and its attempt count is reset.',
    done: 'is back in the queue',
  },
  discard: {
    text: 'Discard',
    verb: 'Discard job',
    states: ['dead'],
    effect: DISCARD_EFFECT,
    isFinal: true,
    done: 'was discarded',
  },
};

export function pathOf({ log, group }: Pick<Group, 'log' | 'group'>): string {
  return `logs/${encodeURIComponent(log)}/groups/${encodeURIComponent(group)}`;
}

export function jobButtons(group: Group, { offset, state, letterOffset }: Job, key?: Encoded): Element[] {
  const owner = typeof key === 'string' ? ` with key "${shortText(key)}"` : '';
  const hint = state === 'dead' && letterOffset !== null ? `?letterOffset=${letterOffset}` : '';
  const allowed = Object.entries(JOB_CHANGES).filter(([, { states }]) => states.includes(state));
  return allowed.map(([action, { text, states: _, done, ...words }]) => {
    return changeButton(text, {
      ...words,
      question: `${words.verb} ${number(offset)}${owner} in ${queueLabel(group)}?`,
      path: `${pathOf(group)}/jobs/${offset}/${action}${hint}`,
      done: `Job ${number(offset)} ${done}`,
    });
  });
}

/**
 * The buttons for all dead jobs. Each request says how many jobs had died, so that it does not affect a job
 * that dies while the dialog is open. `missing` of the jobs have no dead letter, and can only be discarded.
 */
export function allDeadButtons(group: Group, missing: number): Element[] {
  if (group.deadWaiting === 0) return [];
  const jobs = counted(group.deadWaiting, 'dead job');
  const query = `limit=${group.deadWaiting}&deathsSeen=${group.dead + group.lost}`;
  const pathFor = (action: string): string => `${pathOf(group)}/${action}-dead?${query}`;
  const retriable = counted(group.deadWaiting - missing, 'dead job');
  const buttons = [
    changeButton('Retry all', {
      question: `Retry ${retriable} in ${queueLabel(group)}?`,
      effect: RETRY_ALL_EFFECT,
      verb: `Retry ${retriable}`,
      path: pathFor('retry'),
      done: 'Done',
      counts: { retried: 'retried', skipped: 'skipped because the record is missing', left: 'remaining' },
    }),
    changeButton('Discard all', {
      question: `Discard ${jobs} in ${queueLabel(group)}?`,
      effect: DISCARD_EFFECT,
      verb: `Discard ${jobs}`,
      isFinal: true,
      path: pathFor('discard'),
      ...(missing < group.deadWaiting
        ? { done: 'Done', counts: { discarded: 'discarded', left: 'remaining' } }
        : { done: 'The deleted jobs are no longer counted' }),
    }),
  ];
  return missing < group.deadWaiting ? buttons : buttons.slice(1);
}

export function groupButtons(group: Group): Element[] {
  const alter = { path: pathOf(group), method: 'PATCH' } as const;
  const verb = group.paused ? 'Resume' : 'Pause';
  return [
    changeButton('Change attempts', {
      ...alter,
      question: `Change the attempt limit of ${queueLabel(group)}?`,
      effect: 'Unfinished jobs keep their attempt counts. Finished and dead jobs do not run again.',
      verb: 'Save',
      field: { name: 'maxAttempts', label: 'Attempts before a job is dead', value: group.maxAttempts },
      done: 'The attempt limit was changed',
    }),
    changeButton(verb, {
      ...alter,
      question: `${verb} ${queueLabel(group)}?`,
      effect: group.paused
        ? 'Workers receive jobs again.'
        : 'Running jobs finish, and no new ones start. You can still enqueue jobs.',
      verb: `${verb} queue`,
      body: { paused: !group.paused },
      done: group.paused ? 'The queue was resumed' : 'The queue is paused',
    }),
  ];
}
