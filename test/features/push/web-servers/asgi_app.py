"""A Starlette application. The job's value selects what the handler does."""

import asyncio

from starlette.applications import Starlette
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route


async def progress(fails):
    for _ in range(20):
        yield b"." * 65536
        await asyncio.sleep(0.02)
    if fails:
        raise RuntimeError("failed while streaming")
    print("stream finished", flush=True)


async def handle(request):
    job = await request.body()
    if job == b"fail":
        raise RuntimeError("failed")
    return StreamingResponse(progress(job == b"stream-fail")) if job.startswith(b"stream") else Response()


app = Starlette(routes=[Route("/", handle, methods=["POST"])])
