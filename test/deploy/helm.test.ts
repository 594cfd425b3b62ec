// The chart of deploy/helm: helm accepts it, it is closed by default, and what it renders runs.
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { inspect } from 'node:util';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { loadSettings } from '../../src/start/config.ts';
import { checkedForward } from '../../src/start/forwards/options.ts';
import { endAll, hasProgram, skipUnless, until } from '../support/sidecar.ts';
import type { RunResult } from '../support/sidecar.ts';
import { addIpv6, helm, makeNetwork, Pods, Release } from './chart.ts';
import type { Pod } from './chart.ts';

const test = suite('deploy/helm');
test.after.each(endAll);

const hasHelm = skipUnless(hasProgram('helm'), 'there is no helm; .ci/run fetches it');
const rendered = hasHelm ? test : test.skip;
const running = hasHelm && skipUnless(hasProgram('curl') && makeNetwork(), 'pods need curl, and the right to make network namespaces') ? test : test.skip;

const CLIENTS = { clients: { orders: { produce: ['def*'] }, billing: { consume: ['default'] } } };
const SIDECAR = { replicas: 1, app: { containers: [{ name: 'shop', image: 'shop' }] }, metrics: { enabled: true } };
const EXTERNAL = { external: { enabled: true, hosts: ['*.log.example.com', '192.0.2.7'] } };
const OWN_SECRETS = { tls: { existingSecret: 'my-tls' }, clusterSecret: { existingSecret: 'my-secret' } };

async function output(command: Promise<RunResult>): Promise<string> {
  const { code, stdout, stderr } = await command;
  assert.is(code, 0, stderr);
  return stdout;
}

async function refused(command: Promise<RunResult>, why: RegExp): Promise<void> {
  const { code, stderr } = await command;
  assert.ok(code !== 0 && why.test(stderr), `exit code ${code}: ${stderr}`);
}

function threeCopies(pod: Pod): Promise<boolean> {
  return until(async () => {
    const { logs } = JSON.parse((await pod.exec(['cluster', 'status'])).stdout || '{"logs":[]}') as { logs: { copies: number; problem: string }[] };
    return logs.length === 2 && logs.every(({ copies, problem }) => copies === 3 && problem === '');
  }, 90_000);
}

rendered('helm lint accepts each variant, and slips in the values are refused by name', () => {
  for (const values of [{}, { ...CLIENTS, ...SIDECAR, ...EXTERNAL }, OWN_SECRETS]) helm(['lint', '--strict', 'deploy/helm'], values);
  assert.throws(() => new Release({ replicas: 2 }), /replicas/);
  assert.throws(() => new Release({ tls: { existingsecret: 'a' } }), /existingsecret/);
  assert.throws(() => new Release({ clients: { a: { write: ['*'] } } }), /write/);
  assert.throws(() => new Release({ clients: { local: { admin: ['*'] } } }), /clients.local: this name is reserved/);
});

rendered('a mirror gets its own secret, also beside a forward of the same name', () => {
  const prices = { url: 'sidelog://hub.example:8400/prices', secret: 'hub', tokenFile: 'token' };
  const forwards = { prices: { ...prices, secret: 'other' } };
  const release = new Release({ mirrors: { prices: { ...prices, copyPositions: true } }, forwards });
  const config = `${release.mount('ConfigMap', 'sidelog')}/settings.json`;
  const mount = release.container.volumeMounts.find((one) => one.mountPath === '/etc/sidelog/mirrors/prices');
  assert.match(inspect(loadSettings({ config }, {}).mirror, { depth: null }), `${mount.mountPath}/token`);
  assert.is(release.pod.volumes.find(({ name }) => name === mount.name).secret.secretName, 'hub');
  assert.throws(() => new Release({ mirrors: { prices: { url: prices.url, tlsDir: '.' } } }), /mirrors.prices.secret/);
  assert.throws(() => new Release({ mirrors: { prices }, settings: { mirrors: { prices } } }), /two places/);
  const bucket = { url: 's3://acme/spools', pool: true };
  assert.throws(() => new Release({ mirrors: { prices }, forwards, bucket }), /cannot have mirrors/);
});

