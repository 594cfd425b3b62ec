// The commands of docs/emergencies/kubernetes.md, in the pods that the chart renders. `kubectl exec` is a shell function,
// and `helm upgrade` restarts each pod with the newly rendered container.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { blocksOf, readersFolder, runScript } from '../support/manual.ts';
import { endAll, hasProgram, skipUnless } from '../support/sidecar.ts';
import { helm, makeNetwork, Pods, Release } from './chart.ts';

const test = suite('deploy/emergencies');
test.after.each(endAll);

const hasHelm = skipUnless(hasProgram('helm'), 'there is no helm; .ci/run fetches it');
const hasPods =
  hasHelm && skipUnless(hasProgram('curl') && makeNetwork(), 'pods need curl and network namespaces');
const rendered = hasHelm ? test : test.skip;
const running = hasPods ? test : test.skip;

const PAGE = 'docs/emergencies/kubernetes.md';
const [STOP, LIST, RESTORE, SWITCH, SNAPSHOTS, PREVIEW, BACK_UP, RECOVER, START] = blocksOf(
  PAGE,
  'sh',
  'Commands',
);
const [CHECK, CLEAN_UP] = blocksOf(PAGE, 'sh', 'Check the result');
const APP = { app: { containers: [{ name: 'shop', image: 'shop' }] } };

class Site {
  readonly pods: Pods;
  readonly #values: object;
  readonly #folder = readersFolder();

  constructor(values: object) {
    this.#values = values;
    this.pods = new Pods(new Release(values));
  }

  /** Runs a block of the page. Its loops are for three pods, and a smaller release leaves the others out. */
  async shell(block: string): Promise<string> {
    const cases = this.pods.all.map((pod) => `${pod.name}) shift 2; ${pod.execCommand} ;;`);
    const kubectl = `kubectl() { [ $1 = exec ]; shift; [ $1 != -i ] || shift; case $1 in ${cases.join(' ')} esac; }`;
    const { code, stdout, stderr } = await runScript(`set -o pipefail\n${kubectl}\n${block}`, this.#folder);
    assert.is(code, 0, `${block}${stdout}${stderr}`);
    return stdout;
  }

  async helmUpgrade(command: string): Promise<void> {
    const maintenance = JSON.parse(/--reuse-values --set maintenance=(\w+)/.exec(command)![1]!);
    const release = new Release({ ...this.#values, maintenance });
    await Promise.all(this.pods.all.map(async (pod) => assert.is(await pod.kill('SIGTERM'), 0, pod.log)));
    for (const pod of this.pods.all) pod.upgrade(release);
    await this.pods.start();
  }

  async append(value: string): Promise<void> {
    await this.shell(`${CHECK}kubectl exec sidelog-0 -- sidelog produce default ${value}`);
  }

  async backUp(): Promise<void> {
    await this.shell(`kubectl exec sidelog-0 -- sidelog backup /data/monday
      mkdir backups; kubectl exec sidelog-0 -- tar -C /data -c monday | tar -C backups -x\n${CLEAN_UP}`);
  }

  /** Runs the steps in maintenance, and returns the records that the last pod then serves. */
  async inMaintenance(steps: string[], prepare = (): void => {}): Promise<string> {
    await this.helmUpgrade(STOP);
    prepare();
    for (const step of steps) await this.shell(step);
    await this.helmUpgrade(START);
    await this.shell(CHECK + CLEAN_UP);
    return this.shell(`kubectl exec ${this.pods.all.at(-1)!.name} -- sidelog consume default`);
  }
}

rendered('a pod in maintenance has its volume, and no server, probe or app', () => {
  const [normal, stopped] = [new Release(APP), new Release({ ...APP, maintenance: true })];
  const { pod, container, workload } = stopped;
  assert.equal([pod.containers.map(({ name }) => name), pod.initContainers], [['sidelog'], undefined]);
  assert.equal(
    Object.keys(container).filter((key) => /Probe|args|restartPolicy/.test(key)),
    [],
  );
  for (const key of ['env', 'volumeMounts', 'securityContext'])
    assert.equal(container[key], normal.container[key]);
  // Kubernetes refuses an upgrade that changes any other field of a StatefulSet.
  assert.equal({ ...workload, template: null }, { ...normal.workload, template: null });
  const label = /,(\S+)/.exec(LIST)![1]!;
  assert.equal(
    [stopped, normal].map((release) => release.workload.template.metadata.labels[label]),
    ['true', undefined],
  );
  assert.throws(
    () => new Release({ maintenance: true, replicas: 1, bucket: { url: 's3://a/b' } }),
    /no volumes/,
  );
});

rendered('a pod that is not ready can be evicted, where Kubernetes knows that policy', () => {
  const render = (version: string): string =>
    helm(['template', 'deploy/helm', '--kube-version', version], {});
  for (const version of ['1.27.0', 'v1.33.5-eks-3025e55'])
    assert.match(render(version), 'unhealthyPodEvictionPolicy: AlwaysAllow');
  assert.not.match(render('1.26.9'), 'unhealthyPodEvictionPolicy');
});

running('three pods: a restore, a lost majority and disk snapshots', async () => {
  const site = new Site({});
  const { all } = site.pods;
  await site.pods.start();
  await site.append('backed-up');
  await site.backUp();
  await site.append('lost');
  assert.is(await site.inMaintenance([RESTORE, SWITCH]), 'backed-up\n');

  await site.append('survives');
  const loseVolumes = (): void => {
    for (const pod of all.slice(1)) pod.wipe();
  };
  assert.is(await site.inMaintenance([PREVIEW, BACK_UP, RECOVER], loseVolumes), 'backed-up\nsurvives\n');

  const older = all.slice(1).map((pod) => pod.snapshot());
  await site.append('newest');
  const putSnapshots = (): void => {
    for (const [i, pod] of all.slice(1).entries()) pod.wipe(older[i]);
  };
  assert.is(await site.inMaintenance([SNAPSHOTS, SWITCH], putSnapshots), 'backed-up\nsurvives\nnewest\n');
});

running('the only pod of an app is restored onto an empty volume', async () => {
  const site = new Site({ ...APP, replicas: 1 });
  await site.pods.start();
  await site.append('backed-up');
  await site.backUp();
  assert.is(await site.inMaintenance([RESTORE, SWITCH], () => site.pods.all[0]!.wipe()), 'backed-up\n');
});

test.run();
