# Example of: AsyncQueue.worker, AsyncTask.enqueue
import asyncio

import sidelog

queue = sidelog.AsyncQueue("words", results=3600)


@queue.task
async def count(text: str) -> int:
    return len(text.split())


async def main() -> None:
    async with queue.worker(parallel=10):
        job = await count.enqueue("a durable log")
        print(await count.result(job.id))
    await queue.close()


if __name__ == "__main__":
    asyncio.run(main())

# Output:
# 3
