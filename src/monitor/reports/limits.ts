// The report of the limits that ordinary use fills slowly, and of lost audit lines.
import { PENDING_MAX } from '../../wire/schedules/schedules.ts';
import { metricsOf } from '../metrics/table.ts';
import type { Report, Warning } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

/** What each limit counts, and how to make room. */
const LIMITS = {
  budget: 'size (its budget): check its consumers, or raise the budget with "sidelog log buffer"',
  positions: 'positions: run "sidelog position put LOG NAME none", or shorten --kafka-offsets-retention',
  metadata: 'Kafka commit metadata: delete unused Kafka groups, or shorten --kafka-offsets-retention',
  groups: 'groups: delete unused ones with "sidelog group delete"',
  jobs: 'open jobs: fix or cancel the retrying jobs that "sidelog group show" reports',
  dead: 'dead letters that were handled out of order: retry or discard the oldest dead jobs',
  crons: 'crons: delete unused ones with "sidelog cron delete", or use another log',
  idempotency: 'idempotency keys: shorten its --idempotency-window, or raise --max-idempotency-keys',
  senders: 'active senders: spread them over more logs',
  scheduled: 'scheduled records: cancel some with "sidelog schedule cancel", or use another log',
  connections: 'connections: close unused clients, or raise --max-connections and ulimit -n',
  replicas: 'replicas: delete logs, or raise ulimit -n',
} as const;
/** The alerts SidelogLimitNear and SidelogLogLimit use the same threshold. */
const WARNING_SHARE = 0.8;
const NAMES_SHOWN = 10;

type Limit = keyof typeof LIMITS;
type Usage = Partial<Record<Limit, number>> & { readonly subject: string };

/** Returns, for each limit, the logs or the node that use it. The largest share comes first. */
function limitsOf({ node, work, listener }: SidecarFacts): { limit: Limit; users: Usage[] }[] {
  const usages: Usage[] = [
    { subject: 'this node', connections: listener.usedShare, replicas: node.cluster?.replicaShare ?? 0 },
    ...Array.from(node.replicas.slots(), ({ name, usage, replica }) => ({
      subject: `log ${name}`,
      ...usage?.shares,
      idempotency: replica?.idempotencyShare ?? 0,
    })),
    ...work.schedules
      .stats()
      .map((row) => ({ subject: `log ${row.log}`, scheduled: row.pending / PENDING_MAX })),
  ];
  return (Object.keys(LIMITS) as Limit[]).map((limit) => ({
    limit,
    users: usages.filter((usage) => usage[limit]).sort((a, b) => b[limit]! - a[limit]!),
  }));
}

function limitNotes(facts: SidecarFacts): string[] {
  return limitsOf(facts).flatMap(({ limit, users }) =>
    users
      .slice(0, NAMES_SHOWN)
      .filter((user) => user[limit]! >= WARNING_SHARE)
      .map(
        (user) => `${user.subject} is at ${Math.floor(100 * user[limit]!)}% of its limit on ${LIMITS[limit]}`,
      ),
  );
}

/** A log is not named if this node has no replica of one of its sources, because a group there may use it. */
function unusedLogNotes({ node: { directory, context, replicas }, work }: SidecarFacts): string[] {
  if (directory.size / context.logsMax < WARNING_SHARE) return [];
  const ofForwards = new Set(
    work.forwards.configured.flatMap(({ log, deadLetterLog }) => [log, deadLetterLog]),
  );
  const unused = [...replicas.slots()].flatMap(({ name, usage }) => {
    if (!usage?.sources.length || !/\.dead(-\d+)?$/.test(name) || ofForwards.has(name)) return [];
    const sources = usage.sources.flatMap((source) => directory.find(source) ?? []);
    const isUsed = sources.some(({ here }) => here?.usage?.deadLogs.includes(name) ?? true);
    return isUsed || usage.shares.groups > 0 ? [] : name;
  });
  if (unused.length === 0) return [];
  const names = unused.sort().slice(0, NAMES_SHOWN).join(', ');
  const more = unused.length > NAMES_SHOWN ? ` and ${unused.length - NAMES_SHOWN} more` : '';
  return [`empty dead-letter logs of deleted groups count toward --max-logs: delete ${names}${more}`];
}

const METRICS = metricsOf((facts: SidecarFacts) => facts)
  .counter('sidelog_audit_lost_lines_total', 'Lines that --audit-log lacks.', (facts) => facts.lostAuditLines)
  .per(['limit'], limitsOf)
  .gauge(
    'sidelog_limit_used_ratio',
    'Used share of a limit that fills slowly. For a limit per log, this is the share of the fullest log.',
    ({ limit, users }) => users[0]?.[limit] ?? 0,
  );

const WARNINGS: readonly Warning[] = [
  {
    phrases: ['of its limit on', 'empty dead-letter logs of deleted groups'],
    explanation: 'A log or the node has used at least 80% of a limit. The message says how to make room.',
    notes: (facts) => [...unusedLogNotes(facts), ...limitNotes(facts)],
  },
  {
    phrases: ['the audit log has lost'],
    explanation: 'The file was not writable, or its disk was too slow. The count resets at a restart.',
    notes: ({ lostAuditLines: lost, settings }) =>
      lost === 0
        ? []
        : [`the audit log has lost ${lost} of its lines: check ${settings.auditLog} and its disk`],
  },
];

export const LIMIT_REPORT: Report = { metrics: METRICS, warnings: WARNINGS };