rendered('a forward gets its secret as files, and a change of it restarts the pods', () => {
  const otel = { url: 'https://otlp.example', secret: 'otlp', headersFile: 'headers', parallel: 4 };
  const release = new Release({ forwards: { otel } });
  const config = `${release.mount('ConfigMap', 'sidelog')}/settings.json`;
  const { settings, files } = checkedForward(loadSettings({ config }, {}).forward[0]);
  assert.equal([settings.target, settings.parallel], ['https://otlp.example', 4]);
  const mount = release.container.volumeMounts.find((one) => `${one.mountPath}/headers` === files.headersFile);
  assert.is(release.pod.volumes.find(({ name }) => name === mount.name).secret.secretName, 'otlp');
  const annotationsOf = (one) => one.get('StatefulSet').spec.template.metadata.annotations;
  assert.not.equal(annotationsOf(release), annotationsOf(new Release({})));
  assert.throws(() => new Release({ forwards: { otel: { url: otel.url, tokenFile: 't' } } }), /otel.secret/);
  assert.throws(() => new Release({ forwards: { otel: { ...otel, token: 't' } } }), /token/);
});

rendered('pods start together, are found before they are ready, are evicted one by one, and have no privileges', () => {
  const release = new Release({});
  const { podManagementPolicy, serviceName, template: { metadata: { labels } } } = release.get('StatefulSet').spec;
  const { clusterIP, publishNotReadyAddresses } = release.get('Service', serviceName).spec;
  assert.equal([podManagementPolicy, clusterIP, publishNotReadyAddresses], ['Parallel', 'None', true]);
  assert.equal(release.names('Service').map((name) => release.get('Service', name).spec.selector), [labels, labels]);
  assert.equal(release.get('PodDisruptionBudget').spec, { maxUnavailable: 1, unhealthyPodEvictionPolicy: 'AlwaysAllow', selector: { matchLabels: labels } });
  const { runAsNonRoot, readOnlyRootFilesystem, allowPrivilegeEscalation } = release.container.securityContext;
  assert.equal([runAsNonRoot, readOnlyRootFilesystem, allowPrivilegeEscalation], [true, true, false]);
  assert.is(release.container.image, `sidelog:${JSON.parse(readFileSync('package.json', 'utf8')).version}`);
});

rendered('not Kubernetes replaces the pods of a cluster, but a job with a right to them alone', () => {
  const strategyOf = (release: Release) => release.get('StatefulSet').spec.updateStrategy.type;
  const release = new Release({});
  const [job] = release.names('Job');
  assert.is(strategyOf(release), 'OnDelete');
  const { labels } = release.get('Job', job).spec.template.metadata;
  assert.not.equal(labels, release.get('Service').spec.selector);
  const pods = 'sidelog-0,sidelog-1,sidelog-2';
  const { rules } = release.get('Role', 'sidelog-rollout');
  const rights = rules.map(({ verbs, resourceNames }) => `${verbs} ${resourceNames}`);
  assert.equal(rights, ['get sidelog', `get,delete ${pods}`, `create ${pods}`]);
  assert.not.equal(new Release({ image: { tag: 'next' } }).names('Job'), [job]);
  const [manual, single] = [new Release({ rollout: { enabled: false } }), new Release({ replicas: 1 })];
  assert.equal([strategyOf(manual), manual.names('Job')], ['OnDelete', []]);
  assert.equal([strategyOf(single), single.names('Job')], ['RollingUpdate', []]);
});

