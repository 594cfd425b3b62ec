// docs/limits.md says what the code does: each figure is compared with its constant or its setting.
import { readFileSync } from 'node:fs';
import { runInNewContext } from 'node:vm';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { flagName, loadSettings, SETTINGS } from '../../src/start/config.ts';
import { FILE_SIZE_MAX } from '../../src/files/input-file.ts';

const test = suite('docs/limits.md');

const UNITS = { KiB: 1024, MiB: 1024 ** 2, GiB: 1024 ** 3, s: 1000, min: 60_000 };

/** What is limited → the text of its limit. */
const ROWS = new Map(
  [...readFileSync('docs/limits.md', 'utf8').matchAll(/^\| (.+?) \| (.+?) \|/gm)].map((row) => row.slice(1)),
);

/** In bytes, milliseconds or pieces. */
function figuresIn(text) {
  return [...text.matchAll(/(\d+(?:,\d{3})*)(?: (KiB|MiB|GiB|s|min)\b)?/g)].map(
    ([, digits, unit]) => Number(digits.replaceAll(',', '')) * (UNITS[unit] ?? 1),
  );
}

/** Read from the source, so that a constant need not be exported for this test. */
function constant(file, name) {
  const source = readFileSync(`src/${file}`, 'utf8');
  const expression = new RegExp(`const ${name} = ([\\w *]+);`).exec(source)?.[1];
  assert.ok(expression, `src/${file} has no constant ${name}`);
  return runInNewContext(expression);
}

