"""The limit on concurrent appends."""

import asyncio
import math
import time

import pytest

from sidelog._core.errors import TimedOut
from sidelog._io.permits import Permits


async def queued(permits, deadline=math.inf):
    """Returns a task that is waiting for a permit."""
    task = asyncio.ensure_future(permits.acquire(deadline))
    await asyncio.sleep(0)
    assert not task.done()
    return task


async def assert_one_is_free(permits):
    await permits.acquire(time.monotonic())
    with pytest.raises(TimedOut):
        await permits.acquire(time.monotonic())


def test_a_new_caller_does_not_overtake_one_that_has_not_resumed_yet():
    async def main():
        permits, admitted = Permits(2), []

        async def enter(name):
            await permits.acquire(math.inf)
            admitted.append(name)

        await enter("first")
        await enter("second")
        third = asyncio.ensure_future(enter("third"))
        await asyncio.sleep(0)
        assert admitted == ["first", "second"]
        permits.release()
        permits.release()
        await enter("fourth")
        await third
        assert admitted == ["first", "second", "third", "fourth"]

    asyncio.run(main())


def test_a_caller_that_times_out_takes_no_permit():
    async def main():
        permits = Permits(1)
        await assert_one_is_free(permits)
        permits.release()
        await assert_one_is_free(permits)

    asyncio.run(main())


@pytest.mark.parametrize("is_granted", [False, True])
def test_the_permit_of_a_canceled_caller_goes_to_the_next(is_granted):
    async def main():
        permits = Permits(1)
        await permits.acquire(math.inf)
        canceled = await queued(permits)
        following = await queued(permits, time.monotonic() + 60)
        if is_granted:
            permits.release()
        canceled.cancel()
        if not is_granted:
            permits.release()
        await following
        assert canceled.cancelled()
        permits.release()
        await assert_one_is_free(permits)

    asyncio.run(main())
