// JUnit XML for build servers: one testsuite per area.
import { outcomeOf } from '../engine/levels.ts';
import type { CaseResult, Report } from '../engine/result.ts';

export function escapeXml(text: string): string {
  // Control characters are not allowed in XML 1.0 at all.
  return text.replace(/[<>&"']/g, (char) => `&#${char.charCodeAt(0)};`).replace(/[^\t\n\r\x20-\ud7ff\ue000-\ufffd]/g, '?');
}

export function junitReport(report: Pick<Report, 'suite' | 'seconds' | 'cases'> & Partial<Pick<Report, 'summary' | 'verdict'>>): string {
  const areas = new Map<string, CaseResult[]>();
  for (const result of report.cases) {
    const area = result.id.split('/')[0]!;
    areas.set(area, [...(areas.get(area) ?? []), result]);
  }
  const suites = [...areas].map(([area, results]) => {
    const count = (test: (result: CaseResult) => boolean): number => results.filter(test).length;
    const attributes = `name="${escapeXml(area)}" tests="${results.length}" failures="${count(isFailure)}" errors="${count(({ status }) => status === 'error')}"`
      + ` skipped="${count(isSkipped)}" time="${(results.reduce((sum, { ms }) => sum + ms, 0) / 1000).toFixed(3)}"`;
    return `  <testsuite ${attributes}>\n${properties(report, results)}${results.map(testcase).join('')}  </testsuite>\n`;
  });
  return `<?xml version="1.0" encoding="UTF-8"?>\n<testsuites name="sidelog conformance ${escapeXml(report.suite)}" time="${report.seconds}">\n${suites.join('')}</testsuites>\n`;
}

/** The verdict, and the result of each profile that these cases belong to. */
function properties({ summary = [], verdict }: Partial<Report>, results: readonly CaseResult[]): string {
  if (verdict === undefined) return '';
  const own = summary.filter(({ profile }) => results.some((result) => result.profile === profile));
  const pairs = [['verdict', verdict || 'none'], ...own.map((one) => [`profile ${one.profile}`, outcomeOf(one)])];
  const lines = pairs.map(([name, value]) => `<property name="${escapeXml(name!)}" value="${escapeXml(value!)}"/>`);
  return `    <properties>${lines.join('')}</properties>\n`;
}

function isFailure({ status }: CaseResult): boolean {
  return status === 'fail' || status === 'flaky' || status === 'xpass';
}
function isSkipped({ status }: CaseResult): boolean {
  return status === 'skip' || status === 'disabled' || status === 'xfail' || status === 'inconclusive';
}

function testcase(result: CaseResult): string {
  const [area, slug] = result.id.split(/\/(.*)/) as [string, string];
  const open = `    <testcase classname="${escapeXml(area)}" name="${escapeXml(slug)}" time="${(result.ms / 1000).toFixed(3)}"`;
  if (isSkipped(result)) return `${open}><skipped message="${escapeXml(result.reason || result.status)}"/></testcase>\n`;
  if (!isFailure(result) && result.status !== 'error') return `${open}/>\n`;
  const tag = result.status === 'error' ? 'error' : 'failure';
  const body = [result.title, `requirements: ${result.reqs.join(' ')}`, `expected: ${result.expected ?? ''}`, `actual: ${result.actual ?? ''}`, result.repro ?? ''];
  return `${open}><${tag} type="${result.status}" message="${escapeXml(result.reason)}">${escapeXml(body.join('\n'))}</${tag}></testcase>\n`;
}
