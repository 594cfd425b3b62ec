// The report of forwards and the spool. Only the leader of a log reports its forwards.
import type { ForwardStatus } from '../../wire/forwards/described-forwards.ts';
import type { ForwardControl } from '../../features/forwards/control.ts';
import type { LossWatch } from '../../node/loss-watch.ts';
import { counted } from '../../page/format.ts';
import type { ForwardView } from '../../page/sight.ts';
import {
  compactedTargetAlert,
  FORWARD_STATES,
  REFUSALS_IN_A_ROW,
} from '../../wire/forwards/forward-states.ts';
import { FORWARD_STATISTICS, monitored } from '../../wire/statistics.ts';
import { metricsOf, secondsOf } from '../metrics/table.ts';
import { type ClusterView, emptyCache, isDue, isStale, runQuery } from '../remote.ts';
import type { Report, Warning } from '../report.ts';
import type { SidecarFacts } from '../status.ts';
import { ageOf, formatOldest, UNKNOWN } from './backlog.ts';

export interface ForwardWork {
  readonly forwards: Pick<ForwardControl, 'configured' | 'local' | 'list'>;
  readonly losses: Pick<LossWatch, 'ageMs'>;
}

export interface ForwardFields {
  /** The forwards of the logs that this node leads. */
  readonly forwards: readonly ForwardView[];
  /** The names of the other forwards in this node's settings. */
  readonly forwardsElsewhere: readonly string[];
}

/** The number of requests that the spool has refused with one HTTP status. */
export interface SpoolRefusals {
  readonly log: string;
  readonly status: number;
  readonly count: number;
}

/** These statistics do not depend on the stored totals of a forward. */
const WITHOUT_TOTALS: ReadonlySet<string> = new Set(['behind', 'oldestAgeMs', 'refusalsInARow']);

const METRICS = metricsOf((facts: SidecarFacts) => ({
  facts,
  forwards: localForwards(facts.work, true).map((view) => ({
    ...view,
    forward: view.name,
    lostAgoMs: facts.work.losses.ageMs(view.log, 'forward', view.name, view.lost),
  })),
}))
  .per(['log', 'forward', 'state'], ({ forwards }) =>
    forwards.flatMap(({ log, forward, state: current }) =>
      FORWARD_STATES.map((state) => ({ log, forward, state, current })),
    ),
  )
  .gauge(
    'sidelog_forward_state',
    `1 for the current state of a forward: ${FORWARD_STATES.join(', ')}.`,
    ({ state, current }) => state === current,
  )
  .per(['log', 'forward'], ({ forwards }) => forwards)
  .statistics('sidelog_forward_', FORWARD_STATISTICS, (forward, field) => {
    // Totals are known only while the forward runs. A sample of 0 would look like a counter reset.
    const hasTotals = forward.behind !== null && forward.state !== 'unconfigured';
    return hasTotals || WITHOUT_TOTALS.has(field) ? forward[field] : null;
  })
  .gauge(
    'sidelog_forward_last_loss_age_seconds',
    "Time since a forward last lost a record, if this process was its log's leader then.",
    ({ lostAgoMs }) => secondsOf(lostAgoMs),
  )
  .per(['log', 'forward', 'target'], ({ forwards }) =>
    forwards.flatMap(({ log, forward, compactedTarget: target }) =>
      target ? [{ log, forward, target }] : [],
    ),
  )
  .gauge('sidelog_forward_compacted_target', '1 for a forward whose target is a compacted log.', () => 1)
  .per(['forward'], ({ facts }) =>
    facts.forwardCertificates.flatMap((one) => (one.kind === 'forward' ? { ...one, forward: one.name } : [])),
  )
  .gauge(
    'sidelog_forward_certificate_expiry_timestamp_seconds',
    "When a forward's client certificate expires, in Unix time.",
    ({ expiresMs }) => expiresMs / 1000,
  )
  .per(['log', 'status'], ({ facts }) => facts.spool.refusals)
  .counter(
    'sidelog_spool_refused_requests_total',
    'Requests that the spool has refused. The label log is empty if the log has no forward.',
    ({ count }) => count,
  );

const reasonOf = ({ lastError }: ForwardView): string => lastError || 'see sidelog forward list';
const unsentOf = ({ behind }: ForwardView): string =>
  behind === null ? 'records unsent' : `${counted(behind, 'record')} unsent`;

type Trouble = 'retrying' | 'held' | 'refused' | 'unconfigured';

function troubleOf({ state, isRefused }: ForwardView): Trouble | null {
  if (state === 'retrying' || state === 'held') return state;
  if (isRefused) return 'refused';
  return state === 'unconfigured' ? state : null;
}

function findingsFor(
  trouble: Trouble,
  describe: (view: ForwardView) => string,
): NonNullable<Warning['findings']> {
  return ({ forwards }) =>
    forwards
      .filter((view) => troubleOf(view) === trouble)
      .map((view) => ({ subject: { log: view.log, forward: view.name }, message: describe(view) }));
}

function withMissingRecords(forwards: readonly ForwardView[]): ForwardView[] {
  return forwards.filter((view) => compactedTargetAlert(view) !== '');
}