rendered('for the outside each pod has a service, and only the nodes have a certificate for their names', () => {
  const release = new Release({ ...EXTERNAL, clients: { sidelog: {} } });
  for (const name of ['sidelog-0', 'sidelog-1', 'sidelog-2']) {
    const { type, selector } = release.get('Service', name).spec;
    assert.equal([type, selector], ['LoadBalancer', { 'statefulset.kubernetes.io/pod-name': name }]);
  }
  const certificate = (name: string) => new X509Certificate(Buffer.from(release.get('Secret', name).data['tls.crt']!, 'base64'));
  for (const host of ['a.log.example.com', 'sidelog.shop', 'sidelog-1.sidelog-nodes.shop.svc.cluster.local']) assert.ok(certificate('sidelog-tls').checkHost(host), host);
  assert.ok(certificate('sidelog-tls').checkIP('192.0.2.7'));
  assert.not.ok(certificate('sidelog-client-sidelog').checkHost('sidelog'));
});

rendered('with secrets of your own it makes none', () => {
  const release = new Release({ ...OWN_SECRETS, ...CLIENTS });
  assert.equal(release.names('Secret'), []);
  assert.equal(release.pod.volumes.flatMap(({ secret }) => secret?.secretName ?? []), ['my-secret', 'my-tls']);
});

const POLICIES = {
  serviceAccount: { create: true, annotations: { role: 'writer' } },
  commonLabels: { team: 'payments' },
  podLabels: { tier: 'storage' },
  env: [{ name: 'SIDELOG_LOG_LEVEL', value: 'debug' }],
  resources: { limits: { cpu: 2 } },
  rollout: { resources: { limits: { cpu: '200m' } } },
  podSecurityContext: { fsGroup: 20000 },
  securityContext: { runAsUser: 20000, runAsGroup: null, readOnlyRootFilesystem: false },
};

rendered('labels, security contexts and limits reach every pod, and selectors stay the same', () => {
  helm(['lint', '--strict', 'deploy/helm'], POLICIES);
  const release = new Release(POLICIES);
  for (const { kind, metadata } of release.objects) assert.is(metadata.labels.team, 'payments', kind);
  const [server, job] = [release.workload.template, release.get('Job', release.names('Job')[0]).spec.template];
  for (const { metadata, spec } of [server, job]) {
    assert.is(metadata.labels.team, 'payments');
    assert.equal([spec.securityContext.fsGroup, spec.securityContext.seccompProfile.type], [20000, 'RuntimeDefault']);
    assert.equal(spec.containers[0].securityContext, {
      runAsUser: 20000, runAsNonRoot: true, readOnlyRootFilesystem: false, allowPrivilegeEscalation: false,
      capabilities: { drop: ['ALL'] },
    });
  }
  assert.equal([server, job].map(({ spec }) => spec.containers[0].resources.limits), [{ cpu: 2 }, { cpu: '200m', memory: '256Mi' }]);
  assert.equal([server.metadata.labels.tier, server.spec.serviceAccountName], ['storage', 'sidelog']);
  assert.equal(release.get('ServiceAccount').metadata.annotations, { role: 'writer' });
  assert.equal(release.workload.selector, new Release({}).workload.selector);
  assert.throws(() => new Release({ podLabels: { 'app.kubernetes.io/name': 'x' } }), /sets the label/);
});

rendered('the ids can be left to the platform, and values of an older chart keep the secure defaults', () => {
  const assigned = new Release({ podSecurityContext: { fsGroup: null }, securityContext: { runAsUser: null, runAsGroup: null } });
  assert.not.match(JSON.stringify(assigned.pod), /"(fsGroup|runAsUser|runAsGroup)"/);
  const added = ['serviceAccount', 'env', 'envFrom', 'commonLabels', 'podLabels', 'podSecurityContext', 'securityContext', 'rollout', 'bucket'];
  assert.equal(new Release(Object.fromEntries(added.map((key) => [key, null]))).pod, new Release({}).pod);
});

