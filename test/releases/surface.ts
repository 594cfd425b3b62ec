// Finds out from outside what a build offers to programs, as one line for each command, flag, export, typed
// member, route, metric and JSON field. The same steps run on the latest release and on this build.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { TestCluster } from '../support/cluster.ts';
import { publicFields } from '../support/public-fields.ts';
import { run } from '../support/in-process.ts';
import { freePort, serve, temporaryFolder } from '../support/sidecar.ts';
import { current, untilHealthy } from './release.ts';

export const STORED = 'test/releases/surface.txt';

export const storedLines = () => readFileSync(STORED, 'utf8').trim().split('\n');

const matches = (text, pattern) => [...text.matchAll(pattern)].map((match) => match[1]);

export async function commandLines({ program }) {
  const help = async (...words) => (await run([...words, '--help'], { program })).stdout;
  const overview = (await run(['--help', '--all'], { program })).stdout;
  const lines = [];
  for (const command of matches(overview, /^ {2}([a-z][a-z-]*(?: [a-z-]+)?) {2}/gm)) {
    const flags = matches(await help(...command.split(' ')), /^ {2}((?:-\w, )?--[\w-]+)/gm);
    lines.push(`command ${command}`);
    lines.push(...flags.flatMap((names) => names.split(', ')).map((flag) => `flag ${command} ${flag}`));
  }
  return lines;
}

export function exportLines({ library }) {
  const codes = Object.keys(library.ErrorCode).map((code) => `ErrorCode.${code}`);
  return [...Object.keys(library), ...codes].map((name) => `export ${name}`);
}

const ENTRY = /client[\\/]client\.d\.ts$/;

