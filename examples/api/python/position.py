# Example of: Client.position, Position.store
import sidelog

client = sidelog.connect()
client.create_log("payments")
client.append("payments", {"invoice": 7})

position = client.position("payments", "billing")
for record in position.consume():
    print(record.json())
    # Store the position after the work, so that a crash skips no record.
    position.store(record.offset + 1)
client.close()

# Output:
# {'invoice': 7}
