# Example of: Client.fetch_key, Client.append_if
import sidelog

client = sidelog.connect()
client.create_log("accounts", key_index=True)

history = client.fetch_key("accounts", "ada")
opened = sidelog.Record(b"opened", key=b"ada")
for _ in range(2):
    try:
        client.append_if("accounts", [opened], {"ada": history.next_offset})
        print("stored")
    except sidelog.KeyChanged:
        print("the key was written after the read")
client.close()

# Output:
# stored
# the key was written after the read
