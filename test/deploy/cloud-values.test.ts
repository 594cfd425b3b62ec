// The chart's documented values for GKE and AKS, as helm renders them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { blocksOf } from '../support/manual.ts';
import { hasProgram, skipUnless } from '../support/sidecar.ts';
import { helm, parseManifests } from './chart.ts';

const test = suite('deploy/cloud-values');

function render(scheme: string) {
  const [values] = parseManifests(
    blocksOf('deploy/helm/README.md', 'yaml').find((text) => text.includes(scheme)),
  );
  const objects = parseManifests(helm(['template', 'sidelog', 'deploy/helm'], values));
  const account = objects.find(({ kind }) => kind === 'ServiceAccount').metadata;
  const { metadata, spec } = objects.find(({ kind }) => kind === 'Deployment').spec.template;
  assert.is(spec.serviceAccountName, account.name);
  const env = Object.fromEntries(spec.containers[0].env.map(({ name, value }) => [name, value]));
  return { account, labels: metadata.labels, env };
}

test('the pod gets the account, label and variables that its workload identity needs', () => {
  if (!skipUnless(hasProgram('helm'), 'there is no helm')) return;
  assert.is(render('gs://').env.GCE_METADATA_HOST, 'metadata.google.internal');
  const { account, labels, env } = render('az://');
  assert.is(account.annotations['azure.workload.identity/client-id'], 'CLIENT_ID');
  assert.is(labels['azure.workload.identity/use'], 'true');
  assert.is(env.AZURE_STORAGE_ACCOUNT, 'acmestorage');
});

test.run();
