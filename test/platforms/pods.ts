// Writes static pods for the guest's kubelet: the manual's sidecar, beside an app and a job, and the chart's pod.
// A static pod cannot use secrets or claims, so those become host paths and an emptyDir.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseManifests, Release } from '../deploy/chart.ts';
import { blocksOf } from '../support/manual.ts';

const IMAGE = { image: 'sidelog:latest', imagePullPolicy: 'Never' };
const FIRST_APPEND = String.raw`append() {
  exec 3<> /dev/tcp/127.0.0.1/8400
  printf 'POST /v1/logs/default/records?format=lines HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx' >&3
  read -r line <&3
  echo "$1 $line"
}
append first`;
const JOB = { name: 'app', ...IMAGE, command: ['bash', '-c', FIRST_APPEND] };
const APP = {
  ...JOB,
  command: ['bash', '-c', `${FIRST_APPEND}; trap "sleep 5; append last; exit" TERM; sleep 3600 & wait`],
};

export function addPods(directory: string): void {
  const [documented] = parseManifests(
    blocksOf('docs/operating/deploying.md', 'yaml', 'A Kubernetes sidecar')[0],
  );
  Object.assign(documented.initContainers[0], IMAGE);
  const sidecar = { ...documented, volumes: [{ name: 'log', emptyDir: {} }], containers: [APP] };
  const job = { ...sidecar, containers: [JOB], restartPolicy: 'Never' };
  for (const [name, spec] of Object.entries({ sidecar, job, chart: podOfChart(directory) })) {
    const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec };
    writeFileSync(join(directory, `${name}.json`), JSON.stringify(pod));
  }
}

function podOfChart(directory: string): object {
  const release = new Release({
    replicas: 1,
    app: { containers: [APP] },
    image: { tag: 'latest', pullPolicy: 'Never' },
    resources: { limits: { memory: '256Mi' } },
  });
  const volumes = release.pod.volumes.map(({ name, secret, configMap }) => {
    const { data } = secret
      ? release.get('Secret', secret.secretName)
      : release.get('ConfigMap', configMap!.name);
    mkdirSync(join(directory, name));
    for (const [key, value] of Object.entries(data))
      writeFileSync(join(directory, name, key), secret ? Buffer.from(value, 'base64') : value);
    return { name, hostPath: { path: `/files/${name}` } };
  });
  const nodes = 'sidelog-nodes.shop.svc.cluster.local';
  return {
    ...release.pod,
    volumes: [...volumes, { name: 'sidelog-data', emptyDir: {} }],
    hostAliases: [{ ip: '127.0.0.1', hostnames: [nodes, `chart-edge.${nodes}`] }],
  };
}
