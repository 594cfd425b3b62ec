// Replaces the outdated pods of the StatefulSet, one at a time, and never one that serves while another is
// down. Kubernetes' own rolling update does not wait for a pod with a lower ordinal when pods are managed in
// parallel, and deletes pods without asking the disruption budget.
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';

const STEP_MS = 2000;
const TIMEOUT_MS = 10_000;
const FIELD_MANAGER = 'sidelog-rollout';

const isReady = (pod) =>
  pod !== null &&
  pod.metadata.deletionTimestamp === undefined &&
  (pod.status.conditions ?? []).some(({ type, status }) => type === 'Ready' && status === 'True');

/** Takes a pod, or the template of the pods. In maintenance, a pod is ready although it runs no server. */
const isInMaintenance = ({ metadata }) => metadata.labels['sidelog/maintenance'] === 'true';

/** An unready server may still vote. */
function hasRunningServer({ status }) {
  const containers = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
  return containers.some(({ name, state }) => name === 'sidelog' && state.running !== undefined);
}

/**
 * What to do next: `{ done }`, `{ wait: reason }`, `{ evict: pod }` or `{ remove: pod }`. `pods` has an
 * element for each ordinal, null where the pod is missing.
 */
export function nextStep(set, pods) {
  const { observedGeneration, updateRevision, availableReplicas = 0 } = set.status;
  if (observedGeneration !== set.metadata.generation) return { wait: 'the StatefulSet has just changed' };
  const isOutdated = (pod) =>
    pod !== null && pod.metadata.labels['controller-revision-hash'] !== updateRevision;
  const down = pods.filter((pod) => !isReady(pod));
  // An upgrade may be the cure for a broken pod. It is replaced where that takes nothing more away.
  const costsNothing = (pod) => !hasRunningServer(pod) || down.length === 1 || down.length === pods.length;
  const isLeaving = (pod) => pod?.metadata.deletionTimestamp !== undefined;
  // Maintenance stops all servers at once, and afterwards none can become ready without the others.
  const isSwitching = (pod) => isInMaintenance(set.spec.template) || isInMaintenance(pod);
  const switching = pods.findLast((pod) => isOutdated(pod) && !isLeaving(pod) && isSwitching(pod));
  if (switching !== undefined) return { remove: switching };
  const broken = down.findLast((pod) => isOutdated(pod) && !isLeaving(pod) && costsNothing(pod));
  if (broken !== undefined) return { remove: broken };
  if (down.length > 0) {
    const names = pods.flatMap((pod, ordinal) => (isReady(pod) ? [] : [`${set.metadata.name}-${ordinal}`]));
    return { wait: `not ready: ${names.join(', ')}` };
  }
  const outdated = pods.findLast(isOutdated);
  if (outdated === undefined) return { done: true };
  if (availableReplicas !== pods.length) return { wait: 'a pod has not been ready for minReadySeconds yet' };
  return { evict: outdated };
}

/** Resolves with the answer of the API server, or null for 404. */
function callApi(method, path, body) {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port, ACCOUNT_DIR } = process.env;
  // The token is renewed while the pod runs.
  const token = readFileSync(`${ACCOUNT_DIR}/token`, 'utf8').trim();
  const text = body === undefined ? '' : JSON.stringify(body);
  const headers = {
    authorization: `Bearer ${token}`,
    'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
    'content-length': Buffer.byteLength(text),
  };
  const ca = readFileSync(`${ACCOUNT_DIR}/ca.crt`);
  const options = { host, port, method, path, headers, ca, signal: AbortSignal.timeout(TIMEOUT_MS) };
  return new Promise((resolve, reject) => {
    request(options, resolve).on('error', reject).end(text);
  }).then(async (response) => {
    const answer = JSON.parse(Buffer.concat(await response.toArray()).toString());
    if (response.statusCode === 404) return null;
    if (response.statusCode >= 300) throw new Error(answer.message);
    return answer;
  });
}

/** The patch that a StatefulSet with a rolling update still needs to become one with OnDelete, or null. */
export function conversionOf({ spec, metadata: { managedFields = [], resourceVersion } }) {
  if (spec.updateStrategy.type !== 'OnDelete') {
    return { spec: { updateStrategy: { type: 'OnDelete', rollingUpdate: null } } };
  }
  // A field that this job owned would be a conflict for Helm's next server-side apply.
  const others = managedFields.filter(({ manager }) => manager !== FIELD_MANAGER);
  const isOwner = others.length > 0 && others.length < managedFields.length;
  return isOwner ? { metadata: { managedFields: others, resourceVersion } } : null;
}

/** Takes one step. Resolves with what it did, or null when all pods are up to date. */
async function advance(namespace, name) {
  const podsPath = `/api/v1/namespaces/${namespace}/pods`;
  const setPath = `/apis/apps/v1/namespaces/${namespace}/statefulsets/${name}`;
  const set = await callApi('GET', setPath);
  if (set === null) return 'waiting: there is no StatefulSet yet';
  const conversion = conversionOf(set);
  if (conversion !== null) {
    await callApi('PATCH', `${setPath}?fieldManager=${FIELD_MANAGER}`, conversion);
    return 'changing the update strategy to OnDelete';
  }
  const names = Array.from({ length: set.spec.replicas }, (_, ordinal) => `${name}-${ordinal}`);
  const pods = await Promise.all(names.map((pod) => callApi('GET', `${podsPath}/${pod}`)));
  const { done, wait, evict, remove } = nextStep(set, pods);
  if (done) return null;
  if (wait !== undefined) return `waiting: ${wait}`;
  const { name: pod, uid, resourceVersion } = (evict ?? remove).metadata;
  // Only the pod as it was judged: not its successor, nor one that has recovered since.
  const deleteOptions = { preconditions: { uid, resourceVersion } };
  if (evict === undefined) {
    await callApi('DELETE', `${podsPath}/${pod}`, deleteOptions);
  } else {
    // An eviction counts against the disruption budget, so it cannot coincide with the drain of a host.
    const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: pod }, deleteOptions };
    await callApi('POST', `${podsPath}/${pod}/eviction`, eviction);
  }
  return `replacing ${pod}`;
}

async function rollOut(namespace, name) {
  for (let last = ''; ; await sleep(STEP_MS)) {
    const said = await advance(namespace, name).catch((error) => `waiting: ${error.message}`);
    if (said === null) return console.log('all pods are up to date');
    if (said !== last) console.log(said);
    last = said;
  }
}

if (process.argv[2] === 'run') {
  // Process 1 of a container has no default action for signals.
  process.on('SIGTERM', () => process.exit(1));
  await rollOut(process.argv[3], process.argv[4]);
}
