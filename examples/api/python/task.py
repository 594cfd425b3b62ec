# Example of: Queue.task, Task.enqueue
import sidelog

queue = sidelog.Queue("greetings", results=3600)


@queue.task
def greet(name: str) -> str:
    return f"Hello, {name}"


if __name__ == "__main__":
    job = greet.enqueue("world", key="acme")
    queue.work(until_empty=True)  # A worker usually has its own process.
    print(greet.result(job.id))
    queue.close()

# Output:
# Hello, world
