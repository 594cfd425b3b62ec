"""Follows a stream with the official Python client, and prints each piece of text and the end as JSON."""

import json
import sys

from durable_streams import stream

try:
    with stream(sys.argv[1], offset="-1", live="sse") as response:
        for text in response.iter_text():
            print(json.dumps({"text": text}), flush=True)
except Exception as error:
    print(json.dumps({"error": type(error).__name__}))
