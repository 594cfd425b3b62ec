# For each batch, a line of hexadecimal digits: its records, and the batch that they make.
import sys

sys.path.insert(0, "examples/clients")
from sidelog import decode_batch, encode, encode_batch


def shown(value):
    return "-" if value is None else value.hex()


for line in sys.stdin:
    try:
        records = decode_batch(bytes.fromhex(line))
    except ValueError:
        print("bad")
        continue
    fields = (f"{r.offset}:{r.time}:{shown(r.key)}:{shown(r.value)}" for r in records)
    print(*fields, "|", encode_batch([encode(record) for record in records], 0, 0, 0).hex())
