"""A Dramatiq app with its SQS broker, against the server at AWS_ENDPOINT_URL."""

import threading
import time
import unittest

import dramatiq
from dramatiq_sqs import SQSBroker

broker = SQSBroker(namespace="dramatiq", dead_letter=True, tags={"team": "shop"})
dramatiq.set_broker(broker)
runs = []
may_finish = threading.Event()


@dramatiq.actor(max_retries=1, min_backoff=1000, max_backoff=1000)
def ship(order):
    runs.append((order, time.time()))
    if order == "slow":
        may_finish.wait(60)
    if order == "poison":
        raise ValueError("it cannot be shipped")


def times_of(order):
    return [at for name, at in runs if name == order]


class Dramatiq(unittest.TestCase):
    def test_messages_are_delayed_retried_and_dead_lettered(self):
        orders = [f"plain-{number}" for number in range(20)]
        for order in ["slow", "poison", *orders]:
            ship.send(order)
        sent_at = time.time()
        ship.send_with_options(args=("later",), delay=1000)
        worker = dramatiq.Worker(broker, worker_threads=4, worker_timeout=1000)
        worker.start()
        self.addCleanup(worker.stop)
        self.addCleanup(may_finish.set)

        [dead] = broker.dead_letter_queues["default"].receive_messages(WaitTimeSeconds=20)
        self.assertTrue(dead.body)
        may_finish.set()
        broker.join("default", timeout=60)
        self.assertEqual(
            sorted(name for name, _ in runs), sorted(["slow", "poison", "poison", "later", *orders])
        )
        self.assertGreaterEqual(times_of("later")[0], sent_at + 1)


unittest.main()
