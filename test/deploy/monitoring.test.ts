// Dashboard and alerts of deploy/monitoring, evaluated by promtool on the series that a real node of a cluster has.
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { ErrorCode } from '../../src/wire/errors.ts';
import { KafkaClient } from '../kafka/support/client.ts';
import { commit, joinGroup, nonMember } from '../kafka/support/groups.ts';
import { TestCluster } from '../support/cluster.ts';
import { S3Mock } from '../support/s3-mock.ts';
import {
  endAll, freePort, hasProgram, run, serve, skipUnless, temporaryFolder, until,
} from '../support/sidecar.ts';

const test = suite('deploy/monitoring');
test.after(endAll);
const judged = skipUnless(hasProgram('promtool'), 'alerts and dashboard: there is no promtool') ? test : test.skip;

const ALERTS = resolve('deploy/monitoring/alerts.yaml');
const rules = readFileSync(ALERTS, 'utf8');
const dashboard = readFileSync('deploy/monitoring/dashboard.json', 'utf8');
const queries = (JSON.parse(dashboard) as { panels: { targets?: { expr: string; legendFormat?: string }[] }[] }).panels.flatMap(({ targets = [] }) => targets);

/** By the beginning of a series its values, one a minute, as promtool takes them: `5+2x60` begins at 5 and rises by 2. */
type Course = Record<string, string>;

/** What must not depend on the machine of the test. All else stays as it was scraped. */
const WELL: Course = {
  sidelog_peer_alive: '1x60', sidelog_disk_free_bytes: '1e12x60', sidelog_fsync: '0+9x60',
  sidelog_event_loop: '0+9x60', sidelog_ready: '1x60', sidelog_cluster_well: '1x60',
  sidelog_cluster_logs: '0x60', sidelog_disk_oldest: '0x60', sidelog_position_lost: '0x60',
  sidelog_kafka_unread: '0x60', sidelog_position_oldest: '0x60', sidelog_position_offset: '0+1x60',
  sidelog_forward_compacted: '_x60', sidelog_uptime: '86400+60x60',
  sidelog_forward_last_loss: '86400+60x60', sidelog_group_last_loss: '86400+60x60', sidelog_mirror_last_loss: '86400+60x60',
};
const slow = (histogram: string): Course => ({ [histogram]: '0x60', [`${histogram}_seconds_bucket{le="+Inf"`]: '0+9x60' });
const forwardIn = (state: string): string => `sidelog_forward_state{log="out",forward="out",state="${state}"`;
const unreadOf = (group: string): string => `sidelog_kafka_unread_records{log="topic.p${group === 'stopped' ? 1 : 0}",position="${group}"`;
const STOPPED_READER: Course = { sidelog_position_offset: '7x60', sidelog_position_oldest: '0+60x60' };
const pushIn = (state: string): string => `sidelog_push_state{log="out",group="mail",state="${state}"`;

