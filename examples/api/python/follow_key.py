# Example of: Client.follow_key
import sidelog

client = sidelog.connect()
client.create_log("parcels", key_index=True)
client.append("parcels", "shipped", key="p7")
client.append("parcels", "delivered", key="p7")

for record in client.follow_key("parcels", "p7"):
    print(record.value)
    if record.value == b"delivered":
        break
client.close()

# Output:
# b'shipped'
# b'delivered'
