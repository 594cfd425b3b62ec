# Example of: Queue.output, TaskJob.emit
import sidelog

queue = sidelog.Queue("exports")


@queue.task
def render(pages: int, job: sidelog.TaskJob) -> None:
    for page in range(1, pages + 1):
        job.emit(f"page {page}")


if __name__ == "__main__":
    job = render.enqueue(2)
    worker = queue.worker(until_empty=True).start()
    for event in queue.output(job.id):
        if event.type == "value":
            print(event.value)
    worker.join()
    queue.close()

# Output:
# page 1
# page 2
