// Generates the Java, Rust, Ruby and PHP clients from /v1/openapi-codegen.json with the generator's defaults,
// and runs a job with each. `fetch_codegen` in .ci/fetch/codegen.sh installs the programs.
//
//   node test/external/codegen/run.mjs --generator JAR [--language NAME]
//
// Maven and Cargo download the dependencies that the generated projects declare. Rust's build is cached in the
// folder of the jar. Ends with `N passed, N failed`.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { appendFileSync, cpSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readOptions } from '../../support/run-options.mjs';
import { fileWith, home, judge, Sidecar, start } from '../forwards/harness.mjs';

const TIME_MS_MAX = 1_800_000;
const QUICK_JVM = '-XX:TieredStopAtLevel=1';
const ONLY_CODE = ['--global-property', 'apiTests=false,modelTests=false,apiDocs=false,modelDocs=false'];

/** What every program prints. Each one works on a log that is named after its language. */
const EXPECTED = `budget 8589934592
appended 0
scheduled 1
claimed tea ada task=brew
settled ok
job done served
binary /w==
error 404
`;

const beside = (name) => fileURLToPath(new URL(name, import.meta.url));

/** Each function builds the program in the generated project, runs it, and returns its output. */
const LANGUAGES = {
  async ruby(folder, url) {
    const guide = readFileSync(beside('../../../docs/guides/http.md'), 'utf8');
    const example = /```ruby\n(.*?)```/s.exec(guide)[1].replace('127.0.0.1:8400', new URL(url).host);
    assert.equal(await outputOf(folder, 'ruby', ['-I', 'lib', '-e', example]), 'tea\nok\n');
    return outputOf(folder, 'ruby', ['-I', 'lib', beside('job.rb'), url]);
  },
  php: (folder, url) => outputOf(folder, 'php', [beside('job.php'), url]),
  async java(folder, url) {
    await outputOf(folder, 'mvn', ['-B', '-q', 'dependency:copy-dependencies', '-DoutputDirectory=lib']);
    const sources = readdirSync(folder, { recursive: true }).filter((name) => name.endsWith('.java'));
    const classPath = ['-cp', `out${delimiter}lib/*`];
    const flags = [`-J${QUICK_JVM}`, '-encoding', 'UTF-8', '-d', 'out', ...classPath];
    await outputOf(folder, 'javac', [...flags, ...sources, beside('RunJob.java')]);
    return outputOf(folder, 'java', [QUICK_JVM, ...classPath, 'RunJob', url]);
  },
  rust(folder, url) {
    cpSync(beside('job.rs'), join(folder, 'examples/job.rs'));
    appendFileSync(
      join(folder, 'Cargo.toml'),
      '\n[dev-dependencies]\ntokio = { version = "1", features = ["rt"] }\n',
    );
    const build = [
      '--target-dir',
      join(dirname(generator), 'rust-target'),
      '--config',
      'profile.dev.debug=0',
    ];
    return outputOf(folder, 'cargo', ['run', '--quiet', ...build, '--example', 'job', url]);
  },
};

const options = readOptions({
  name: 'codegen',
  usage: 'usage: node test/external/codegen/run.mjs --generator JAR [--language java|rust|ruby|php]',
  options: { generator: { type: 'string', default: '' }, language: { type: 'string', default: '' } },
  isValid: ({ generator, language }) => existsSync(generator) && (language === '' || language in LANGUAGES),
});
const generator = resolve(options.generator);

async function outputOf(cwd, program, args) {
  const child = start(program, args, { cwd });
  const textOf = async (stream) => Buffer.concat(await stream.toArray()).toString();
  const [stdout, stderr, [code]] = await Promise.all([
    textOf(child.stdout),
    textOf(child.stderr),
    once(child, 'close'),
  ]);
  assert.equal(code, 0, `${program} exited with ${code}:\n${stdout.slice(-600)}${stderr.slice(0, 1200)}`);
  return stdout;
}

const sidecar = new Sidecar('data', '{}');
await sidecar.restart();
const url = `http://${sidecar.address}`;
const document = await (await fetch(`${url}/v1/openapi-codegen.json`)).text();
const input = fileWith('openapi.json', document);

async function runJob(language) {
  const generate = ['generate', '-i', input, '-g', language, '-o', language, ...ONLY_CODE];
  await outputOf(home, 'java', [QUICK_JVM, '-jar', generator, ...generate]);
  assert.equal(await LANGUAGES[language](join(home, language), url), EXPECTED);
}

const chosen = options.language === '' ? Object.keys(LANGUAGES) : [options.language];
const cases = chosen.map((language) => [
  `the generated ${language} client runs a job`,
  () => runJob(language),
]);
await judge(Object.fromEntries(cases), TIME_MS_MAX);
