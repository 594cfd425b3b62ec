# Example of: Client.set_cron
import sidelog

client = sidelog.connect()
client.create_log("reports")

client.set_cron("reports", "nightly", "0 3 * * *", "sales", zone="Europe/Berlin")
print([cron.name for cron in client.list_crons("reports")])
client.close()

# Output:
# ['nightly']