/** An hour, and the alerts that fire at its end. */
const HOURS: [Course, ...string[]][] = [
  [{}],
  // A restart, an election, an error long ago, and a reader that keeps its distance.
  [{ up: '1x58 0 0', sidelog_uptime: '0+60x58 0 60', 'sidelog_errors_total{code="NO_LEADER"}': '1x58 9 9', 'sidelog_errors_total{code="INTERNAL"}': '1x60', sidelog_position_lag: '5000x60' }],
  [{ up: '1x30 0x30', sidelog_info: '1x30 stale' }, 'Down'],
  [{ 'sidelog_peer_alive{peer="n2"}': '0x60' }, 'NodeUnheard'],
  [{ sidelog_peer_alive: '0x60' }, 'NodeUnheard', 'NoMajority'],
  // A node without replicas disappears, or reaches only one of two servers.
  [{ up: '1x30 0x30', sidelog_info: '1x30 stale', sidelog_node_holds: '0x30 stale' }],
  [{ sidelog_node_holds: '0x60', 'sidelog_peer_alive{peer="n2"}': '0x60' }, 'NodeUnheard', 'NoMajority'],
  [{ sidelog_node_holds: '_x60', sidelog_peer_alive: '0x60' }, 'NodeUnheard', 'NoMajority'],
  [{ 'sidelog_errors_total{code="NO_LEADER"}': '1+1x60' }, 'NoLeader'],
  [{ 'sidelog_errors_total{code="DATA_LOSS"}': '_x55 1x5' }, 'Errors'],
  [{ 'sidelog_errors_total{code="INTERNAL"}': '1x55 2x5' }, 'Errors'],
  [{ sidelog_logs_stopped: '1x60' }, 'LogStopped'],
  // A rolling restart.
  [{ sidelog_cluster_well: '1x50 0x10', sidelog_ready: '1x58 0 0' }],
  [{ sidelog_cluster_well: '0x60' }, 'ClusterUnwell'],
  [{ sidelog_cluster_logs_unwritable: '0x55 1x5' }, 'LogUnwritable'],
  [{ sidelog_ready: '0x60' }, 'NotReady'],
  [{ sidelog_storage_full: '1x60' }, 'StorageFull'],
  [{ sidelog_disk_oldest: '4x60' }],
  [{ sidelog_disk_oldest: '0x59 6' }, 'DiskStalled'],
  [{ sidelog_disk_failed: '0x59 1' }, 'DiskFailed'],
  [{ 'sidelog_peer_path_broken{peer="n2"}': '0x55 1x5' }, 'PathBroken'],
  [{ sidelog_disk_free_bytes: '1e11-1e9x60' }, 'DiskFillsUp'],
  [{ sidelog_damage_found: '1x60' }, 'Damage'],
  [{ sidelog_scrub_age: '604800+60x60' }],
  [{ sidelog_scrub_age: '691200+60x60' }, 'ScrubOverdue'],
  [{ sidelog_position_lag: '0+100x60' }, 'ReaderFallsBehind'],
  // A consumer that is stuck in a quiet log or in a busy one, one that reads old records, and one that was restarted.
  [{ ...STOPPED_READER, sidelog_position_lag: '2x60' }, 'ReaderStopped'],
  [{ ...STOPPED_READER, sidelog_position_lag: '0+100x60' }, 'ReaderStopped'],
  [{ sidelog_position_oldest: '86400+60x60' }],
  [{ sidelog_position_offset: '7x60', sidelog_position_oldest: '0x50 0+60x10' }],
  [{ ...STOPPED_READER, 'sidelog_position_lost_records{log="default",position="reader"}': '3x60' }, 'ReaderLostRecords'],
  [{ [unreadOf('fetched')]: '500x60' }, 'KafkaGroupNotCommitting'],
  // A member that keeps crashing, and one that commits its first record.
  [{ [unreadOf('fetched')]: '500 500 stale '.repeat(20) + '500' }, 'KafkaGroupNotCommitting'],
  [{ [unreadOf('fetched')]: '0x30 7 stale' }],
  // An election loses the start of a member that began at the end.
  [{ [unreadOf('fetched')]: '0x20 stale', [unreadOf('joined')]: '_x21 500x39' }],
  [{ [unreadOf('joined')]: '500x30 501x29' }, 'KafkaGroupNotCommitting'],
  [{ [unreadOf('stopped')]: '500+100x60' }],
  [{ sidelog_position_lost: '3x60' }, 'ReaderLostRecords'],
  [slow('sidelog_fsync'), 'SlowDisk'],
  [slow('sidelog_event_loop_delay'), 'Stalls'],
  [{ sidelog_uptime: '0+60x55 0 60 0 60 0' }, 'Restarts'],
  [{ sidelog_connections_refused: '0+1x60' }, 'ConnectionsRefused'],
  [{ sidelog_certificate: '86400x60' }, 'CertificateEnds'],
  [{ sidelog_logs_limit_used: '0.79x60' }],
  [{ sidelog_logs_limit_used: '0.8x60' }, 'LogLimit'],
  [{ sidelog_limit_used: '0.79x60' }],
  [{ 'sidelog_limit_used_ratio{limit="positions"': '0.8x60' }, 'LimitNear'],
  [{ sidelog_audit_lost: '3x60' }],
  [{ sidelog_audit_lost: '3x55 4x5' }, 'AuditLinesLost'],
  [{ sidelog_clock_suspect: '1x60' }, 'ClockSuspect'],
  [{ sidelog_log_bytes: '95x60', sidelog_log_budget: '100x60' }, 'BudgetFillsUp'],
  // A short outage of the upstream, a burst of jobs, and dead letters of long ago.
  [{ sidelog_forward_oldest: '0x50 0+60x10', sidelog_group_oldest: '0x50 0+60x10' }],
  [{ sidelog_forward_dead: '7x60', sidelog_group_dead: '7x60' }],
  [{ sidelog_forward_oldest: '0+60x60' }, 'ForwardBehind'],
  [{ [forwardIn('held')]: '1x60' }, 'ForwardStopped'],
  [{ [forwardIn('unconfigured')]: '1x60' }, 'ForwardStopped'],
  [{ sidelog_forward_dead: '0x55 1x5' }, 'ForwardDeadLetters'],
  [{ sidelog_forward_possibly: '0x55 1x5' }, 'ForwardRepeats'],
  [{ sidelog_forward_refusals: '9x60' }],
  [{ sidelog_forward_refusals: '0x55 10x5' }, 'ForwardRefused'],
  [{ sidelog_spool_refused: '_x55 1x5' }, 'SpoolRefuses'],
  [{ sidelog_spool_refused: '7x55 8x5' }, 'SpoolRefuses'],
  // It was lost while the node was down.
  [{ sidelog_forward_lost: '0x50 stale _x4 9x5' }, 'ForwardLostRecords'],
  // A loss before the first scrape, and one before a gap in the scrapes of a single node or of a cluster's node.
  ...(['Forward', 'Group', 'Mirror'].flatMap((kind) => {
    const prefix = `sidelog_${kind.toLowerCase()}`;
    const beforeGap = { [`${prefix}_lost`]: '0x10 stale _x44 9x5', [`${prefix}_last_loss`]: '_x60' };
    return [
      [{ [`${prefix}_lost`]: '_x55 9x5', [`${prefix}_last_loss`]: '_x55 1+60x5' }, `${kind}LostRecords`],
      [{ ...beforeGap, sidelog_peer_alive: '_x60' }, `${kind}LostRecords`],
      [beforeGap],
    ];
  }) as [Course, ...string[]][]),
  [{ sidelog_forward_dead: '0x10 stale _x44 9x5', sidelog_peer_alive: '_x60' }, 'ForwardDeadLetters'],
  [{ sidelog_group_dead: '0x10 stale _x44 9x5', sidelog_peer_alive: '_x60' }, 'GroupDeadLetters'],
  [{ sidelog_connections_refused: '_x58 3 3 3', sidelog_uptime: '_x58 5+60x2' }, 'ConnectionsRefused'],
  [{ sidelog_mirror_stale: '0+60x60' }, 'MirrorStale'],
  [{ sidelog_mirror_certificate: '86400x60' }, 'MirrorCertificateEnds'],
  [{ sidelog_mirror_lost: '0x55 9x5' }, 'MirrorLostRecords'],
  [{ sidelog_forward_certificate: '86400x60' }, 'ForwardCertificateEnds'],
  [{ sidelog_forward_compacted: '1x60' }],
  [{ sidelog_forward_compacted: '1x60', 'sidelog_forward_waiting_dead_letters{log="out"': '1x60' }],
  [{ sidelog_forward_compacted: '1x60', sidelog_forward_waiting: '1x60' }, 'CompactedLogLacksRecords'],
  [{ sidelog_forward_compacted: '1x60', sidelog_forward_lost: '0x30 9x30' }, 'CompactedLogLacksRecords'],
  [{ sidelog_compaction_erasure: '0x55 1x5' }, 'ErasureOverdue'],
  [{ sidelog_compaction_stopped: '0x58 1 1' }],
  [{ sidelog_compaction_stopped: '1x60' }, 'CompactionStopped'],
  [{ sidelog_compaction_retention: '1x60' }, 'CompactionWithoutRetention'],
  [{ sidelog_compaction_size: '1x60' }, 'CompactionIgnoresSizeLimit'],
  [{ sidelog_compaction_keyless: '7x60' }],
  [{ sidelog_compaction_keyless_records: '0x55 1x5' }, 'CompactionKeylessRecords'],
  [{ sidelog_compaction_keyless_records: '7x55 0x5' }],
  [{ sidelog_compaction_keyless_expired: '0x55 1x5' }, 'CompactionDeletedKeylessRecords'],
  [{ sidelog_sender_silent: '0+60x60' }],
  [{ sidelog_sender_silent: '3000+60x60' }, 'SenderSilent'],
  [{ sidelog_scheduled_late: '0x57 0+60x3' }],
  [{ sidelog_scheduled_late: '0+60x60' }, 'ScheduledLate'],
  [{ sidelog_cron_late: '0x57 0+60x3' }],
  [{ sidelog_cron_late: '0+60x60' }, 'CronLate'],
  [{ sidelog_idempotency_keys_refused: '0x55 1x5' }, 'IdempotencyKeysRefused'],
  [{ sidelog_group_oldest: '0+60x60' }, 'GroupBehind'],
  // A deploy of the workers, and then their end.
  [{ sidelog_group_unattended: '0x57 0+60x3' }],
  [{ sidelog_group_unattended: '0x50 0+60x10' }, 'GroupNoWorker'],
  [{ sidelog_group_blocked: '1x60' }, 'GroupBlocked'],
  [{ sidelog_group_dead: '0x55 1x5' }, 'GroupDeadLetters'],
  [{ sidelog_group_lost: '0x55 1x5' }, 'GroupLostRecords'],
  // A restart of the application, and then an outage.
  [{ [pushIn('unreachable')]: '0x57 1x3' }],
  [{ [pushIn('unreachable')]: '0x50 1x10' }, 'PushStopped'],
  [{ [pushIn('blocked')]: '1x60' }, 'PushStopped'],
  // A short outage of the store, and a rollout.
  [{ sidelog_bucket_lag: '0x59 30', sidelog_bucket_fenced: '0x50 1x5 0x4' }],
  [{ sidelog_bucket_lag: '0x55 0+60x5' }, 'BucketBehind'],
  [{ sidelog_bucket_fenced: '0x45 1x15' }, 'BucketFenced'],
  [{ sidelog_bucket_standby_blocked: '0x55 1x5' }, 'BucketStandbyBlocked'],
  [{ sidelog_bucket_undeleted: '0x20 3x40' }, 'BucketDeletionFailing'],
  [{ sidelog_bucket_undeleted: '0x50 3x10' }],
  [{ sidelog_bucket_missing: '0x59 3' }, 'BucketObjectsMissing'],
  [{ sidelog_bucket_repairs: '0x50 1x10' }, 'BucketObjectsMissing'],
  [{ sidelog_bucket_repairs: '0x10 1x50' }],
  [{ sidelog_bucket_packs: '0+600x60' }, 'BucketUntidy'],
  [{ 'sidelog_pool_instances{state="parked"': '0x59 1' }, 'PoolParked'],
  // A rollout, and then an adopted backlog that stays.
  [{ 'sidelog_pool_instances{state="waiting"': '0x55 2x5' }],
  [{ sidelog_pool_adopted: '0x20 7x40' }, 'PoolBehind'],
];

