"""Runs one job with the installed wheel, and prints its value."""

import sidelog

with sidelog.connect() as client:
    client.ensure_group("default", "trial")
    client.append("default", {"value": 42})
    client.work("default", "trial", lambda job: print(job.json()["value"]), until_empty=True)
