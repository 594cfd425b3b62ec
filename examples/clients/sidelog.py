#!/usr/bin/env python3
"""A sidelog client in one file: it appends each record once, whatever breaks, and reads them back.

    printf 'hello\\nworld\\n' | python3 sidelog.py produce default
    python3 sidelog.py consume default [FROM | --position NAME]

SIDELOG_TO names the server, by default 127.0.0.1:8400; of a cluster several, as A,B,C. With SIDELOG_TLS_DIR, a folder
as `sidelog certs` makes it, all goes through TLS. What the bytes mean is told in docs/guides/writing-a-client.md.
"""
import os, random, socket, ssl, struct, sys, time, uuid, zlib
from struct import pack, unpack_from
from typing import Iterable, Iterator, List, NamedTuple, Optional

HELLO, GOAWAY, PRODUCE, INIT_PRODUCER, FETCH = 0x01, 0x04, 0x20, 0x21, 0x30
PUT_POSITION, GET_POSITION = 0x35, 0x36
RETRIABLE, FATAL = 1, 4  # bits of an error's class
RESPONSE = 1
POSITION_NOT_FOUND, SEQ_GAP, POSITION_MISMATCH = 209, 303, 307
KEY, HEADERS, NO_VALUE = 1, 2, 4  # the flags of a record
LINEARIZABLE = 1  # answer with all that was acknowledged before, whichever node it is
NONE, NO_EXT = 2**64 - 1, b"\0\0"
TIMEOUT_MS = 5000


class Record(NamedTuple):
    value: Optional[bytes]
    key: Optional[bytes] = None
    time: int = 0  # milliseconds since 1970, 0 = unknown
    offset: int = -1  # its number in the log, which gives it


class Refused(Exception):
    """The server's answer is an error."""

    def __init__(self, code: int, body: bytes):
        kind, _, retry_after_ms, size = unpack_from(">BBIH", body)
        super().__init__(f"error {code}: {body[8:8 + size].decode()}")
        self.code = code
        # A gap before the only batch under way says that acknowledged records are gone: that does not pass.
        self.passes = bool(kind & RETRIABLE) and code != SEQ_GAP
        self.retry_after = retry_after_ms / 1000


