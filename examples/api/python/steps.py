# Example of: TaskJob.step
import sidelog

queue = sidelog.Queue("checkouts", delay=0.01)


@queue.task
def checkout(order: int, job: sidelog.TaskJob) -> None:
    job.step("charge", lambda: print("charged order", order))
    if job.attempt == 1:
        raise ConnectionError("the mail server is down")
    print("sent the receipt in attempt", job.attempt)


if __name__ == "__main__":
    checkout.enqueue(7)
    queue.work(until_empty=True)
    queue.close()

# Output:
# charged order 7
# sent the receipt in attempt 2