const WIRE = 'wire/limits.ts';
const CONSTANTS = [
  ['Records in a batch', WIRE, 'BATCH_RECORDS_MAX'],
  ['Key, header name, header value', WIRE, 'RECORD_KEY_SIZE_MAX'],
  ['Headers of a record', WIRE, 'U16_MAX'],
  ['Name of a log', WIRE, 'NAME_SIZE_MAX'],
  ['Positions of a log', WIRE, 'POSITIONS_MAX'],
  ['Producers of a log', WIRE, 'PRODUCERS_MAX'],
  ['Batches of a producer', WIRE, 'PRODUCER_WINDOW'],
  ['Segment size', 'wire/log-rules.ts', 'SEGMENT_BYTES_MAX'],
  ['Sync interval', 'wire/log-rules.ts', 'INTERVAL_MS_MAX'],
  ['Size of a log', 'wire/streams/stream.ts', 'BUDGET_BYTES_MIN'],
  ['Free disk space', 'node/disk/space.ts', 'RESERVE_BYTES_MAX'],
  ['Frame before the handshake', WIRE, 'FRAME_SIZE_BEFORE_READY_MAX'],
  ['Extension block', WIRE, 'EXT_SIZE_MAX'],
  ['Data of a PING', WIRE, 'PING_SIZE_MAX'],
  ['Time for the preface', 'wire/session/life.ts', 'PREFACE_DEADLINE_MS'],
  ['Time for the preface', 'wire/session/life.ts', 'HELLO_DEADLINE_MS'],
  ['Time for authentication', 'wire/session/life.ts', 'AUTH_DEADLINE_MS'],
  ['Failed authentications', 'wire/session/handshake.ts', 'AUTH_FAILURES_MAX'],
  ['Unsent output', 'wire/session/output.ts', 'OUTPUT_HIGH_SIZE'],
  ['Subscriptions of a connection', WIRE, 'SUBSCRIPTIONS_DEFAULT'],
  ['Waiting fetches of a connection', WIRE, 'WAITS_DEFAULT'],
  ['Frames without effect', 'wire/session/life.ts', 'NO_EFFECT_FRAMES_MAX'],
  ['Timeout or wait', WIRE, 'TIMEOUT_MS_MAX'],
  ['Response to a fetch', 'serve/reads/fetch.ts', 'FETCH_BYTES_MAX'],
  ['Credit of a subscription', WIRE, 'CREDIT_MAX'],
  ['Request line and headers', 'http/server.ts', 'HEADER_SIZE_MAX'],
  ['Body with settings', 'http/fields.ts', 'FIELDS_SIZE_MAX'],
  ['Headers of a posted record', 'http/logs/record-routes.ts', 'HEADERS_MAX'],
  ['Bodies being received', 'http/api.ts', 'INCOMING_SIZE_MAX'],
  ['Responses being sent', 'http/api.ts', 'OUTGOING_SIZE_MAX'],
  ['Requests in progress', 'http/api.ts', 'REQUEST_HEAP_SIZE'],
  ["Time for a request's headers", 'http/deadlines.ts', 'HTTP_STEP_MS'],
  ['Time for a whole body', 'http/deadlines.ts', 'BODY_MS_MAX'],
  ['Time to carry out', 'http/deadlines.ts', 'WORK_MS_MAX'],
  ['Records in one response', 'http/chunk.ts', 'CHUNK_SIZE'],
  ['Logs in a page', 'http/logs/log-routes.ts', 'PAGE_LENGTH'],
  ['Wait of a read of records', 'http/logs/record-routes.ts', 'WAIT_MS_MAX'],
  ['Wait of a long poll', 'http/streams/stream-routes.ts', 'LONG_POLL_MS'],
  ["Duration of a stream's server-sent events", 'http/streams/stream-events.ts', 'EVENTS_MS'],
  ['Content type', 'wire/streams/stream.ts', 'STREAM_TEXT_SIZE_MAX'],
  ['Key of a stream under a key', 'http/streams/keyed/request.ts', 'STREAM_KEY_SIZE_MAX'],
  ['Viewers of the dashboard', 'http/live.ts', 'VIEWERS_MAX'],
  ['Connections to `--metrics-listen`', 'http/probe-port.ts', 'CONNECTIONS_MAX'],
  ['Positions in', 'monitor/metrics/logs.ts', 'LAGS_MAX'],
  ['Groups in `/status`', 'monitor/reports/groups.ts', 'GROUPS_SHOWN'],
  ['Groups in the metrics', 'monitor/reports/groups.ts', 'GROUPS_MAX'],
  ['Groups of a log', 'wire/groups/groups.ts', 'GROUPS_MAX'],
  ['Open records of a group', 'wire/groups/groups.ts', 'IN_FLIGHT_PER_GROUP_MAX'],
  ['Open records of a log', 'wire/groups/groups.ts', 'IN_FLIGHT_PER_LOG_MAX'],
  ['Open records of a group', 'wire/groups/groups.ts', 'OPEN_PER_GROUP_MAX'],
  ['Open records of a log', 'wire/groups/groups.ts', 'OPEN_PER_LOG_MAX'],
  ['Open records of a log', 'wire/groups/groups.ts', 'OPEN_PER_GROUP_MIN'],
  ['Records in a claim', 'wire/groups/groups.ts', 'CLAIM_RECORDS_MAX'],
  ['Bytes of a claim', 'wire/groups/groups.ts', 'CLAIM_BYTES_MAX'],
  ['Rest of a lease', 'wire/groups/groups.ts', 'LEASE_MS_AFTER_DISCONNECT'],
  ['Error text of a settlement', 'wire/groups/groups.ts', 'ERROR_SIZE_MAX'],
  ['Claims of a node', 'features/groups/claim.ts', 'WAITS_ELSEWHERE_MAX'],
  ['Decompressed records', 'replica/records/cache.ts', 'CACHE_BYTES_MAX'],
  ['Logs of one worker', 'client/groups/options.ts', 'LOGS_PER_WORKER_MAX'],
  ['Time for a handler to end', 'client/groups/timeout.ts', 'TIMEOUT_GRACE_MS'],
  ['Parallel commands', 'cli/groups/work.ts', 'PARALLEL_MAX'],
  ["Headers in a command's", 'cli/groups/environment.ts', 'HEADERS_SIZE_MAX'],
  ['Time from SIGTERM', 'cli/groups/program.ts', 'KILL_AFTER_MS'],
  ['Pending records of a log', 'wire/schedules/schedules.ts', 'PENDING_MAX'],
  ['Crons of a log', 'wire/schedules/cron.ts', 'CRONS_MAX'],
  ['Crons of a log', 'wire/schedules/cron.ts', 'CRON_BYTES_MAX'],
  ['Record of a cron', 'wire/schedules/cron.ts', 'CRON_RECORD_SIZE_MAX'],
  ['Crons with their own metrics', 'monitor/reports/cron.ts', 'CRONS_IN_METRICS_MAX'],
  ['Ids in one cancel', 'wire/schedules/schedules.ts', 'SCHEDULED_AT_ONCE_MAX'],
  ['Ids in one cancel', 'features/schedules/requests.ts', 'PAGE_BYTES_MAX'],
  ['Pages of scheduled records', 'features/schedules/handlers.ts', 'PAGES_MAX'],
  ['Due records on their way', 'features/schedules/delivery.ts', 'ON_THEIR_WAY_MAX'],
  ['Forwards of a node', 'start/forwards/given.ts', 'FORWARDS_MAX'],
  ['Name of a forward', 'start/forwards/given.ts', 'FORWARD_NAME_SIZE_MAX'],
  ['Records in a joined', 'start/forwards/options.ts', 'JOIN_RECORDS_MAX'],
  ['Joined body', 'features/forwards/targets/http-body.ts', 'UNPACKED_SIZE_MAX'],
  ['Path, query and headers', 'features/forwards/targets/http-request.ts', 'HEAD_SIZE_MAX'],
  ['Body of an endpoint', 'outbound/http-exchange.ts', 'ANSWER_SIZE_MAX'],
  ['Wait for a forward', 'http/forwards/control-routes.ts', 'WAIT_MS_MAX'],
  ['Dead letters of a forward that one', 'wire/forwards/forward-control.ts', 'LETTERS_NAMED_MAX'],
  ['Dead letters of a forward on one', 'wire/forwards/forward-control.ts', 'LETTERS_LISTED_MAX'],
  ['Separate runs of dead letters', 'features/forwards/redrive/state.ts', 'RANGES_MAX'],
  ['Dead letters that `forward retry-dead`', 'features/forwards/redrive/requests.ts', 'SCAN_SIZE_MAX'],
  ['Pause between attempts', 'features/forwards/retries.ts', 'PAUSE_MS_MAX'],
  ['Pauses that `forward wait`', 'features/forwards/retries.ts', 'CUT_EVERY_MS'],
  ['`Retry-After` of an endpoint', 'features/forwards/retries.ts', 'RETRY_AFTER_MS_MAX'],
  ['Former origins', 'replica/modules/forwards/forwards.ts', 'FORMER_ORIGINS_MAX'],
  ['Idempotency keys of a log', 'wire/idempotency.ts', 'IDEMPOTENCY_KEYS_DEFAULT'],
  ['Idempotency key, size', 'wire/idempotency.ts', 'IDEMPOTENCY_KEY_SIZE_MAX'],
  ['Origins of a log', 'wire/forwards/origin.ts', 'ORIGINS_MAX'],
  ['Name of an origin', 'wire/forwards/origin.ts', 'ORIGIN_SIZE_MAX'],
  ['Check of a cursor', 'wire/forwards/origin.ts', 'CHECK_SIZE_MAX'],
  ['Connections of nodes', 'peers/peers.ts', 'UNPROVED_MAX'],
  ['Time without a leader', 'replica/group/contact.ts', 'CUT_OFF_MS'],
  ['Wait of a read for a lagging', 'replica/group/contact.ts', 'BEHIND_MS'],
  ['Certificates in the chain', 'tls/shown.ts', 'CHAIN_LENGTH_MAX'],
  ['Gossip packet', 'membership/seal.ts', 'PACKET_SIZE_MAX'],
  ['Gossip keys', 'membership/keyring.ts', 'KEYS_MAX'],
  ['Events that wait', 'wiring/gossiping.ts', 'COMMANDS_MAX'],
  ['Path of', 'tls/unix-socket.ts', 'PATH_BYTES_MAX'],
  ['Server log that waits', 'cli/serve/serve.ts', 'BACKLOG_SIZE_MAX'],
  ['Audit lines', 'access/audit.ts', 'WAITING_MAX'],
  ['Items of a list', 'text/yaml.ts', 'LIST_ITEMS_MAX'],
  ['Rules and group memberships', 'serve/permissions/rules.ts', 'POLICY_LINES_MAX'],
  ['Tokens in a file', 'access/tokens.ts', 'TOKENS_MAX'],
  ['Line of a policy', 'text/csv.ts', 'ROW_SIZE_MAX'],
  ['Cluster secret', 'access/secret.ts', 'SECRET_SIZE_MIN'],
  ['Wait for a file', 'files/input-file.ts', 'PIPE_WAIT_MS'],
  ['Line of input', WIRE, 'BATCH_SIZE_MAX'],
  ['Nesting of JSON', 'text/json-scanner.ts', 'JSON_DEPTH_MAX'],
  ['Bytes that one `fetch`', 'client/fetch.ts', 'UNPACKED_SIZE_MAX'],
  ['Labels of a group', 'wire/groups/group-settings.ts', 'LABELS_SIZE_MAX'],
  ['Rate of a group', 'wire/groups/group-setting-table.ts', 'RATE_LIMIT_MAX'],
  ['Dead letters of a group that are', 'wire/groups/jobs.ts', 'LETTERS_OUT_OF_TURN_MAX'],
  ['Keys with waiting jobs', 'features/groups/lanes/lanes.ts', 'WAITING_LANES_MAX'],
  ['Waiting jobs that a group', 'features/groups/lanes/lanes.ts', 'WAITING_JOBS_MAX'],
  ['Ranges of unsuccessful jobs', 'wire/groups/job-outcomes.ts', 'OUTCOME_RANGES_MAX'],
  ['Result of a job', 'wire/groups/job-outcomes.ts', 'RESULT_SIZE_MAX'],
  ['Jobs on one page', 'wire/groups/jobs.ts', 'JOBS_LISTED_MAX'],
  ['Workers shown of a group', 'wire/groups/jobs.ts', 'WORKERS_SHOWN_MAX'],
  ['SQS message', 'http/sqs/input.ts', 'MESSAGE_SIZE_MAX'],
  ['Records that one `fetch`', 'client/fetch.ts', 'UNPACKED_RECORDS_MAX'],
  ['Decompressed size', WIRE, 'BATCH_SIZE_MAX'],
  ['Prefix of a bucket', 'features/bucket/stores/http/url.ts', 'PREFIX_SIZE_MAX'],
  ['Request to the store', 'features/bucket/stores/http/transport.ts', 'TIMEOUT_MS'],
  ['Object that is read', 'features/bucket/stores/http/store.ts', 'OBJECT_SIZE_MAX'],
  ["Silence of a pool's", 'features/pool/markers.ts', 'STALE_MS'],
  ['Adopted instance that', 'features/pool/adopter.ts', 'TURN_MS'],
];

