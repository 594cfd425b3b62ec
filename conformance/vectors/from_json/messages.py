"""Encodes and decodes prefaces, frames and batches as protocol.json describes them."""

import gzip
import zlib

from fields import Fields, Invalid, Json, Reader


def unpack_zstd(data: bytes) -> bytes:
    """The standard library has no zstd, so the vectors use a frame with one uncompressed block."""
    header_size = 9
    assert data.startswith(bytes.fromhex("28b52ffd20")) and data[6] & 7 == 1, "the block must be raw"
    return data[header_size:]


class Messages(Fields):
    def crc32(self, data: bytes) -> int:
        rule = self.protocol["crc32"]
        crc = rule["initial"]
        for byte in data:
            crc ^= byte
            for _ in range(8):
                crc = (crc >> 1) ^ (rule["reflected_polynomial"] * (crc & 1))
        return crc ^ rule["final_xor"]

    def decode_all(self, layout: list[Json], data: bytes, is_request: bool = False) -> Json:
        reader = Reader(data, is_request)
        values = self.decode(layout, reader)
        reader.end("end")
        return values

    def op_name(self, number: int) -> str | None:
        return next((name for name, op in self.protocol["ops"].items() if op["op"] == number), None)

    def is_response(self, header: Json) -> bool:
        return bool(header["flags"] & self.protocol["flags"]["frame"]["RESPONSE"])

    def payload_layout(self, header: Json) -> list[Json]:
        if header["status"]:
            return self.protocol["error_body"]
        op = self.protocol["ops"].get(header["op_name"], {})
        layout = op.get("response" if self.is_response(header) else "request")
        return layout or [{"name": "undefined", "type": "rest_bytes"}]

    def decode_header(self, data: bytes) -> Json:
        rule = self.protocol["frame"]
        header = self.decode_all(rule["header"], data[: rule["header_size"]])
        header["op_name"] = self.op_name(header["op"])
        lacks_id = header["id"] == 0 and header["op_name"] != "GOAWAY"
        if (
            header["length"] < rule["header"][0]["min"]
            or header["flags"] & rule["forbidden_flags"]
            or (not self.is_response(header) and (header["status"] or lacks_id))
        ):
            raise Invalid("header", "MALFORMED")
        return header

    def frame_size(self, header: Json) -> int:
        return self.types[self.protocol["frame"]["header"][0]["type"]]["size"] + header["length"]

    def decode_frame(self, data: bytes) -> Json:
        header = self.decode_header(data)
        assert self.frame_size(header) == len(data), "the bytes must be one whole frame"
        payload = data[self.protocol["frame"]["header_size"] :]
        frame = {
            "header": header,
            "payload": self.decode_all(self.payload_layout(header), payload, not self.is_response(header)),
        }
        if header["status"]:
            names = {error["code"]: name for name, error in self.protocol["errors"].items()}
            frame["error"] = names.get(header["status"])
        return frame

    def encode_frame(self, frame: Json) -> bytes:
        rule = self.protocol["frame"]
        payload = self.encode(self.payload_layout(frame["header"]), frame["payload"])
        length = rule["header_size"] + len(payload) - self.frame_size({"length": 0})
        return self.encode(rule["header"], {**frame["header"], "length": length}) + payload

    def decode_batches(self, data: bytes) -> list[Json]:
        reader, batches = Reader(data), []
        try:
            while reader.data:
                batches.append(self.decode_batch(reader))
        except Invalid as problem:
            raise Invalid(problem.field, problem.error.replace("INVALID_ARGUMENT", "CORRUPT_BATCH")) from None
        return batches

    def decode_batch(self, reader: Reader) -> Json:
        rule, start = self.protocol["batch"], reader.data
        # A server ignores some of these fields, whatever they hold. is_readable checks them for a reader.
        batch = self.decode([{**field, "unchecked": True} for field in rule["header"]], reader)
        batch = {name: str(2**64 - 1) if value == "NONE" else value for name, value in batch.items()}
        batch["magic"] = bytes.fromhex(rule["header"][0]["constant"]).decode()
        body = reader.take(batch["body_len"], "body_len")
        whole = start[: rule["header_size"] + len(body)]
        for checksum in rule["checksums"]:
            if self.crc32(whole[checksum["from"] : checksum["to"]]) != batch[checksum["field"]]:
                raise Invalid(checksum["field"])
        masks = {name: bits["mask"] for name, bits in rule["attributes"].items()}
        if batch["attributes"] & ~sum(masks.values()):
            raise Invalid("attributes")
        if batch["attributes"] & masks["control"]:
            return {**batch, "control": body.hex()}
        if batch["attributes"] & masks["compression"]:
            batch.update(self.decode_all(rule["compressed_body"], body))
            body = self.decompress(batch, batch["attributes"] & masks["compression"])
        batch["records"] = self.decode_records(body)
        if len(batch["records"]) != batch["count"]:
            raise Invalid("count")
        return batch

    def is_readable(self, batch: Json) -> bool:
        """Whether a reader accepts the header."""
        ignored = ["seq"] if batch["producer_id"] == "0" else []
        for field in self.protocol["batch"]["header"]:
            limits = {**self.types[field["type"]], **field}
            if "max" not in limits or field["name"] in ignored:
                continue
            if not limits.get("min", 0) <= int(batch[field["name"]]) <= limits["max"]:
                return False
        return "control" not in batch

    def decompress(self, batch: Json, compression: int) -> bytes:
        numbers = self.protocol["enums"]["compression"]
        unpack = {numbers["GZIP"]: gzip.decompress, numbers["ZSTD"]: unpack_zstd}.get(compression)
        if unpack is None:
            raise Invalid("attributes", "UNSUPPORTED_COMPRESSION")
        try:
            body = unpack(bytes.fromhex(batch["packed"]))
        except OSError, EOFError, zlib.error:
            raise Invalid("packed") from None
        if len(body) != batch["raw_len"]:
            raise Invalid("raw_len")
        return body

    def decode_records(self, body: bytes) -> list[Json]:
        rule, reader, records = self.protocol["record"], Reader(body), []
        while reader.data:
            data = reader.take(self.number(rule["length"], reader, "record"), "record")
            records.append(self.decode_all(rule["fields"], data))
            if records[-1]["flags"] & ~self.mask("record"):
                raise Invalid("flags")
        return records

    def encode_records(self, records: list[Json]) -> bytes:
        rule = self.protocol["record"]
        parts = [self.encode(rule["fields"], record) for record in records]
        return b"".join(self.pack(rule["length"], len(part)) + part for part in parts)

    def encode_batch(self, batch: Json) -> bytes:
        """Computes the lengths, the count and the checksums instead of copying them from the vector."""
        rule, records = self.protocol["batch"], batch.get("records", [])
        body = bytes.fromhex(batch["control"]) if "control" in batch else self.encode_records(records)
        if "packed" in batch:
            # Compressors differ in their output, so the vector's compressed bytes are used.
            body = self.encode(rule["compressed_body"], {"raw_len": len(body), "packed": batch["packed"]})
        header = {**batch, "body_len": len(body), "count": len(records), "header_crc": 0, "body_crc": 0}
        for checksum in rule["checksums"]:
            whole = self.encode(rule["header"], header) + body
            header[checksum["field"]] = self.crc32(whole[checksum["from"] : checksum["to"]])
        return self.encode(rule["header"], header) + body
