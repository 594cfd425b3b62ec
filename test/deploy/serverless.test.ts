// Validates the examples for Cloud Run and ECS against the schemas of those services, which `.ci/long` fetches. It also
// checks the rules that the services state only in prose, and that sidelog's settings fit them.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CACHE } from '../../.ci/cache.mjs';
import { loadSettings, type Settings, unknownVariables } from '../../src/start/config.ts';
import { hasProgram, skipUnless } from '../support/sidecar.ts';
import { parseManifests } from './chart.ts';

const test = suite('deploy/serverless');
const SCHEMAS = join(CACHE, 'serverless');
const MIB = 1024 * 1024;
/** After SIGTERM, a sidecar serves its app for this long before its grace period begins. */
const LINGER_MS = 5_000;

const readJson = (path: string) => JSON.parse(readFileSync(path, 'utf8'));
const hasHelm = (): boolean => skipUnless(hasProgram('helm'), 'there is no helm');
const hasSchemas = (): boolean =>
  skipUnless(existsSync(join(SCHEMAS, 'ecs.json')), 'the schemas are not fetched');
const readService = () => parseManifests(readFileSync('deploy/cloud-run/service.yaml', 'utf8'))[0];

function hasType(value: unknown, type: string): boolean {
  if (['integer', 'long'].includes(type)) return Number.isInteger(value);
  if (['array', 'list'].includes(type)) return Array.isArray(value);
  if (['object', 'structure', 'map'].includes(type)) return value?.constructor === Object;
  return typeof value === type;
}

/** Returns the path of each violation of a schema in Google's discovery format. */
function googleFaults(schemas, given, value, path = ''): string[] {
  const schema = schemas[given?.$ref] ?? given;
  const isUnsupported = given?.deprecated || given?.readOnly || /^Not supported/.test(given?.description);
  if (schema === undefined || isUnsupported || !hasType(value, schema.type)) return [path];
  if (typeof value !== 'object') return schema.enum?.includes(value) === false ? [path] : [];
  return Object.entries(value).flatMap(([key, item]) =>
    googleFaults(
      schemas,
      schema.items ?? schema.properties?.[key] ?? schema.additionalProperties,
      item,
      `${path}/${key}`,
    ),
  );
}

/** The same for a shape of Amazon's service model. */
function amazonFaults(shapes, member, value, path = ''): string[] {
  const shape = shapes[member?.shape];
  if (shape === undefined || member.deprecated || !hasType(value, shape.type)) return [path];
  if (typeof value !== 'object') return shape.enum?.includes(value) === false ? [path] : [];
  const missing = (shape.required ?? []).filter((key: string) => !(key in value));
  return Object.entries(value)
    .flatMap(([key, item]) =>
      amazonFaults(shapes, shape.member ?? shape.value ?? shape.members[key], item, `${path}/${key}`),
    )
    .concat(missing.map((key: string) => `${path}/${key}`));
}

function settingsOf(variables: readonly { name: string; value: string }[]): Settings {
  const env = Object.fromEntries(variables.map(({ name, value }) => [name, value]));
  assert.equal(unknownVariables(env), []);
  return loadSettings({}, env);
}

function assertReaches(appVariables: readonly object[], { listen }: Settings): void {
  assert.equal(appVariables, [{ name: 'SIDELOG_TO', value: `${listen.host}:${listen.port}` }]);
}

test('the service of Cloud Run matches its schema, and a wrong one does not', () => {
  if (!hasHelm() || !hasSchemas()) return;
  const { schemas } = readJson(join(SCHEMAS, 'run.v1.json'));
  const service = readService();
  assert.equal(googleFaults(schemas, schemas.Service, service), []);
  const known: string = schemas.ObjectMeta.properties.annotations.description;
  for (const key of Object.keys(service.spec.template.metadata.annotations)) {
    assert.ok(known.includes(`\`${key}\`: Revision`), key);
  }
  service.spec.template.spec.containers[1].startupProbe = { exec: {}, period: 2, timeoutSeconds: '1' };
  const faults = googleFaults(schemas, schemas.Service, service).map((path) => path.split('/').at(-1));
  assert.equal(faults, ['exec', 'period', 'timeoutSeconds']);
});

test("the sidecar fits Cloud Run's probes, memory and shutdown", () => {
  if (!hasHelm()) return;
  const { metadata, spec } = readService().spec.template;
  const [app, sidelog] = spec.containers;
  const settings = settingsOf(sidelog.env);
  assertReaches(app.env, settings);
  assert.equal(JSON.parse(metadata.annotations['run.googleapis.com/container-dependencies']), {
    [app.name]: [sidelog.name],
  });
  assert.is(sidelog.ports, undefined);
  for (const { httpGet, timeoutSeconds, periodSeconds, failureThreshold } of [
    sidelog.startupProbe,
    sidelog.livenessProbe,
  ]) {
    assert.equal(settings.metricsListen, { host: '0.0.0.0', port: httpGet.port });
    assert.ok(timeoutSeconds < periodSeconds && periodSeconds * failureThreshold <= 240);
  }
  assert.ok(
    settings.memoryBudget! < Number(/^(\d+)Gi$/.exec(sidelog.resources.limits.memory)![1]) * 1024 * MIB,
  );
  assert.ok(LINGER_MS + settings.shutdownGrace < 10_000);
});

test('the task definition and the service of ECS match its model, and a wrong one does not', () => {
  if (!hasSchemas()) return;
  const { shapes, operations } = readJson(join(SCHEMAS, 'ecs.json'));
  const task = readJson('deploy/ecs/task-definition.json');
  assert.equal(amazonFaults(shapes, operations.RegisterTaskDefinition.input, task), []);
  assert.equal(amazonFaults(shapes, operations.CreateService.input, readJson('deploy/ecs/service.json')), []);
  task.containerDefinitions[0].dependsOn = [{ container: 'sidelog', condition: 'READY' }];
  const faults = amazonFaults(shapes, operations.RegisterTaskDefinition.input, task);
  assert.equal(
    faults.map((path) => path.split('/').at(-1)),
    ['container', 'condition', 'containerName'],
  );
});

test("the sidecar fits Fargate's health check, memory and shutdown", () => {
  const [app, sidelog] = readJson('deploy/ecs/task-definition.json').containerDefinitions;
  const settings = settingsOf(sidelog.environment);
  assertReaches(app.environment, settings);
  assert.equal(app.dependsOn, [{ containerName: sidelog.name, condition: 'HEALTHY' }]);
  const { command, interval, timeout, retries, startPeriod } = sidelog.healthCheck;
  const [, inImage] = /^HEALTHCHECK .* CMD (.*)$/m.exec(readFileSync('deploy/docker/Dockerfile', 'utf8'))!;
  assert.equal(command, ['CMD', ...JSON.parse(inImage!)]);
  assert.ok(interval >= 5 && timeout <= 60 && retries <= 10 && startPeriod <= 300);
  assert.ok(sidelog.startTimeout <= 120 && sidelog.stopTimeout <= 120);
  assert.ok(settings.memoryBudget! < sidelog.memory * MIB);
  assert.ok(LINGER_MS + settings.shutdownGrace < 1000 * sidelog.stopTimeout);
});

test.run();