function assertStated(what, value) {
  const limit = [...ROWS].find(([name]) => name.startsWith(what))?.[1];
  assert.ok(limit, `no row begins with "${what}"`);
  assert.ok(figuresIn(limit).includes(value), `${what}: the code has ${value}, the table ${limit}`);
}

test('fixed limits are those of the code', () => {
  for (const [what, file, name] of CONSTANTS) assertStated(what, constant(file, name));
  assertStated('Settings file', FILE_SIZE_MAX.settings);
  assertStated('Policy file', FILE_SIZE_MAX.policy);
  assertStated('Tokens file', FILE_SIZE_MAX.tokens);
  assertStated('Cluster secret', FILE_SIZE_MAX.secret);
  assertStated('File of certificates', FILE_SIZE_MAX.pem);
});

test('every setting that is a size or a count has a row with its default', () => {
  const defaults = loadSettings({}, {});
  for (const { key, kind } of SETTINGS) {
    if (kind !== 'size' && kind !== 'count' && key !== 'idle') continue;
    const row = [...ROWS].find(([, limit]) => limit.includes(`\`--${flagName(key)}\``));
    assert.ok(row, `--${flagName(key)} has no row`);
    if (defaults[key] !== null) assert.is(figuresIn(row[1])[0], defaults[key], row[0]);
  }
});

test.run();
