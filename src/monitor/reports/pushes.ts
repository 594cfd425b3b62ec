// The metrics of this node's pushes. A node without pushes has their names and no samples.
import { PUSH_RESULTS, PUSH_STATES, type PushStatus } from '../../features/push/status.ts';
import type { MetricsText } from '../metrics/text.ts';

export function addPushes(text: MetricsText, pushes: readonly PushStatus[]): void {
  const states = 'sidelog_push_state';
  text.metric(
    states,
    'gauge',
    '1 for the state of a push: starting, active, unreachable, blocked or backing-off.',
  );
  for (const { log, group, state: current } of pushes) {
    for (const state of PUSH_STATES) text.sample(states, state === current ? 1 : 0, { log, group, state });
  }
  const open = 'sidelog_push_open_requests';
  text.metric(open, 'gauge', 'Requests of a push that wait for a response.');
  for (const { log, group, openRequests } of pushes) text.sample(open, openRequests, { log, group });
  const limit = 'sidelog_push_concurrency';
  text.metric(limit, 'gauge', 'The current limit of concurrent requests of a push.');
  for (const { log, group, concurrency } of pushes) text.sample(limit, concurrency, { log, group });
  const jobs = 'sidelog_push_jobs_total';
  text.metric(
    jobs,
    'counter',
    'Jobs that a push has claimed, by result: done, failed, snoozed, dead or released.',
  );
  for (const push of pushes) {
    const { log, group } = push;
    for (const result of PUSH_RESULTS) text.sample(jobs, push[result], { log, group, result });
  }
}
