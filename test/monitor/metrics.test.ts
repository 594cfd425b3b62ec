// Compares the declarations of the metrics with what real nodes report.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { METRICS } from '../../src/monitor/metrics/scrape.ts';
import { metricsOf } from '../../src/monitor/metrics/table.ts';
import { MetricsText } from '../../src/monitor/metrics/text.ts';
import { metricFaults } from '../support/prometheus.ts';
import { endAll, skipUnless } from '../support/sidecar.ts';
import { scrape, startNodes } from './nodes.ts';

const test = suite('monitor/metrics');
test.after(endAll);

/** Returns `name{label,label}` for each sample. */
function shapesOf(text) {
  return text.match(/^\w.*/gm).map((line) => `${/^\w+/.exec(line)}{${line.match(/\w+(?==")/g) ?? ''}}`);
}

test('nodes report every declared metric with its declared labels, and nothing else', async () => {
  if (!skipUnless(process.platform === 'linux', 'metrics: only Linux reports file descriptors')) return;
  const scrapes = await Promise.all((await startNodes()).map(scrape));
  assert.equal(scrapes.flatMap(metricFaults), []);
  const reported = [...new Set(scrapes.flatMap(shapesOf))];
  const declared = METRICS.flatMap(({ name, type, labels }) =>
    type === 'histogram' ? [`${name}_bucket{le}`, `${name}_sum{}`, `${name}_count{}`] : `${name}{${labels}}`,
  );
  assert.equal(reported.sort(), declared.sort(), 'declare the metric, or use its feature in nodes.ts');
});

test('every help text is a sentence that needs no escaping', () => {
  for (const { name, help } of METRICS) assert.match(help, /^[A-Z\d][^\n\\|]+\.$/, name);
});

test('an unknown value has no sample, and a table without data is omitted', () => {
  const table = metricsOf((rows) => rows)
    .per(['log'], (rows) => rows)
    .gauge('lag', 'The lag.', ({ lag }) => lag);
  const text = new MetricsText();
  table.write(text, null);
  table.write(text, [
    { log: 'a', lag: 0 },
    { log: 'b', lag: null },
  ]);
  assert.is(String(text), '# HELP lag The lag.\n# TYPE lag gauge\nlag{log="a"} 0\n');
});

test.run();
