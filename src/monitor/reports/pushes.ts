// The report of pushes. Each node reports the pushes in its own settings.
import { PUSH_RESULTS, PUSH_STATES, type PushState, type PushStatus } from '../../features/push/status.ts';
import { metricsOf } from '../metrics/table.ts';
import type { Report, Warning } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

export interface PushFields {
  readonly pushes: readonly PushStatus[];
}

const METRICS = metricsOf(({ pushes }: SidecarFacts) => pushes)
  .per(['log', 'group', 'state'], (pushes) =>
    pushes.flatMap(({ log, group, state: current }) =>
      PUSH_STATES.map((state) => ({ log, group, state, current })),
    ),
  )
  .gauge(
    'sidelog_push_state',
    '1 for the state of a push: starting, active, unreachable, blocked or backing-off.',
    ({ state, current }) => state === current,
  )
  .per(['log', 'group'], (pushes) => pushes)
  .gauge(
    'sidelog_push_open_requests',
    'Requests of a push that wait for a response.',
    ({ openRequests }) => openRequests,
  )
  .gauge(
    'sidelog_push_concurrency',
    'The current limit of concurrent requests of a push.',
    ({ concurrency }) => concurrency,
  )
  .per(['log', 'group', 'result'], (pushes) =>
    pushes.flatMap((push) => PUSH_RESULTS.map((result) => ({ ...push, result }))),
  )
  .counter(
    'sidelog_push_jobs_total',
    'Jobs that a push has claimed, by result: done, failed, snoozed, dead or released.',
    (push) => push[push.result],
  );

function linesFor(states: readonly PushState[], context: string): NonNullable<Warning['lines']> {
  return ({ pushes = [] }) =>
    pushes
      .filter(({ state, lastError }) => states.includes(state) && lastError !== '')
      .map(({ log, group, lastError }) => `push ${log}/${group}: ${context}: ${lastError}`);
}

function findingsFor(messages: Partial<Record<PushState, string>>): NonNullable<Warning['findings']> {
  return ({ status }) =>
    status.pushes
      .filter(({ state }) => state in messages)
      .map(({ log, group, state, lastError }) => ({
        subject: { log, group },
        message: `${messages[state]}${lastError && `: ${lastError}`}`,
      }));
}

const WARNINGS: readonly Warning[] = [
  {
    phrases: ['jobs wait and use no attempts'],
    explanation:
      'A push cannot reach its endpoint (`unreachable`) or cannot claim jobs (`blocked`). Check the URL and the group.',
    lines: linesFor(['starting', 'unreachable', 'blocked'], 'jobs wait and use no attempts'),
    findings: findingsFor({
      unreachable: 'the push cannot reach its endpoint, so jobs wait and use no attempts',
      blocked: 'the push cannot claim jobs, so jobs wait and use no attempts',
    }),
  },
  {
    phrases: ['the last request failed', 'the push is backing off'],
    explanation:
      "A push's endpoint is failing. While it is down or overloaded, the push sends single jobs with pauses.",
    lines: linesFor(['active', 'backing-off'], 'the last request failed'),
    findings: findingsFor({
      'backing-off': 'the push is backing off, because its endpoint is down or overloaded',
    }),
  },
];

export const PUSH_REPORT: Report<PushFields> = {
  metrics: METRICS,
  warnings: WARNINGS,
  // With --http-open anybody may read /status, so it has no address and no response of an endpoint.
  fields: ({ pushes, settings }) => ({
    pushes: pushes.map((push) => (settings.httpOpen ? { ...push, target: '', lastError: '' } : push)),
  }),
  table: ({ pushes = [] }, format) =>
    format.table(pushes, {
      PUSH: ({ log, group }) => `${log}/${group}`,
      TARGET: ({ target }) => target,
      STATE: ({ state }) => state,
      RUNNING: ({ openRequests }) => openRequests,
      DONE: ({ done }) => done,
      FAILED: ({ failed, dead }) => failed + dead,
    }),
};