/** Members of the classes and interfaces that the library's declarations export. */
export function memberLines({ file }) {
  const folder = join(dirname(file), 'types');
  const paths = readdirSync(folder, { recursive: true }).filter((path) => path.endsWith('.d.ts'));
  const read = (pattern) =>
    paths
      .filter((path) => pattern.test(path))
      .map((path) => readFileSync(join(folder, path), 'utf8'))
      .join('\n');
  const declaration =
    /^(?:export )?(?:declare class|interface) (\w+)(?: extends (\w+))?.*\{\n([\s\S]*?)^\}/gm;
  const declared = new Map([...read(/./).matchAll(declaration)].map(([, name, ...rest]) => [name, rest]));
  const membersOf = (name) => {
    const [parent, body] = declared.get(name) ?? [];
    if (body === undefined) return [];
    return [...membersOf(parent), ...matches(body, /^ {4}(?:readonly |get )?(\w+)\??[(:<]/gm)];
  };
  const entry = read(ENTRY);
  const exported = [
    ...matches(entry, /^export (?:type )?\{(.*)\}/gm).flatMap((list) => list.match(/\w+/g)),
    ...matches(entry + read(/client[\\/]types\.d\.ts$/), /^export (?:declare class|interface) (\w+)/gm),
  ];
  const written = exported.flatMap((name) => membersOf(name).map((member) => `${name}.${member}`));
  // Only the compiler knows the members that derive from a table, but it does not list constructors.
  const entryPath = paths.find((path) => ENTRY.test(path));
  const privateNames = matches(read(/./), /^ {4}private (?:readonly )?(\w+)/gm);
  const isPublic = (member) => /^\w+$/.test(member) && !privateNames.includes(member);
  const known = [...publicFields(join(folder, entryPath)).keys()].filter((name) =>
    isPublic(name.split('.')[1]),
  );
  return [...new Set([...written, ...known])].map((name) => `member ${name}`);
}

function fieldPaths(value, path = '') {
  if (Array.isArray(value)) return value.flatMap((item) => fieldPaths(item, `${path}[]`));
  if (value === null || typeof value !== 'object') return [];
  return Object.entries(value).flatMap(([key, item]) => [
    `${path}.${key}`,
    ...fieldPaths(item, `${path}.${key}`),
  ]);
}

/** Of the lines of `output` that are JSON. */
function jsonLines(source, output) {
  const objects = output.split('\n').filter((line) => line.startsWith('{'));
  return objects.flatMap((line) => fieldPaths(JSON.parse(line))).map((path) => `json ${source} ${path}`);
}

function metricLines(scrape) {
  const types = matches(scrape, /^# TYPE (\S+ \w+)$/gm);
  const labels = [...scrape.matchAll(/^(\w+)\{(.*)\}/gm)].flatMap(([, name, list]) =>
    matches(list, /(\w+)="/g).map((label) => `${name} {${label}}`),
  );
  return [...types, ...labels].map((text) => `metric ${text}`);
}

/** Asks a server and notes what it answers. What a build does not have yields no line. */
class Probe {
  lines = [];
  cwd = temporaryFolder();

  constructor(build) {
    this.build = build;
  }

  /** A word in capitals stands for the value of that name in `values`. */
  async command(line, { input, ...values } = {}) {
    const args = line.split(' ').map((word) => values[word] ?? word);
    const env = { SIDELOG_TO: this.address ?? '' };
    const program = this.build === current ? undefined : this.build.program;
    const { code, stdout } = await run(args, { program, cwd: this.cwd, env, input });
    if (code === 0) this.lines.push(...jsonLines(`(${line})`, stdout));
    return stdout;
  }

  async request(line, body) {
    const [method, path] = line.split(' ');
    const response = await fetch(`http://${this.address}${path}`, {
      method,
      headers: body === undefined ? {} : { 'content-type': 'text/plain' },
      body,
    });
    const type = response.headers.get('content-type')?.split(';')[0];
    const text = type === 'text/event-stream' ? await firstEvent(response) : await response.text();
    if (!response.ok) return;
    this.lines.push(`route ${line} ${response.status} ${type ?? 'empty'}`);
    const headers = [...response.headers.keys()].filter((name) => name.startsWith('stream-'));
    this.lines.push(...headers.map((name) => `route ${line} ${name}`));
    this.lines.push(...(path === '/metrics' ? metricLines(text) : jsonLines(`(${line})`, text)));
  }
}

async function firstEvent({ body }) {
  let text = '';
  for await (const chunk of body) {
    text += Buffer.from(chunk);
    const data = /^data: ?(\{.*)\n/m.exec(text);
    if (data !== null) return data[1];
  }
  return '';
}

export async function singleNodeLines(build) {
  const probe = new Probe(build);
  for (const line of [
    'certs init',
    'certs issue client app',
    'certs show',
    'certs renew',
    'certs revoke app',
  ]) {
    await probe.command(line);
  }
  for (const line of ['token create app', 'token list', 'token revoke app']) await probe.command(line);
  writeFileSync(join(probe.cwd, 'policy.csv'), 'p, app, *, produce\n');
  await probe.command('policy check app produce a');

  const args = [
    '--tls-dir',
    join(probe.cwd, 'certs'),
    '--forward',
    `out=http://127.0.0.1:${await freePort()}/`,
  ];
  const server = await serve({ program: build.program, dataDir: join(probe.cwd, 'data'), args });
  probe.address = server.address;
  probe.lines.push(...jsonLines('(serve)', server.output.stdout));
  await probe.command('log create a');
  await probe.command('produce a --input json', { input: '{"key":"k","value":"v","headers":[["h","x"]]}\n' });
  await probeModules(probe);
  for (const line of LOG_COMMANDS) await probe.command(line);
  for (const line of ROUTES) await probe.request(line, line.startsWith('POST') ? 'x' : undefined);
  const { logUid } = JSON.parse(await probe.command('log describe a'));
  await probe.command('log delete a');
  await probe.command('log list --deleted');
  await probe.command('log undelete UID', { UID: logUid });
  await server.end();
  for (const line of ['verify --json', 'backup copy', 'restore copy --data-dir restored'])
    await probe.command(line);
  return probe.lines;
}

/** Leaves a group and a forward behind, so that the status and the metrics have them. */
async function probeModules(probe) {
  await probe.command('forward wait out');
  for (const [line, body] of JSON_ROUTES) await probe.request(line, JSON.stringify(body));
  for (const line of MODULE_COMMANDS) await probe.command(line);
  const { paths } = await (await fetch(`http://${probe.address}/v1/openapi.json`)).json();
  for (const [path, methods] of Object.entries(paths)) {
    const described = Object.entries(methods).filter(([, { operationId }]) => operationId !== undefined);
    probe.lines.push(
      ...described.map(([method, { operationId }]) => `route ${method} ${path} ${operationId}`),
    );
  }
}

const JSON_ROUTES = [
  ['PUT /v1/logs/j', {}],
  ['PATCH /v1/logs/j', { retainBytes: 2 ** 30 }],
  ['POST /v1/logs/j/records', [{ key: 'k', value: 'v', headers: { h: 'x' } }, { value: 'w' }]],
  ['PUT /v1/logs/j/positions/p', { offset: 1 }],
  ['PUT /v1/logs/j/groups/g', { from: 'earliest' }],
  ['POST /v1/logs/j/groups/g/claim', {}],
  ['GET /v1/forwards/out/wait'],
  ['POST /v1/spool/out', {}],
  ...['', '/j', '/j/records', '/j/positions', '/j/positions/p', '/j/groups', '/j/groups/g'].map((path) => [
    `GET /v1/logs${path}`,
  ]),
  ...['GET /v1/forwards', 'GET /v1/forwards/out', 'GET /v1/admin/level'].map((line) => [line]),
];

const MODULE_COMMANDS = [
  ...['group create j other', 'group list j', 'group show j g', 'group retry-dead j g'],
  ...['group delete j other --yes', 'forward list', 'forward move out next --yes', 'upgrade finalize --yes'],
];

const LOG_COMMANDS = [
  'consume a --format json',
  'position put a p 1',
  'position get a p',
  'position list a',
  'log list',
  'log alter a --retain-bytes 1GiB',
  'log buffer a --budget 1GiB',
  'log trim a 0',
  'log-level',
  'status --json',
];

const ROUTES = [
  ...['GET /', 'GET /livez', 'HEAD /livez', 'GET /readyz', 'GET /status', 'GET /events'],
  ...['PUT /v1/stream/s', 'POST /v1/stream/default', 'HEAD /v1/stream/s', 'GET /v1/stream/default?offset=-1'],
  ...['GET /v1/stream/default?offset=-1&live=long-poll', 'GET /v1/stream/default?offset=now&live=sse'],
  ...['PATCH /v1/stream/s?budgetBytes=1073741824', 'GET /v1/stream/s?buffer', 'DELETE /v1/stream/s'],
  ...['GET /v1/stream/$level', 'POST /v1/stream/$level?to=info', 'GET /metrics'],
];

export async function clusterLines(build) {
  const cluster = await TestCluster.start(3, { program: build.program });
  const probe = new Probe(build);
  probe.address = (await cluster.leaderOf('default')).address;
  await probe.command('produce default', { input: 'x\n' });
  await probe.command('position put default p 1');
  await untilHealthy(cluster);
  for (const line of ['GET /cluster', 'GET /members', 'GET /status', 'GET /metrics'])
    await probe.request(line);
  await probe.request('POST /v1/stream/$keyring/list');
  for (const line of [
    'cluster status',
    'members --json',
    'keyring list',
    'log describe default',
    'cluster transfer default',
  ]) {
    await probe.command(line);
  }
  await cluster.stopAll();
  return probe.lines;
}

export async function surfaceOf(build) {
  const running = [...(await singleNodeLines(build)), ...(await clusterLines(build))];
  return [...(await commandLines(build)), ...exportLines(build), ...memberLines(build), ...running];
}
