# Example of: Client.consume, Producer.append
import sidelog

client = sidelog.connect()
client.create_log("pages")
sidelog.Producer(client, "pages").append([sidelog.Record(b"home"), sidelog.Record(b"cart")])

for record in client.consume("pages"):
    print(record.offset, record.value)
client.close()

# Output:
# 0 b'home'
# 1 b'cart'
