# Example of: Client.read_table
from datetime import timedelta

import sidelog

client = sidelog.connect()
client.ensure_log("customers", compact=True, retain=timedelta(days=7))
client.append("customers", "Paris", key="c1")
client.append("customers", "Oslo", key="c2")
client.append("customers", None, key="c1")  # A tombstone deletes its key.

cities: dict[bytes, bytes] = {}
for event in client.read_table("customers"):
    if event.type == "caught_up":
        break  # Continue instead to receive later changes.
    if event.type == "reset":
        cities.clear()
    elif event.value is None:
        cities.pop(event.key, None)
    else:
        cities[event.key] = event.value
print(cities)
client.close()

# Output:
# {b'c2': b'Oslo'}