let scrape = '';

// Not a hook: uvu would not say why it failed.
test('a node of a cluster with TLS, a reader and an error can be scraped', async () => {
  const certs = join(temporaryFolder(), 'certs');
  await run(['certs', 'init', '--dir', certs]);
  const cluster = await TestCluster.start(3, { args: () => ['--tls-cert', `${certs}/server.pem`, '--tls-key', `${certs}/server-key.pem`] });
  const { address } = cluster.nodes[0]!;
  await run(['consume', 'nowhere', '--to', address]);
  await until(async () => {
    await run(['produce', 'default', '--to', address], { input: 'a' });
    await run(['consume', 'default', '--position', 'reader', '--to', address]);
    scrape = await (await fetch(`http://${address}/metrics`, { headers: { connection: 'close' } })).text();
    const wanted = ['position="reader"', 'peer="n2"', 'peer="n3"', '\nsidelog_cluster_well 1\n'];
    return wanted.every((text) => scrape.includes(text));
  }, 60_000);
  scrape += (await samplesOfWork(certs)) + (await samplesOfPool()) + (await samplesOfKafka());
  await endAll();
  // Which errors a start meets is chance.
  scrape = scrape.replace(/^sidelog_errors_total\{code="(?!LOG_NOT_FOUND).*\n/gm, '');
});

/** Of a node with a bucket, an idle forward and push, a group and a sender. Only a log's leader has them. */
async function samplesOfWork(certs: string): Promise<string> {
  const args = ['--forward', `out=https://127.0.0.1:${await freePort()}`, '--forward-option', `out.tlsDir=${certs}`];
  const store = await S3Mock.start();
  args.push('--mirror', `copy=sidelog://127.0.0.1:${await freePort()}/default`, `--mirror-option=copy.tlsDir=${certs}`);
  args.push('--forward', 'events=local://table', '--push', `out/mail=${store.env['AWS_ENDPOINT_URL']}`);
  const { address } = await serve({ args: [...args, '--bucket', store.url('shop')], env: store.env });
  const client = await connect(address);
  await client.origins.append('default', [], { origin: 'box', expected: null, next: 1 });
  await client.produce('default', { value: 'a' }, { idempotencyKey: 'k' });
  await client.schedule('default', { value: 'a' }, { afterMs: 3_600_000 });
  await client.cron.set('default', 'report', { value: 'a' }, { expression: '@yearly' });
  await client.logs.create('table', { compact: true, retainMs: 3_600_000 });
  await client.logs.create('events');
  await client.positions.put('default', 'overtaken', 0);
  await client.logs.trim('default', 1);
  await client.close();
  const create = ['group', 'create', 'out', 'mail', '--to', address];
  await until(async () => (await run(create)).code === 0, 60_000);
  await fetch(`http://${address}/v1/spool/out`, { method: 'PUT' });
  const text = await until(async () => {
    const found = await (await fetch(`http://${address}/metrics`)).text();
    const wanted = ['"out",state="idle"} 1', '"events",state="idle"} 1', 'state="active"} 1', 'target="table"', 'retention_missing{log="table"} 0'];
    return wanted.every((text) => found.includes(text)) && found;
  }, 60_000);
  // These have a sample only after a loss.
  const ages = [...text.matchAll(/^# TYPE (\w+_last_loss_age_seconds) /gm)].map(([, name]) => `${name}{log="lossy"} 0\n`);
  return `${ages.join('')}${text.match(/^sidelog_(bucket_|compaction_|forward_|mirror_|push_|spool_|sender|scheduled_|cron|position_lost|idempotency_window|group_|log_\w+\{log="out"}).*/gm)!.join('\n')}\n`;
}

/** Of a group whose first fetch is known, one whose first fetch is not, and one without members. */
async function samplesOfKafka(): Promise<string> {
  const { address } = await serve({ args: ['--kafka'] });
  await run(['log', 'create', 'topic', '--partitions', '2', '--to', address]);
  const kafka = await KafkaClient.connect(address);
  await joinGroup(kafka, 'fetched', ['topic']);
  await kafka.fetch('topic', 0);
  await joinGroup(kafka, 'joined', ['topic']);
  await commit(kafka, nonMember('stopped'), 'topic', 0);
  kafka.close();
  const text = await (await fetch(`http://${address}/metrics`)).text();
  return `${text.match(/^sidelog_kafka_unread.*/gm)!.join('\n')}\n`;
}

async function samplesOfPool(): Promise<string> {
  const store = await S3Mock.start();
  const args = ['--bucket-pool', store.url('spools'), '--forward', `out=http://127.0.0.1:${await freePort()}`];
  const { address } = await serve({ args, env: store.env });
  return `${(await (await fetch(`http://${address}/metrics`)).text()).match(/^sidelog_pool_.*/gm)!.join('\n')}\n`;
}

/** The scraped series with this course. An error or a loss that it names is added, as the server does at the first one. */
function seriesOf(course: Course): object[] {
  const errors = Object.keys(course).filter((name) => /^sidelog_(errors_total|position_lost_records)\{/.test(name));
  return [...scrape.match(/^\w.*$/gm)!, 'up 1', ...errors].map((line) => {
    const [, name, labels = '', value] = /^(\w+)(?:\{(.*)\})? ?(.*)$/.exec(line)!;
    const given = [...Object.entries(WELL), ...Object.entries(course)].findLast(([start]) => line.startsWith(start));
    return { series: `${name}{job="j",instance="i",${labels}}`, values: given?.[1] ?? `${value}x60` };
  });
}

function promtool(...args: string[]): void {
  const { status, stdout, stderr } = spawnSync('promtool', args, { encoding: 'utf8' });
  assert.is(status, 0, stdout + stderr);
}

/** After each course, each query must give the value 1 for exactly these sets of labels. */
function evaluate(cases: { course: Course; expected: [expr: string, labels: string[]][] }[]): void {
  const file = join(temporaryFolder(), 'test.json');
  const tests = cases.map(({ course, expected }) => ({
    interval: '1m',
    input_series: seriesOf(course),
    promql_expr_test: expected.map(([expr, all]) => ({ expr, eval_time: '60m', exp_samples: all.map((labels) => ({ labels, value: 1 })) })),
  }));
  writeFileSync(file, JSON.stringify({ rule_files: [ALERTS], tests }));
  promtool('test', 'rules', file);
}

test('every metric and code that they name is one of the server', () => {
  for (const name of (rules + dashboard).match(/\bsidelog_\w+/g)!) assert.match(scrape, new RegExp(`^${name}[{ ]`, 'm'));
  for (const code of rules.match(/(?<=code=~?")[^"]+/g)!.flatMap((codes) => codes.split('|'))) assert.ok(code in ErrorCode, code);
});

judged('each alert fires for its trouble and no other, and none for a node that is well', () => {
  promtool('check', 'rules', ALERTS);
  assert.equal([...new Set(HOURS.flatMap(([, ...alerts]) => alerts)), 'NoPod'].sort(), rules.match(/(?<=alert: Sidelog)\w+/g)!.sort());
  const firing = 'group by (alertname) (ALERTS{alertstate="firing"})';
  evaluate(HOURS.map(([course, ...alerts]) => ({ course, expected: [[firing, alerts.map((alert) => `{alertname="Sidelog${alert}"}`)]] })));
});

/** Checks the labels of all alerts that fire after an hour of these series. */
function expectAlerts(hours: [series: Course, ...alerts: string[]][]): void {
  const file = join(temporaryFolder(), 'test.json');
  const expr = 'group without (__name__, alertstate, severity, job) (ALERTS{alertstate="firing"})';
  const tests = hours.map(([course, ...alerts]) => ({
    interval: '1m',
    input_series: Object.entries(course).map(([series, values]) => ({ series, values })),
    promql_expr_test: [{ expr, eval_time: '60m', exp_samples: alerts.map((labels) => ({ labels, value: 1 })) }],
  }));
  writeFileSync(file, JSON.stringify({ rule_files: [ALERTS], tests }));
  promtool('test', 'rules', file);
}

judged('a stopped consumer raises one alert for all replicas and partitions', () => {
  const course = ['n1', 'n2', 'n3'].flatMap((node) => ['orders.p0', 'orders.p11'].flatMap((log) => {
    const labels = `{job="j",instance="${node}",log="${log}",position="billing"}`;
    return [[`sidelog_position_offset${labels}`, '7x60'], [`sidelog_position_oldest_age_seconds${labels}`, '0+60x60']];
  }));
  expectAlerts([[Object.fromEntries(course), '{alertname="SidelogReaderStopped",log="orders",position="billing"}']]);
});

judged('one alert fires when no pod of a StatefulSet or a Deployment is left', () => {
  const labelsOf = (pod: string, address: number): string => `{job="j",namespace="shop",pod="${pod}",instance="${address}"}`;
  const target = (pod: string, address: number, up: string, info = up): Course =>
    ({ [`up${labelsOf(pod, address)}`]: up, [`sidelog_info${labelsOf(pod, address)}`]: info });
  const [DELETED, STARTED] = ['1x20 stale', '_x25 1x35'];
  const noPod = (workload: string): string => `{alertname="SidelogNoPod",namespace="shop",workload="${workload}"}`;
  expectAlerts([
    // The successor is never scheduled, never starts, or starts.
    [target('queue-0', 1, DELETED), noPod('queue')],
    [{ ...target('queue-0', 1, DELETED), ...target('queue-0', 2, '_x25 0x35', '_x60') }, noPod('queue')],
    [{ ...target('queue-0', 1, DELETED), ...target('queue-0', 2, STARTED) }],
    [{ ...target('queue-0', 1, DELETED), ...target('other-0', 2, '1x60') }, noPod('queue')],
    [target('web-app-7d9f8b6c5d-x2k4q', 1, DELETED), noPod('web-app')],
    [{ ...target('web-app-7d9f8b6c5d-x2k4q', 1, DELETED), ...target('web-app-5c6b7f9d84-24567', 2, STARTED) }],
    // A cluster shrinks, a CronJob ends, and a node without replicas goes with its app.
    [{ ...target('queue-3', 1, DELETED), ...target('queue-0', 2, '1x60') }],
    [target('report-29971440-x2k4q', 1, DELETED)],
    [{ ...target('web-0', 1, DELETED), [`sidelog_node_holds_replicas${labelsOf('web-0', 1)}`]: '0x20 stale' }],
    // The pod keeps its address.
    [target('queue-0', 1, '1x20 0x40', DELETED), '{alertname="SidelogDown",namespace="shop",pod="queue-0",instance="1"}'],
  ]);
});

judged('each query of the dashboard finds series, with the labels of its legend', () => {
  const expected = queries.map(({ expr, legendFormat = '' }): [string, string[]] => {
    const query = expr.replaceAll('$job', 'j').replaceAll('$instance', 'i').replaceAll('$__rate_interval', '5m');
    // vector(1) has no labels, so it takes away the series that lack one.
    const labeled = [...legendFormat.matchAll(/\{\{(\w+)\}\}/g)].map(([, label]) => ` unless on (${label}) vector(1)`).join('');
    return [`group((${query})${labeled})`, ['{}']];
  });
  evaluate([{ course: {}, expected }]);
});

test.run();
