// Runs, cancels, retries or discards the jobs that match a filter.
import { CliError, type CommandInput, Exit, type ExitCode, type OptionSpecs } from '../../command.ts';
import { confirm } from '../../log/log.ts';
import { counted, printResult } from '../../output/output.ts';
import { withGroup } from '../arguments.ts';
import { conditionsOf, FILTER_OPTIONS, stateOption } from './filter.ts';

const ACTIONS = {
  run: { states: ['retrying', 'delayed'], effect: 'will run now', done: 'Ended the delay of' },
  cancel: {
    states: ['waiting', 'running', 'retrying', 'held', 'delayed', 'not-reached'],
    effect: 'will be canceled',
    done: 'Canceled',
  },
  retry: { states: ['dead'], effect: 'will be retried', done: 'Retried' },
  discard: { states: ['dead'], effect: 'will be discarded permanently', done: 'Discarded' },
} as const;

export function filterOptionsOf(action: keyof typeof ACTIONS): OptionSpecs {
  const choices = ACTIONS[action].states;
  const help = `only jobs in this state: ${choices.join(', ')}`;
  return { ...FILTER_OPTIONS, state: { type: 'string', hint: 'STATE', once: true, choices, help } };
}

export function changeMatching(input: CommandInput, action: keyof typeof ACTIONS): Promise<ExitCode> {
  const { values } = input;
  const { states, effect, done } = ACTIONS[action];
  const state = stateOption(values, states);
  const conditions = conditionsOf(values);
  if (state === null && conditions === null) {
    const filters = '--key, --task, --error, --cause or --state';
    throw new CliError(`job ${action} needs an OFFSET, or a filter: ${filters}`, Exit.usage);
  }
  return withGroup(input, async ({ groups }, log, group) => {
    const found = await groups.summarizeJobs(log, group, { ...conditions, state: state ?? states });
    if (found.count > 0)
      await confirm(values, `${counted(found.count, 'job')} of group "${group}" ${effect}`);
    const { blocked, ...counts } = await groups[`${action}Jobs`](log, group, found);
    const { changed, skipped, left } = counts;
    const sentences = [
      found.count === 0 ? 'No job matches the filter.' : `${done} ${counted(changed, 'job')}.`,
    ];
    if (skipped > 0) sentences.push(`Skipped ${counted(skipped, 'job')} whose state does not allow it.`);
    printResult(values, { log, group, action, matched: found.count, ...counts }, ...sentences);
    if (blocked !== null)
      throw new CliError(`could not ${action} ${counted(left, 'job')}, because ${blocked}`);
  });
}
