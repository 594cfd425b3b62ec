"""Queues and tasks, in the format of docs/reference/tasks.md.

The logic consists of coroutines on a session's event loop. `AsyncQueue` awaits them, and `Queue` sends them
to its client's I/O thread. The application's functions, schemas and hooks never run in that thread.
"""
