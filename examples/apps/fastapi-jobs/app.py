"""A link checker. Routes enqueue the checks, and a worker on the same event loop runs them."""

import os
from contextlib import asynccontextmanager

import httpx
import sidelog
from fastapi import FastAPI, HTTPException
from pydantic import HttpUrl, NonNegativeInt

queue = sidelog.AsyncQueue("checks", max_attempts=5, results=86400)  # Connects to SIDELOG_TO.
http = httpx.AsyncClient(timeout=30)


@queue.task
async def check(url: str) -> dict[str, int]:
    response = await http.get(url)  # After an exception, sidelog retries the job.
    return {"status": response.status_code, "bytes": len(response.content)}


check.cron("0 3 * * *", os.environ["NIGHTLY_URL"], name="nightly")


@asynccontextmanager
async def lifespan(app: FastAPI):
    # Docker kills a container 10 s after SIGTERM, so the worker returns unfinished jobs before that.
    async with http, queue.worker(parallel=10, shutdown_timeout=5):
        yield
    await queue.close()


app = FastAPI(lifespan=lifespan)


@app.post("/checks", status_code=202)
async def enqueue(tenant: str, url: HttpUrl):
    job = await check.enqueue(str(url), key=tenant)  # When this returns, the job is on disk.
    return {"location": f"/checks/{job.id}"}


@app.get("/checks/{job_id}")
async def status(job_id: str, wait: NonNegativeInt = 0):
    try:
        job = await queue.wait(job_id, max_wait=wait)
    except sidelog.UnknownJob as error:
        raise HTTPException(404) from error
    return {"state": job.state, "result": job.result}
