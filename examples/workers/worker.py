# A worker: python3 worker.py LOG GROUP. Put your own code in handle().
import os
import sys

# The next line is not needed once the library is installed.
sys.path.append(os.path.join(os.path.dirname(__file__), "../clients"))
import sidelog


def handle(job):  # The handler has no time limit. If it raises an exception, the job is retried.
    print("sent", job.json()["to"], flush=True)


if __name__ == "__main__":  # The processes of a process pool import this file too.
    if len(sys.argv) != 3:
        sys.exit("usage: worker.py LOG GROUP")
    try:
        sidelog.connect(wait=0).work(sys.argv[1], sys.argv[2], handle)  # Until SIGTERM or Ctrl-C.
    except sidelog.Error as error:
        sys.exit(f"worker: {error}")
