// Checks docs/reference/capabilities.md: runs each row and rule through each adapter against the built server.
// `node conformance/clients/run.mjs --capabilities` starts this.
import assert from 'node:assert/strict';
import { build } from 'esbuild';
import { connect } from '../../src/client/client.ts';
import { endAll, serve } from '../../test/support/sidecar.ts';
import { parseArgs, UsageError } from '../cli/args.ts';
import { Adapter, type Program } from '../clients/adapter.ts';
import { COMPACTION_CHECKS } from '../clients/capabilities/compaction.ts';
import { JOB_CHECKS } from '../clients/capabilities/jobs.ts';
import { LOG_CHECKS } from '../clients/capabilities/logs.ts';
import { claimsFor, INTERFACES, unusedCalls } from '../clients/capabilities/manual.ts';
import { RULE_CHECKS } from '../clients/capabilities/rules.ts';
import { SCHEDULE_CHECKS } from '../clients/capabilities/schedules.ts';
import { Session, type Target } from '../clients/capabilities/session.ts';
import { Journal } from '../clients/journal.ts';
import { endInOrder } from '../engine/ending.ts';
import { LIBRARIES } from './client-builds.ts';

const CHECKS = { ...LOG_CHECKS, ...COMPACTION_CHECKS, ...JOB_CHECKS, ...SCHEDULE_CHECKS, ...RULE_CHECKS };
const counts = { passed: 0, failed: 0 };

async function buildAdapter(language: string): Promise<Program> {
  if (language !== 'http') return LIBRARIES[language]!.build([]);
  const outfile = 'build/conformance/clients/http.cjs';
  await build({
    entryPoints: ['conformance/clients/adapters/http.ts'],
    outfile,
    bundle: true,
    platform: 'node',
  });
  return { command: [process.execPath, outfile] };
}

async function checkInterface(language: string, target: Target): Promise<void> {
  const claims = claimsFor(language);
  // Every claim of the manual must have a check, and every check must have a claim.
  assert.deepEqual(claims.map(({ title }) => title).sort(), Object.keys(CHECKS).sort());
  const journal = new Journal();
  const adapter = new Adapter(await buildAdapter(language), journal);
  await new Session(adapter, journal, target, '').call('connect', { addresses: [target.address] });
  for (const [i, { title, calls }] of claims.filter(({ applies }) => applies).entries()) {
    journal.lines.length = 0;
    try {
      await CHECKS[title]!(new Session(adapter, journal, target, `${language}-${i}-log`));
      const unused = unusedCalls(language, calls);
      assert.ok(unused.length === 0, `the manual names ${unused.join(', ')}, which the adapter does not use`);
      counts.passed++;
    } catch (error) {
      counts.failed++;
      console.log(
        [`FAIL ${language}, ${title}: ${(error as Error).message}`, ...journal.lines.slice(-6)].join(
          '\n    ',
        ),
      );
    }
  }
  await adapter.end();
}

endInOrder(1);
try {
  const { words } = parseArgs(process.argv.slice(2), [], ['capabilities'], INTERFACES.length);
  const unknown = words.find((word) => !INTERFACES.includes(word));
  if (unknown !== undefined)
    throw new UsageError(`the interface must be one of ${INTERFACES.join(', ')}, not ${unknown}`);
  const { address } = await serve();
  const target = { address, admin: await connect(address) };
  await Promise.all(
    (words.length > 0 ? words : INTERFACES).map((language) => checkInterface(language, target)),
  );
  console.log(`${counts.passed} passed, ${counts.failed} failed, 0 skipped`);
  process.exitCode = counts.failed > 0 ? 1 : 0;
} catch (error) {
  console.error((error as Error).message);
  process.exitCode = 2;
}
await endAll();
process.exit();
