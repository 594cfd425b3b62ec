"""Sets up the OpenTelemetry SDK to print each span as a line of JSON."""

import json

from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import ConsoleSpanExporter, SimpleSpanProcessor


def format_span(span):
    fields = {
        "name": span.name,
        "trace": trace.format_trace_id(span.context.trace_id),
        "id": trace.format_span_id(span.context.span_id),
        "parent": span.parent and trace.format_span_id(span.parent.span_id),
        "kind": span.kind.name,
        "status": span.status.status_code.name,
        "events": [event.name for event in span.events],
        "attributes": dict(span.attributes),
    }
    return json.dumps(fields) + "\n"


provider = TracerProvider()
provider.add_span_processor(SimpleSpanProcessor(ConsoleSpanExporter(formatter=format_span)))
trace.set_tracer_provider(provider)
tracer = trace.get_tracer("app")
