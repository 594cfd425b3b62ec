# Example of: Queue.testing
import sidelog

queue = sidelog.Queue("math", results=3600)


@queue.task
def double(value: int) -> int:
    return value * 2


with queue.testing() as test_queue:
    job = double.enqueue(21, after=600)
    test_queue.run()  # The test mode ignores delays.
    print(double.result(job.id))

# Output:
# 42
