"""Moves the messages of the given queue back with boto3, purges it, and prints the count."""

import sys
import time

import boto3

sqs = boto3.client("sqs")
url = sqs.get_queue_url(QueueName=sys.argv[1])["QueueUrl"]
arn = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
sqs.start_message_move_task(SourceArn=arn)
while (task := sqs.list_message_move_tasks(SourceArn=arn)["Results"][0])["Status"] == "RUNNING":
    time.sleep(0.1)
assert task["Status"] == "COMPLETED", task
sqs.purge_queue(QueueUrl=url)
print(task["ApproximateNumberOfMessagesMoved"])
