// The chart as helm renders it, and a small stand-in for Kubernetes that runs it: each pod is a process in a network
// namespace, with the arguments, variables, files and DNS names that the manifests give it.
import { execFileSync, spawnSync } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { shareLoopbackPort } from '../support/network.ts';
import { copyDirectory } from '../support/rollback.ts';
import { quoted } from '../support/shell.ts';
import { exitOf, run, spawnSidelog, temporaryFolder } from '../support/sidecar.ts';
import type { RunOptions, RunResult } from '../support/sidecar.ts';

type Texts = Record<string, string>;
type ProbeName = 'startupProbe' | 'readinessProbe' | 'livenessProbe';

interface Container extends Record<ProbeName, { httpGet: { path: string; port: number } }> {
  name: string;
  image: string;
  command?: string[];
  args?: string[];
  env: { name: string; value?: string }[];
  envFrom?: { secretRef: { name: string } }[];
  restartPolicy?: string;
  securityContext: Record<string, unknown>;
  volumeMounts: { name: string; mountPath: string }[];
}

interface PodSpec {
  containers: Container[];
  initContainers?: Container[];
  volumes: { name: string; configMap?: { name: string }; secret?: { secretName: string } }[];
}

interface Kinds {
  StatefulSet: {
    spec: {
      replicas: number;
      serviceName: string;
      podManagementPolicy: string;
      updateStrategy: { type: string };
      template: { metadata: { labels: Texts }; spec: PodSpec };
    };
  };
  Deployment: { spec: { replicas: number; strategy: { type: string }; template: { spec: PodSpec } } };
  Job: { spec: { template: { metadata: { labels: Texts } } } };
  Role: { rules: { verbs: string[]; resourceNames: string[] }[] };
  Service: { spec: { clusterIP?: string; publishNotReadyAddresses?: boolean; type?: string; selector: Texts } };
  PodDisruptionBudget: { spec: { maxUnavailable: number; selector: { matchLabels: Texts } } };
  ConfigMap: { data: Texts };
  Secret: { data: Texts };
}

/** Runs helm with these values. Throws with what it said. */
export function helm(args: readonly string[], values: object): string {
  return execFileSync('helm', [...args, '--namespace', 'shop', '--values', '-'], { input: JSON.stringify(values), encoding: 'utf8', stdio: 'pipe' });
}

