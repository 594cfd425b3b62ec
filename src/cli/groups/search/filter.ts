// The options with which `sidelog job` commands select jobs.
import type { JobFilter, SearchedState } from '../../../client/client.ts';
import { SEARCHED_STATE_NAMES } from '../../../wire/groups/job-search/described.ts';
import { FILTER_TEXT_SIZE_MAX } from '../../../wire/groups/job-search/messages.ts';
import { RECORD_KEY_SIZE_MAX } from '../../../wire/limits.ts';
import { CliError, Exit, type OptionSpecs, type OptionValues } from '../../command.ts';
import { choiceOption } from '../../connection.ts';

const FINISHED_WORDS: readonly string[] = ['finished', 'done', 'canceled', 'discarded', 'lost'];

export const FILTER_OPTIONS: OptionSpecs = {
  state: {
    type: 'string',
    hint: 'STATE',
    choices: SEARCHED_STATE_NAMES,
    help: 'only jobs in this state: waiting, running, retrying, dying or dead',
  },
  key: { type: 'string', hint: 'KEY', once: true, help: 'only jobs with this key' },
  task: { type: 'string', hint: 'NAME', once: true, help: 'only jobs with this task header' },
  error: {
    type: 'string',
    hint: 'TEXT',
    once: true,
    help: 'only jobs whose last error contains this text, ignoring case',
  },
  cause: {
    type: 'string',
    hint: 'TEXT',
    once: true,
    help: 'only jobs with this cause, as job errors prints it',
  },
};

/** Throws CliError (usage). */
export function stateOption(
  values: OptionValues,
  choices: readonly SearchedState[] = SEARCHED_STATE_NAMES,
): SearchedState | null {
  const word = String(values['state']).toLowerCase();
  if (word === 'scheduled') {
    throw new CliError('a scheduled job is not in a group yet; use: sidelog schedule list LOG', Exit.usage);
  }
  if (FINISHED_WORDS.includes(word)) {
    throw new CliError(`a group does not list ${word} jobs; look one up with: sidelog job show`, Exit.usage);
  }
  return values['state'] === undefined ? null : choiceOption(values, 'state', choices, 'dead');
}

/** Returns the conditions other than the state, or null if there are none. Throws CliError (usage). */
export function conditionsOf(values: OptionValues): JobFilter | null {
  const filter: JobFilter = {};
  for (const name of ['key', 'task', 'error', 'cause'] as const) {
    const value = values[name];
    if (typeof value !== 'string') continue;
    const size = Buffer.byteLength(value);
    const sizeMax = name === 'key' ? RECORD_KEY_SIZE_MAX : FILTER_TEXT_SIZE_MAX;
    if (size === 0) throw new CliError(`--${name} must not be empty`, Exit.usage);
    if (size > sizeMax)
      throw new CliError(`--${name} must have at most ${sizeMax} bytes, not ${size}`, Exit.usage);
    filter[name] = value;
  }
  return Object.keys(filter).length === 0 ? null : filter;
}
