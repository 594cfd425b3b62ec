"""What an app does with boto3, against the server at AWS_ENDPOINT_URL."""

import hashlib
import json
import time
import unittest

import boto3
from botocore.exceptions import ClientError

sqs = boto3.client("sqs")


def create(name, **attributes):
    return sqs.create_queue(QueueName=name, Attributes=attributes)["QueueUrl"]


def receive(url, wait=20, **options):
    answer = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=wait, AttributeNames=["All"], **options)
    return answer.get("Messages", [])


def delete(url, message):
    sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])


def show_again(url, message):
    sqs.change_message_visibility(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=0)


def attribute(url, name):
    return sqs.get_queue_attributes(QueueUrl=url, AttributeNames=[name])["Attributes"][name]


class Boto3(unittest.TestCase):
    def test_a_message_keeps_its_text_and_the_types_of_its_attributes(self):
        url = create("typed")
        body = 'Zoë 日本 😀 <&> "\\\t\n'
        attributes = {
            "text": {"DataType": "String", "StringValue": "ü"},
            "price": {"DataType": "Number.cents", "StringValue": "1250"},
            "raw": {"DataType": "Binary", "BinaryValue": b"\x00\xff"},
        }
        sent = sqs.send_message(QueueUrl=url, MessageBody=body, MessageAttributes=attributes)
        [message] = receive(url, MessageAttributeNames=["All"])
        self.assertEqual((message["Body"], message["MessageAttributes"]), (body, attributes))
        self.assertEqual(message["MD5OfBody"], hashlib.md5(body.encode()).hexdigest())
        for name in ("MessageId", "MD5OfMessageAttributes"):
            self.assertEqual(message[name], sent[name])

    def test_an_older_handle_deletes_also_after_the_visibility_timeout(self):
        url = create("handles")
        sqs.send_message(QueueUrl=url, MessageBody="once")
        [first] = receive(url)
        self.assertEqual(receive(url, wait=0), [])
        show_again(url, first)
        [second] = receive(url)
        show_again(url, second)
        [third] = receive(url, VisibilityTimeout=1)
        self.assertEqual(third["Attributes"]["ApproximateReceiveCount"], "3")
        while attribute(url, "ApproximateNumberOfMessages") == "0":
            time.sleep(0.1)
        delete(url, first)
        self.assertEqual(receive(url, wait=0), [])

    def test_a_delayed_message_comes_late_with_its_id(self):
        url = create("delays")
        began = time.monotonic()
        sent = sqs.send_message(QueueUrl=url, MessageBody="later", DelaySeconds=1)
        [message] = receive(url)
        self.assertGreater(time.monotonic() - began, 0.99)
        self.assertEqual(message["MessageId"], sent["MessageId"])

    def test_a_message_moves_to_the_dead_letter_queue_with_its_id(self):
        dead = create("failed")
        policy = {"deadLetterTargetArn": attribute(dead, "QueueArn"), "maxReceiveCount": 2}
        url = create("failing", RedrivePolicy=json.dumps(policy))
        sent = sqs.send_message(QueueUrl=url, MessageBody="poison")
        for _ in range(2):
            show_again(url, receive(url)[0])
        [letter] = receive(dead, MessageAttributeNames=["All"])
        self.assertEqual((letter["Body"], letter["MessageId"]), ("poison", sent["MessageId"]))
        self.assertNotIn("MessageAttributes", letter)
        self.assertEqual(receive(url, wait=0), [])
        self.assertEqual(sqs.list_dead_letter_source_queues(QueueUrl=dead)["queueUrls"], [url])

    def test_a_fifo_queue_keeps_each_group_in_order_and_drops_repeats(self):
        url = create("orders.fifo", FifoQueue="true", ContentBasedDeduplication="true")
        for body in ("a1", "a2", "a1", "b1"):
            sqs.send_message(QueueUrl=url, MessageBody=body, MessageGroupId=body[0])
        rounds = []
        while messages := receive(url, wait=0, MaxNumberOfMessages=10):
            rounds.append([message["Body"] for message in messages])
            for message in messages:
                delete(url, message)
        self.assertEqual(rounds, [["a1", "a2", "b1"]])

    def test_the_resource_interface_sends_batches_and_purges(self):
        queue = boto3.resource("sqs").create_queue(QueueName="batches", tags={"team": "billing"})
        entries = [{"Id": str(i), "MessageBody": f"m{i}", "DelaySeconds": 900 * (i % 2)} for i in range(10)]
        self.assertEqual(len(queue.send_messages(Entries=entries)["Successful"]), 10)
        names = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesDelayed"]
        self.assertEqual([queue.attributes[name] for name in names], ["5", "5"])
        self.assertEqual(sqs.list_queue_tags(QueueUrl=queue.url)["Tags"], {"team": "billing"})
        queue.purge()
        self.assertEqual([attribute(queue.url, name) for name in names], ["0", "0"])

    def test_errors_have_their_classes_and_their_older_codes(self):
        url = create("errors", VisibilityTimeout="5")
        with self.assertRaises(sqs.exceptions.QueueNameExists):
            create("errors", VisibilityTimeout="6")
        with self.assertRaises(ClientError):
            create("encrypted", KmsMasterKeyId="alias/aws/sqs")
        sqs.delete_queue(QueueUrl=url)
        with self.assertRaises(sqs.exceptions.QueueDoesNotExist) as caught:
            sqs.send_message(QueueUrl=url, MessageBody="x")
        code = caught.exception.response["Error"]["Code"]
        self.assertEqual(code, "AWS.SimpleQueueService.NonExistentQueue")


unittest.main()