const WARNINGS: readonly Warning[] = [
  {
    phrases: ['delivery failed and is being retried'],
    explanation: 'A forward is `retrying`. Its records wait in the log. Check the target.',
    findings: findingsFor(
      'retrying',
      (view) => `delivery failed and is being retried, with ${unsentOf(view)}: ${reasonOf(view)}`,
    ),
  },
  {
    phrases: ['delivery has stopped'],
    explanation: 'A forward is `held`. It sends nothing until you fix the cause that the message names.',
    findings: findingsFor(
      'held',
      (view) => `delivery has stopped, with ${unsentOf(view)}: ${reasonOf(view)}`,
    ),
  },
  {
    phrases: ['the upstream rejects the records'],
    explanation: `The target rejected ${REFUSALS_IN_A_ROW} consecutive records. Check the forward's settings.`,
    findings: findingsFor(
      'refused',
      (view) => `the upstream rejects the records, so they become dead letters: ${reasonOf(view)}`,
    ),
  },
  {
    phrases: ['the forward is not configured'],
    explanation: "A forward is missing from the leader's settings. Add it, or run `sidelog forward forget`.",
    findings: findingsFor('unconfigured', ({ name }) => {
      const remedy = `add it to the settings of the log's leader, or run sidelog forward forget ${name}`;
      return `the forward is not configured, so it sends nothing → ${remedy}`;
    }),
  },
  {
    phrases: ['its table may be wrong'],
    explanation:
      'A forward did not deliver records to a compacted log. Write the affected keys to the source again, ' +
      'and discard the dead letters. Lost records remain as a note.',
    lines: ({ forwards = [] }) =>
      withMissingRecords(forwards).map((view) => `forward ${view.name}: ${compactedTargetAlert(view)}`),
    findings: ({ forwards }) =>
      withMissingRecords(forwards).map((view) => ({
        subject: { log: view.log, forward: view.name },
        message: compactedTargetAlert(view),
        // The count of lost records never decreases, so it must not make the cluster unhealthy forever.
        isNote: view.deadWaiting === 0,
      })),
  },
  {
    phrases: ['may lack records that were sent before'],
    explanation:
      "A forward's target was recreated, restored or changed. `sidelog forward list` has the remedy.",
    notes: ({ work }) =>
      work.forwards.local().flatMap(({ name, missingBefore }) => {
        const problem = `the target of the forward ${name} may lack records that were sent before offset`;
        return missingBefore ? `${problem} ${missingBefore}: see sidelog forward list` : [];
      }),
  },
  {
    phrases: ['see sidelog forward list'],
    explanation: "Another node runs the forward, or `--http-open` hides the forward's last error.",
    lines: ({ forwards = [], forwardsElsewhere = [] }) => [
      ...forwards
        .filter((view) => view.lastError !== '' || troubleOf(view) !== null)
        .map((view) => `forward ${view.name}: ${reasonOf(view)}`),
      ...forwardsElsewhere.map(
        (name) => `forward ${name}: this node does not lead its log; see sidelog forward list`,
      ),
    ],
  },
];

export const FORWARD_REPORT: Report<ForwardFields> = {
  metrics: METRICS,
  warnings: WARNINGS,
  fields({ work, settings }) {
    const forwards = localForwards(work, settings.httpOpen);
    const configured = work.forwards.configured.map(({ name }) => name);
    const forwardsElsewhere = configured.filter((name) => !forwards.some((view) => view.name === name));
    return { forwards, forwardsElsewhere };
  },
  table: ({ forwards = [] }, format) =>
    format.table(forwards, {
      FORWARD: ({ name }) => name,
      LOG: ({ log }) => log,
      STATE: ({ state }) => state,
      BEHIND: ({ behind }) => behind ?? UNKNOWN,
      OLDEST: ({ behind, oldestAgeMs }) => formatOldest(behind, oldestAgeMs, format),
      SENT: ({ behind, sent }) => (behind === null ? UNKNOWN : sent),
      DEAD: (forward) => (forward.behind === null ? UNKNOWN : forward.deadWaiting),
      LOST: ({ behind, lost }) => (behind === null ? UNKNOWN : lost),
    }),
  clusterView,
};

function clusterView(): ClusterView {
  const cache = emptyCache<ForwardView>();
  return {
    refresh: ({ facts }) => (isDue(cache) ? [runQuery(cache, () => allForwards(facts))] : []),
    merge({ forwards: local }) {
      const unknown = isStale(cache) ? { state: 'unknown', behind: null, oldestAgeMs: null } : {};
      const others = cache.rows.filter(
        (one) => !local.some(({ name, log }) => name === one.name && log === one.log),
      );
      const all = [...local, ...others.map((one) => ({ ...one, ...unknown }))];
      return { forwards: all.sort((a, b) => a.name.localeCompare(b.name)) };
    },
  };
}

async function allForwards({ work, identity, settings }: SidecarFacts): Promise<ForwardView[]> {
  return (await work.forwards.list(identity)).map((status) => forwardViewOf(status, settings.httpOpen));
}

function localForwards(work: ForwardWork, isPublic: boolean): ForwardView[] {
  return work.forwards.local().map((status) => forwardViewOf(status, isPublic));
}

/**
 * If `isPublic`, anybody may see the result, so it omits the target and the upstream's response, which are
 * not statistics.
 */
export function forwardViewOf(status: ForwardStatus, isPublic: boolean): ForwardView {
  const { name, log, deadLetterLog, state, behind, oldestAgeMs } = status;
  // The state `held` with an end of 0 may mean that setup failed before the forward read its log, so the
  // backlog is unknown.
  const isKnown = state !== 'starting' && state !== 'unknown' && !(state === 'held' && status.end === 0);
  return {
    name,
    log,
    target: isPublic ? '' : status.target,
    compactedTarget: status.compactedTarget,
    deadLetterLog,
    state,
    end: status.end,
    ...monitored(FORWARD_STATISTICS, status),
    behind: isKnown ? behind : null,
    oldestAgeMs: isKnown ? ageOf(behind, oldestAgeMs) : null,
    isRefused: status.refusalsInARow >= REFUSALS_IN_A_ROW,
    lastError: isPublic ? '' : status.lastError,
  };
}
