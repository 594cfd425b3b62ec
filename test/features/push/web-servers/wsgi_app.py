"""A WSGI application whose jobs take one second."""

import time


def app(environ, start_response):
    environ["wsgi.input"].read()
    time.sleep(1)
    start_response("200 OK", [])
    return [b"done"]