class Client:
    """A connection to the first server that answers, and to the next one when it does not any more."""

    def __init__(self, addresses: str, tls: Optional[ssl.SSLContext] = None, patience: float = 60):
        self.addresses, self.tls, self.patience = addresses.split(","), tls, patience
        self.sock, self.turn, self.last_id = None, 0, 0
        self.cluster = bytes(16)  # any, until a server has said which

    def ask(self, op: int, payload: bytes) -> bytes:
        """Asks until there is an answer, so the request must be safe to repeat."""
        deadline, pause = time.monotonic() + self.patience, 0.025
        while True:
            try:
                if self.sock is None:
                    self.connect()
                return self.exchange(op, payload)
            except (Refused, OSError) as error:
                self.close()
                self.turn = (self.turn + 1) % len(self.addresses)
                is_there = self.turn != 0 or self.cluster != bytes(16)  # a server was, or one is still to be tried
                if not getattr(error, "passes", is_there) or time.monotonic() > deadline:
                    raise
                wait = getattr(error, "retry_after", 0)
            if wait or self.turn == 0:  # else the next one may be well
                time.sleep(wait or random.uniform(0, pause))
                pause = min(2 * pause, 2)

    def connect(self) -> None:
        host, port = self.addresses[self.turn].rsplit(":", 1)
        host = host.strip("[]")
        self.sock = socket.create_connection((host, int(port)), timeout=1 if len(self.addresses) > 1 else 10)
        self.sock.settimeout(TIMEOUT_MS / 1000 + 10)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.tls:
            self.sock = self.tls.wrap_socket(self.sock, server_hostname=host)
        self.sock.sendall(bytes.fromhex("fa534c4743010100"))
        answer = self.read(8)
        if answer != bytes.fromhex("fa534c4743010000"):
            raise ConnectionError(f"no sidelog, or one that refuses: {answer.hex()}")
        hello = pack(">HIIQ16s", 0, 64 << 20, 0xFFFFFFFF, 0, self.cluster) + text("python/1") + NO_EXT
        answer = self.exchange(HELLO, hello)
        self.cluster, node_size = unpack_from(">16sH", answer, 18)
        self.max_batch, = unpack_from(">I", answer, 36 + node_size)

    def exchange(self, op: int, payload: bytes) -> bytes:
        self.last_id += 1
        self.sock.sendall(pack(">IBBHI", 8 + len(payload), op, 0, 0, self.last_id) + payload)
        while True:
            length, op, flags, status, id = struct.unpack(">IBBHI", self.read(12))
            answer = self.read(length - 8)
            if op == GOAWAY and answer[2] & FATAL:
                raise Refused(*unpack_from(">H", answer), answer[2:])
            if id == self.last_id and flags & RESPONSE:  # else a PING, and the next request is as good as its answer
                if status != 0:
                    raise Refused(status, answer)
                return answer

    def read(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            piece = self.sock.recv(min(size - len(data), 1 << 16))
            if not piece:
                raise ConnectionError("the server has closed the connection")
            data += piece
        return data

    def close(self) -> None:
        if self.sock:
            self.sock.close()
        self.sock = None


class Producer:
    """Appends to a log. Its batches have numbers, so that one which is sent again is stored once."""

    def __init__(self, client: Client, log: str, name: str = ""):
        self.client, self.log = client, log
        answer = client.ask(INIT_PRODUCER, text(log) + text(name or f"python-{uuid.uuid4()}") + NO_EXT)
        self.id, self.epoch, self.seq, _window = unpack_from(">QHQH", answer)
        self.same_log = same_log(answer, 20)

    def append(self, records: Iterable[Record]) -> None:
        """Stores them in order, in as few batches as the server takes. When it returns, all are on disk."""
        batch, size = [], 72
        for record in map(encode, records):
            if batch and (size + len(record) > self.client.max_batch or len(batch) == 65535):
                self.send(batch)
                batch, size = [], 72
            batch.append(record)
            size += len(record)
        if batch:
            self.send(batch)

    def send(self, records: List[bytes]) -> None:
        head = text(self.log) + pack(">BBIQQ", 0, 0, TIMEOUT_MS, NONE, 0) + self.same_log
        self.client.ask(PRODUCE, head + encode_batch(records, self.id, self.epoch, self.seq))
        self.seq += 1


class Position:
    """A reader's next offset, stored in the log under a name. `offset` is None until one is stored."""

    def __init__(self, client: Client, log: str, name: str):
        self.client, self.log, self.name = client, log, name
        # An empty read at the end tells which log this is. An offset means nothing in another one.
        at_end = pack(">BBQ", 2, LINEARIZABLE, 0) + text("") + pack(">III", 1, 1, 0)
        self.same_log = same_log(client.ask(FETCH, text(log) + at_end + NO_EXT), 24)
        self.offset = self.stored()

    def consume(self) -> Iterator[Record]:
        """The records from here up to the end. It stores nothing."""
        return consume(self.client, self.log, self.offset, self.same_log)

    def store(self, offset: int) -> None:
        """Call it after the work is done, with the last record's offset + 1.

        Raises Refused (POSITION_MISMATCH) if another reader has moved the position.
        """
        change = pack(">QQ", offset, self.offset or 0)
        try:
            self.client.ask(PUT_POSITION, text(self.log) + text(self.name) + change + self.same_log)
        except Refused as error:
            # After a lost answer, the repeated request finds its own change.
            if error.code != POSITION_MISMATCH or self.stored() != offset:
                raise
        self.offset = offset

    def stored(self) -> Optional[int]:
        try:
            answer = self.client.ask(GET_POSITION, text(self.log) + text(self.name) + self.same_log)
        except Refused as error:
            if error.code == POSITION_NOT_FOUND:
                return None
            raise
        return unpack_from(">Q", answer)[0]


def consume(client: Client, log: str, start: Optional[int] = None, same: bytes = NO_EXT) -> Iterator[Record]:
    """The records from an offset on, or from the first that is left, up to the end."""
    while True:
        where = pack(">BBQ", start is None, LINEARIZABLE, start or 0) + text("")
        answer = client.ask(FETCH, text(log) + where + pack(">III", 1, 1 << 20, 0) + same)  # 0: without waiting for more
        same = same_log(answer, 24) or same
        start, = unpack_from(">Q", answer)
        batches = answer[26 + unpack_from(">H", answer, 24)[0]:]
        if not batches:
            return
        while batches:
            size = 72 + unpack_from(">I", batches, 44)[0]
            try:
                records = decode_batch(batches[:size])
            except ValueError as error:
                raise ValueError(f"the batch of offset {start}: {error}") from error
            yield from records[start - records[0].offset:]
            start, batches = records[-1].offset + 1, batches[size:]


def text(value: str) -> bytes:
    return pack(">H", len(value.encode())) + value.encode()


def same_log(answer: bytes, at: int) -> bytes:
    """Out of the optional fields of a log's first answer those of later requests, which are refused if it is another log by then."""
    end, at = at + 2 + unpack_from(">H", answer, at)[0], at + 2
    while at < end:
        kind, size = unpack_from(">HH", answer, at)
        if kind == 2:
            return pack(">HHH", 20, 0x8002, 16) + answer[at + 4:at + 20]
        at += 4 + size
    return b""


def encode(record: Record) -> bytes:
    rest = b"" if record.key is None else pack(">H", len(record.key)) + record.key
    rest += record.value or b""
    flags = (record.key is not None) * KEY | (record.value is None) * NO_VALUE
    return pack(">IBQ", 9 + len(rest), flags, record.time) + rest


def encode_batch(records: List[bytes], producer: int, epoch: int, seq: int) -> bytes:
    body = b"".join(records)
    covered = pack(">IIHHQQ", len(body), len(records), 0, epoch, producer, seq) + body
    head = bytes(32) + pack(">I", zlib.crc32(covered)) + covered[:28]
    return b"SLB1" + pack(">I", zlib.crc32(head)) + head + body


def decode_batch(batch: bytes) -> List[Record]:
    """The records of a batch, without their headers. Raises ValueError where a bit of it is wrong."""
    try:
        magic, head_crc, _, _, first, _, body_crc, size, count, packing = unpack_from(">4sI4QIIIH", batch)
        if (magic, head_crc, body_crc, size) != (b"SLB1", zlib.crc32(batch[8:72]), zlib.crc32(batch[44:]), len(batch) - 72):
            raise ValueError("its checksum is wrong")
        data, records, at = unpack_body(batch[72:], packing), [], 0
        while at < len(data):
            length, flags, time = unpack_from(">IBQ", data, at)
            end, at, key = at + 4 + length, at + 13, None
            if flags & KEY:
                key = data[at + 2:at + 2 + unpack_from(">H", data, at)[0]]
                at += 2 + len(key)
            if flags & HEADERS:
                fields, at = 2 * unpack_from(">H", data, at)[0], at + 2  # names and values
                for _ in range(fields):
                    at += 2 + unpack_from(">H", data, at)[0]
            if at > end or end > len(data) or flags > 7 or time >= 2**53 or flags & NO_VALUE and at < end:
                raise ValueError("a record of it is wrong")
            records.append(Record(None if flags & NO_VALUE else data[at:end], key, time, first + len(records)))
            at = end
    except (struct.error, zlib.error) as error:
        raise ValueError("it is not whole") from error
    if not records or len(records) != count:
        raise ValueError("it has another number of records than it says")
    return records


def unpack_body(body: bytes, packing: int) -> bytes:
    if packing == 0:
        return body
    if packing != 1:
        raise ValueError("its compression is not known here")
    size, gzip = unpack_from(">I", body)[0], zlib.decompressobj(31)
    data = gzip.decompress(body[4:], size + 1)
    if len(data) != size or not gzip.eof:
        raise ValueError("it has another size than it says")
    return data


def print_lines(records: Iterable[Record]) -> Optional[int]:
    """Returns the offset after the last one, once stdout has taken them all."""
    end = None
    for record in records:
        sys.stdout.buffer.write((record.value or b"") + b"\n")
        end = record.offset + 1
    sys.stdout.buffer.flush()
    return end


def main() -> None:
    command, log, start, name = (sys.argv[1:] + [None] * 4)[:4]
    if log is None or command not in ("produce", "consume") or (start == "--position") != (name is not None):
        sys.exit("usage: sidelog.py produce LOG | consume LOG [FROM | --position NAME]")
    tls, folder = None, os.environ.get("SIDELOG_TLS_DIR")
    if folder:
        tls = ssl.create_default_context(cafile=f"{folder}/ca.pem")
        tls.load_cert_chain(f"{folder}/client.pem", f"{folder}/client-key.pem")
        tls.set_alpn_protocols(["sidelog/1"])
    client = Client(os.environ.get("SIDELOG_TO") or "127.0.0.1:8400", tls)
    if command == "produce":
        producer, rest = Producer(client, log), b""
        while chunk := sys.stdin.buffer.read1(1 << 16):  # the lines that have come by now
            *lines, rest = (rest + chunk).split(b"\n")
            producer.append(map(Record, lines))
        if rest:
            producer.append([Record(rest)])
    elif name is not None:
        position = Position(client, log, name)
        end = print_lines(position.consume())
        if end is not None:
            position.store(end)
    else:
        print_lines(consume(client, log, int(start) if start else None))


if __name__ == "__main__":
    try:
        main()
    except (Refused, OSError, ValueError) as error:
        sys.exit(f"sidelog: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
