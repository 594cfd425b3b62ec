# Example of: Client.cancel_scheduled
import sidelog

client = sidelog.connect()
client.create_log("reminders")

receipt = client.append("reminders", "renew", after=3600)
assert receipt.scheduled_id is not None
print(client.cancel_scheduled("reminders", receipt.scheduled_id))
client.close()

# Output:
# True
