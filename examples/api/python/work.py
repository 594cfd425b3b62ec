# Example of: Client.work, Dead
import sidelog


def send(job: sidelog.Job) -> None:
    address = job.json()["to"]
    if "@" not in address:
        raise sidelog.Dead("invalid address")
    print("sent to", address)


if __name__ == "__main__":
    client = sidelog.connect()
    client.create_log("mail")
    client.ensure_group("mail", "senders", max_attempts=5)
    client.append("mail", {"to": "ada@example.com"})
    client.append("mail", {"to": "nobody"})
    client.work("mail", "senders", send, parallel=4, until_empty=True)
    group = client.describe_group("mail", "senders")
    print(f"{group.done} done, {group.dead} dead")
    client.close()

# Output:
# sent to ada@example.com
# 1 done, 1 dead