/** Parses YAML documents. Node cannot read YAML, so a one-line chart converts them to JSON. */
export function parseManifests(yaml: string) {
  const documents = yaml.split(/^---$/m).filter((document) => document.trim() !== '');
  const chart = temporaryFolder();
  mkdirSync(join(chart, 'templates'));
  writeFileSync(join(chart, 'Chart.yaml'), '{ apiVersion: v2, name: json, version: 1.0.0 }');
  writeFileSync(join(chart, 'templates/all.yaml'), '{{ range .Values.documents }}\n---\n{{ fromYaml . | toJson }}{{ end }}');
  return helm(['template', chart], { documents }).match(/^\{.*$/gm)!.map((line) => JSON.parse(line));
}

/** What `helm template` makes for the release `sidelog` in the namespace `shop`. */
export class Release {
  readonly objects: { kind: string; metadata: { name: string } }[];

  /** `secrets` are the user's own secrets in the namespace, by name. */
  constructor(values: object, secrets: Record<string, Texts> = {}) {
    this.objects = parseManifests(helm(['template', 'sidelog', 'deploy/helm'], values));
    for (const [name, texts] of Object.entries(secrets)) {
      const data = Object.fromEntries(Object.entries(texts).map(([key, text]) => [key, btoa(text)]));
      const secret = { kind: 'Secret', metadata: { name }, data };
      this.objects.push(secret);
    }
  }

  names(kind: keyof Kinds): string[] {
    return this.objects.filter((object) => object.kind === kind).map(({ metadata }) => metadata.name).sort();
  }

  get<Kind extends keyof Kinds>(kind: Kind, name = 'sidelog'): Kinds[Kind] {
    const found: unknown = this.objects.find((object) => object.kind === kind && object.metadata.name === name);
    if (found === undefined) throw new Error(`there is no ${kind} ${name}`);
    return found as Kinds[Kind];
  }

  get workload(): Kinds['StatefulSet' | 'Deployment']['spec'] {
    return this.get(this.names('Deployment').length > 0 ? 'Deployment' : 'StatefulSet').spec;
  }

  get pod(): PodSpec {
    return this.workload.template.spec;
  }

  get container(): Container {
    return (this.pod.initContainers ?? this.pod.containers)[0]!;
  }

  /** Returns the folder, with a file for each key. */
  mount(kind: 'Secret' | 'ConfigMap', name: string, folder = temporaryFolder()): string {
    for (const [key, value] of Object.entries(this.get(kind, name).data)) writeFileSync(join(folder, key), value, kind === 'Secret' ? 'base64' : 'utf8');
    return folder;
  }
}

/** The namespace of the switch, the kubelet and the clients. Nothing is added to the network of this host. */
const OUTSIDE = `slchart${process.pid}`;
const NETWORK = '10.0.0';
const NETWORK_6 = 'fd00::';
const namespaces: string[] = [];
const ip = (line: string): void => void execFileSync('ip', line.split(' '), { stdio: 'pipe' });

function addNamespace(name: string): void {
  ip(`netns add ${name}`);
  namespaces.push(name);
  ip(`-n ${name} link set lo up`);
}

/** False where the kernel has no IPv6. Needs `makeNetwork`. */
export function addIpv6(): boolean {
  const line = `-n ${OUTSIDE} addr add ${NETWORK_6}254/64 dev switch nodad`;
  return spawnSync('ip', line.split(' ')).status === 0;
}

/** False where that is not permitted. */
export function makeNetwork(): boolean {
  process.on('exit', () => namespaces.forEach((name) => spawnSync('ip', ['netns', 'delete', name])));
  try {
    addNamespace(OUTSIDE);
    ip(`-n ${OUTSIDE} link add switch up type bridge`);
    ip(`-n ${OUTSIDE} addr add ${NETWORK}.254/24 dev switch`);
    ip(`netns exec ${OUTSIDE} unshare --mount mount --bind /etc/hosts /etc/hosts`);
    return true;
  } catch {
    return false;
  }
}

export class Pod {
  readonly name: string;
  address = '';
  log = '';
  #container: Container;
  readonly #hosts: string;
  readonly #fromSecrets: Texts = {};
  /** Stands for the container's `/`. */
  readonly #root = temporaryFolder();
  #netns = '';
  #process: ChildProcess | null = null;

  constructor(name: string, release: Release, hosts: string) {
    this.name = name;
    this.#hosts = hosts;
    this.#container = release.container;
    for (const { secretRef } of this.#container.envFrom ?? []) {
      const { data } = release.get('Secret', secretRef.name);
      for (const [key, value] of Object.entries(data)) this.#fromSecrets[key] = atob(value);
    }
    for (const mount of this.#container.volumeMounts) {
      const folder = this.#root + mount.mountPath;
      const { configMap, secret } = release.pod.volumes.find((volume) => volume.name === mount.name) ?? {};
      mkdirSync(folder, { recursive: true });
      if (configMap) release.mount('ConfigMap', configMap.name, folder);
      if (configMap) this.#relocatePaths(`${folder}/settings.json`);
      if (secret) release.mount('Secret', secret.secretName, folder);
    }
  }

  /** Each start has a new address. The pod reaches the test's mocks at `sharedPorts` of its loopback. */
  async start(family: 4 | 6, sharedPorts: readonly number[]): Promise<void> {
    const number = namespaces.length;
    this.#netns = `${OUTSIDE}-${number}`;
    this.address = family === 4 ? `${NETWORK}.${number}` : `${NETWORK_6}${number}`;
    addNamespace(this.#netns);
    ip(`-n ${OUTSIDE} link add pod${number} up master switch type veth peer name eth0 netns ${this.#netns}`);
    ip(`-n ${this.#netns} addr add ${this.address}${family === 4 ? '/24' : '/64 nodad'} dev eth0`);
    ip(`-n ${this.#netns} link set eth0 up`);
    for (const port of sharedPorts) await shareLoopbackPort(this.#netns, port);
    const { command: program, args = [] } = this.#container;
    this.#process = spawnSidelog(args.map((arg) => this.#expand(arg)), { ...this.#inside, program });
    this.#process.stderr!.on('data', (chunk: Buffer) => (this.log += String(chunk)));
  }

  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    this.#process!.kill(signal);
    const code = await exitOf(this.#process!);
    ip(`-n ${this.#netns} link delete eth0`);
    return code;
  }

  /** The next start runs the container of `release`. The volume and the secrets stay, as in `helm upgrade`. */
  upgrade(release: Release): void {
    this.#container = release.container;
  }

  /** The folder that stands for the pod's volume. */
  get #volume(): string {
    return `${this.#root}/data`;
  }

  /** A bash command that runs its script's arguments in this pod, as `kubectl exec` does. */
  get execCommand(): string {
    const variables = Object.entries(this.#inside.env!).map(([name, value]) => `${name}=${quoted(value)}`);
    const withHosts = quoted(`mount --bind ${this.#hosts} /etc/hosts && exec "$0" "$@"`);
    return `${variables.join(' ')} ip netns exec ${this.#netns} unshare --mount sh -c ${withHosts} "\${@//\\/data/${this.#volume}}"`;
  }

  /** Returns a folder with what a disk snapshot of the running pod's volume would have. */
  snapshot(): string {
    const folder = temporaryFolder();
    this.#process!.kill('SIGSTOP');
    copyDirectory(this.#volume, folder);
    this.#process!.kill('SIGCONT');
    return folder;
  }

  /** Replaces the volume with an empty one, or with one from a snapshot. */
  wipe(snapshot?: string): void {
    rmSync(this.#volume, { recursive: true });
    mkdirSync(this.#volume);
    if (snapshot !== undefined) copyDirectory(snapshot, this.#volume);
  }

  /** Runs `sidelog ARGS` as `kubectl exec` does; with `env: {}` as another container of the pod. */
  exec(args: readonly string[], options?: RunOptions): Promise<RunResult> {
    return run(args.map((arg) => (arg.startsWith('/data/') ? this.#expand(arg) : arg)), { ...this.#inside, ...options });
  }

  /** The status of a GET from another host; 0 without an answer. */
  async get(port: number, path: string): Promise<number> {
    const program = ['curl', '--silent', '--noproxy', '*', '--max-time', '20', '--output', '/dev/null', '--write-out', '%{http_code}'];
    const host = this.address.includes(':') ? `[${this.address}]` : this.address;
    return Number((await run([`http://${host}:${port}${path}`], { program, netns: OUTSIDE })).stdout);
  }

  /** Resolves when each of its probes has passed. */
  async ready(): Promise<void> {
    const deadlineMs = performance.now() + 90_000;
    for (const probe of ['startupProbe', 'livenessProbe', 'readinessProbe'] as const) {
      if (this.#container[probe] === undefined) continue;
      const { port, path } = this.#container[probe].httpGet;
      while ((await this.get(port, path)) !== 200) {
        if (this.#process!.exitCode !== null || performance.now() > deadlineMs) throw new Error(`${probe} of ${this.name} fails: ${this.log}`);
        await new Promise((resolve) => setTimeout(resolve, 250));
      }
    }
  }

  get #inside(): RunOptions {
    const env = Object.fromEntries(this.#container.env.map(({ name, value = this.name }) => [name, this.#expand(value)]));
    return { env: { ...this.#fromSecrets, ...env }, netns: this.#netns, hosts: this.#hosts };
  }

  /** The settings name files of the container, which are below `#root` here. */
  #relocatePaths(file: string): void {
    writeFileSync(file, readFileSync(file, 'utf8').replaceAll('"/etc/sidelog/', `"${this.#root}/etc/sidelog/`));
  }

  #expand(text: string): string {
    return text.replaceAll('$(POD)', this.name).replace(/(?<=^|=)\//, `${this.#root}/`);
  }
}

/** The pods of a release, and their names. Needs `makeNetwork`. */
export class Pods {
  readonly all: readonly Pod[];
  readonly #hosts = join(temporaryFolder(), 'hosts');
  readonly #domain: string;
  readonly #sharedPorts: readonly number[];

  constructor(release: Release, sharedPorts: readonly number[] = []) {
    const { replicas, serviceName = 'sidelog-nodes' } = release.workload as Kinds['StatefulSet']['spec'];
    this.#sharedPorts = sharedPorts;
    this.#domain = `${serviceName}.shop.svc.cluster.local`;
    this.all = Array.from({ length: replicas }, (_, n) => new Pod(`sidelog-${n}`, release, this.#hosts));
    writeFileSync(this.#hosts, '');
  }

  /** Resolves when they are ready. */
  async start(pods = this.all, family: 4 | 6 = 4): Promise<void> {
    await Promise.all(pods.map((pod) => pod.start(family, this.#sharedPorts)));
    writeFileSync(this.#hosts, this.all.map(({ address, name }) => `${address} ${name}.${this.#domain} ${this.#domain} sidelog\n`).join(''));
    for (const pod of pods) await pod.ready();
  }

  /** Runs `sidelog ARGS` on another host, against the service for clients. */
  client(args: readonly string[], input = ''): Promise<RunResult> {
    return run([...args, '--to', 'sidelog:8400'], { input, netns: OUTSIDE, hosts: this.#hosts });
  }
}
