// An app or a worker on the queue of docs/guides/tasks.md. It prints each span as a line of JSON.
import { SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import { NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { JobError } from 'sidelog';
import { queue } from './tasks.ts';

function printSpans([span], done) {
  const fields = {
    name: span.name,
    trace: span.spanContext().traceId,
    id: span.spanContext().spanId,
    parent: span.parentSpanContext?.spanId ?? null,
    kind: SpanKind[span.kind],
    status: SpanStatusCode[span.status.code],
    events: span.events.map(({ name }) => name),
    attributes: span.attributes,
  };
  console.log(JSON.stringify(fields));
  done({ code: 0 });
}

new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor({ export: printSpans })] }).register();
const tracer = trace.getTracer('app');

let snoozes = 0;

const report = queue.task('report', async (scenario, job) => {
  if (scenario === 'retried' && job.attempt === 1) throw new Error('the database is down');
  if (scenario === 'snoozed' && snoozes++ === 0)
    throw new JobError('later', { action: 'snooze', delayMs: 1 });
  await job.step('query', () => tracer.startSpan(`query ${scenario}`).end());
});

function request(scenario, options) {
  return tracer.startActiveSpan(`request ${scenario}`, async (span) => {
    const job = await report.enqueue(scenario, options);
    span.setAttribute('job', job.id).end();
    return job;
  });
}

if (process.argv[2] === 'worker') {
  process.once('SIGTERM', () => queue.close());
  // Jobs must not inherit the span in which their worker started.
  await tracer.startActiveSpan('startup', () => queue.work({ parallel: 2 }));
} else {
  const jobs = await Promise.all([
    request('plain'),
    request('retried'),
    request('snoozed'),
    request('delayed', { afterMs: 200 }),
  ]);
  jobs.push(await report.enqueue('untraced'));
  for (const { id } of jobs) await report.result(id);
}