running('a pod starts with secrets of your own, an external name, a forward and further variables', async () => {
  const generated = new Release({ ...EXTERNAL }).get('Secret', 'sidelog-tls').data;
  const tls = Object.fromEntries(Object.entries(generated).map(([name, text]) => [name, atob(text)]));
  const forwards = { otel: { url: 'http://127.0.0.1:9', secret: 'otlp', headersFile: 'headers' } };
  const envFrom = [{ secretRef: { name: 'more' } }];
  const pods = new Pods(new Release({ ...OWN_SECRETS, ...EXTERNAL, ...POLICIES, replicas: 1, forwards, envFrom }, {
    'my-tls': tls, 'my-secret': { secret: '5e'.repeat(32) }, otlp: { headers: 'X-Key: k\n' }, more: { SIDELOG_ZONE: 'west' },
  }));
  const [pod] = pods.all as [Pod];
  await pods.start();
  assert.match(await output(pod.exec(['forward', 'list'])), 'otel');
  assert.match(await output(pod.exec(['log-level'])), 'debug');
  assert.match(await output(pod.exec(['cluster', 'status'])), '"zone":"west"');
  await output(pod.exec(['backup', '/data/backup']));
});

running('three pods become a cluster from empty disks, keep strangers out, and lose nothing when all are killed or a disk is lost', async () => {
  const release = new Release(CLIENTS);
  const pods = new Pods(release);
  const [first, second] = pods.all as [Pod, Pod];
  const [orders, billing] = ['orders', 'billing'].map((name) => release.mount('Secret', `sidelog-client-${name}`)) as [string, string];
  const produce = (line: string) => output(pods.client(['produce', 'default', '--producer', 'p', '--tls-dir', orders], line));
  await pods.start();
  await threeCopies(first);
  await produce('a');

  await refused(pods.client(['consume', 'default']), /TLS/);
  await refused(pods.client(['consume', 'default', '--tls-ca', `${orders}/ca.crt`]), /certificate/);
  await refused(pods.client(['consume', 'default', '--tls-dir', orders]), /no permission/);
  await refused(first.exec(['consume', 'default'], { env: {} }), /certificate/);
  assert.equal([await first.get(8400, '/metrics'), await first.get(9400, '/metrics')], [403, 0]);

  await Promise.all(pods.all.map((pod) => pod.kill()));
  await pods.start();
  await produce('b');
  await threeCopies(second);

  await first.kill();
  first.wipe();
  await pods.start([first]);
  await threeCopies(first);
  await output(first.exec(['produce', 'default', '--producer', 'p'], { input: 'c' }));
  assert.is(await output(first.exec(['consume', 'default'])), 'a\nb\nc\n');
  await until(async () => (await output(pods.client(['consume', 'default', '--tls-dir', billing]))) === 'a\nb\nc\n', 30_000);
});

running('pods that have only IPv6 become a cluster, and their metrics are reached', async () => {
  if (!skipUnless(addIpv6(), 'there is no IPv6')) return;
  const release = new Release({ ...CLIENTS, metrics: { enabled: true } });
  const pods = new Pods(release);
  await pods.start(pods.all, 6);
  const orders = release.mount('Secret', 'sidelog-client-orders');
  await output(pods.client(['produce', 'default', '--producer', 'p', '--tls-dir', orders], 'a'));
  assert.is(await pods.all[0]!.get(9400, '/metrics'), 200);
});

running('as a native sidecar it serves its app on loopback as soon as that may start, and after a kill again', async () => {
  const release = new Release(SIDECAR);
  const { restartPolicy, startupProbe } = release.container;
  assert.equal([restartPolicy, startupProbe.httpGet.path, release.pod.containers], ['Always', '/readyz', SIDECAR.app.containers]);
  const pods = new Pods(release);
  const [pod] = pods.all as [Pod];
  await pods.start();
  await output(pod.exec(['produce', 'default'], { env: {}, input: 'a' }));
  await refused(pod.exec(['log', 'create', 'other'], { env: {} }), /no permission/);
  await pod.kill();
  await pods.start();
  assert.is(await output(pod.exec(['consume', 'default'], { env: {} })), 'a\n');
  assert.is(await pod.get(9400, '/metrics'), 200);
});

test.run();
