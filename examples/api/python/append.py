# Example of: connect, Client.append
import sidelog

client = sidelog.connect()  # The address is SIDELOG_TO, or else 127.0.0.1:8400.
client.create_log("orders")

for _ in range(2):
    receipt = client.append("orders", {"item": "tea"}, idempotency_key="order-7")
    print(receipt.offset, receipt.duplicate)
client.close()

# Output:
# 0 False
# 0 True
