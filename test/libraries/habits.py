# What only the Python library has to show. It needs a server at SIDELOG_TO.
import datetime
import gc
import os
import pickle
import socket
import ssl
import threading
import unittest
import unittest.mock

import sidelog


class Habits(unittest.TestCase):
    def setUp(self):
        self.client, self.log = sidelog.connect(), self._testMethodName
        self.addCleanup(self.client.close)
        self.client.create_log(self.log)

    def values(self):
        return [record.value for record in self.client.consume(self.log)]

    def test_a_client_a_producer_and_a_position_can_be_constructed_directly(self):
        client = sidelog.Client(os.environ["SIDELOG_TO"], None, 5)
        self.addCleanup(client.close)
        producer = sidelog.Producer(client, self.log, "named")
        producer.append([sidelog.Record(b"a", b"k", 5), sidelog.Record(None)])
        self.assertEqual(list(client.consume(self.log)), [(b"a", b"k", 5, 0), (None, None, 0, 1)])
        sidelog.Position(client, self.log, "p").store(2)
        self.assertEqual(client.position(self.log, "p").offset, 2)
        with self.assertRaises(sidelog.Refused) as caught:
            sidelog.Producer(client, "nothing")
        self.assertEqual((caught.exception.code, caught.exception.retriable), (200, False))

    def test_a_server_that_was_never_there_is_told_at_once(self):
        with socket.socket() as deaf, self.assertRaises(ConnectionRefusedError) as caught:
            deaf.bind(("127.0.0.1", 0))
            sidelog.Client(f"127.0.0.1:{deaf.getsockname()[1]}").append(self.log, "a")
        error = pickle.loads(pickle.dumps(caught.exception))
        self.assertEqual((error.name, error.outcome_unknown), ("CONNECT_FAILED", False))
        self.assertIn("no connection to 127.0.0.1", str(error))

    def test_a_silent_server_is_a_timeout_and_a_failed_handshake_an_ssl_error(self):
        with socket.create_server(("127.0.0.1", 0)) as mute, self.assertRaises(TimeoutError):
            address = f"127.0.0.1:{mute.getsockname()[1]}"
            sidelog.Producer(sidelog.Client(f"{address},{address}", None, 0.1), self.log)
        with self.assertRaises(ssl.SSLError) as caught:
            sidelog.Producer(
                sidelog.Client(os.environ["SIDELOG_TO"], ssl.create_default_context(), 0.1), self.log
            )
        self.assertIsInstance(pickle.loads(pickle.dumps(caught.exception)), sidelog.Unavailable)

    def test_after_an_unknown_outcome_a_producer_takes_that_batch_again_and_no_other(self):
        producer = sidelog.Producer(self.client, self.log)
        run = producer._run_next

        def lose_answer(operation, deadline):
            run(operation, deadline)
            raise KeyboardInterrupt

        with (
            unittest.mock.patch.object(producer, "_run_next", lose_answer),
            self.assertRaises(KeyboardInterrupt),
        ):
            producer.append([sidelog.Record(b"a")])
        with self.assertRaises(sidelog.Error) as caught:
            producer.append([sidelog.Record(b"b")])
        self.assertEqual(caught.exception.name, "PRODUCER_FAILED")
        producer.append([sidelog.Record(b"a")])
        producer.append([sidelog.Record(b"b")])
        self.assertEqual(self.values(), [b"a", b"b"])

    def test_children_of_fork_share_nothing_with_their_parent(self):
        self.client.append(self.log, "before")
        child = os.fork()
        if child == 0:
            try:
                self.client.append(self.log, "child")
                self.client.close()
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        self.client.append(self.log, "after")
        self.assertEqual(self.values(), [b"before", b"child", b"after"])

    def test_a_client_that_is_dropped_ends_its_connection(self):
        before = set(threading.enumerate())
        client = sidelog.connect()
        client.append(self.log, "a")
        [thread] = set(threading.enumerate()) - before
        del client
        gc.collect()
        thread.join(10)
        self.assertFalse(thread.is_alive())

    def test_wrong_arguments_are_refused_in_words_and_store_nothing(self):
        for arguments, words in [
            ({"value": 7}, "must be str or bytes"),
            ({"key": "k" * 65536}, "at most 65,535"),
            ({"headers": {"n": 1}}, "header's value"),
            ({"idempotency_key": ""}, "from 1 to 256"),
            ({"at": datetime.datetime(2030, 1, 1)}, "time zone"),
            ({"after": float("nan")}, "seconds or a timedelta"),
            ({"after": 1, "at": datetime.datetime.now(datetime.UTC)}, "not both"),
        ]:
            with self.subTest(words), self.assertRaisesRegex((ValueError, TypeError), words):
                self.client.append(self.log, **{"value": "a", **arguments})
        with self.assertRaises(sidelog.Refused) as caught:
            self.client.append(self.log, bytes(3 << 20))
        self.assertEqual(caught.exception.name, "BATCH_TOO_LARGE")
        self.assertEqual(self.client.append(self.log, bytes(900_000)).offset, 0)

    def test_a_producer_takes_text_and_stores_no_other_value_as_an_empty_one(self):
        producer = sidelog.Producer(self.client, self.log)
        for value in 0, {}, 7:
            with self.subTest(value), self.assertRaisesRegex(TypeError, "must be str or bytes"):
                producer.append([sidelog.Record(value)])
        producer.append([sidelog.Record("ä", "k")])
        self.assertEqual([record[:2] for record in self.client.consume(self.log)], [("ä".encode(), b"k")])

    def test_a_worker_in_the_background_awaits_an_async_handler(self):
        done = threading.Event()

        async def handle(job):
            done.set()

        self.client.create_group(self.log, "g")
        worker = sidelog.Worker(self.client, self.log, "g", handle).start()
        self.client.append(self.log, "a")
        self.assertTrue(done.wait(30))
        worker.stop()
        worker.join()


unittest.main()
