"""Encodes and decodes layouts as protocol.json describes them. Values have the form that the vectors use."""

import re
from typing import Any

Json = dict[str, Any]


class Invalid(Exception):
    """The bytes violate the description."""

    def __init__(self, field: str, error: str = "INVALID_ARGUMENT") -> None:
        super().__init__(f"{error} in {field}")
        self.field, self.error = field, error


class Reader:
    def __init__(self, data: bytes, is_request: bool = False) -> None:
        self.data, self.is_request = data, is_request

    def take(self, size: int, field: str) -> bytes:
        if size > len(self.data):
            raise Invalid(field)
        taken, self.data = self.data[:size], self.data[size:]
        return taken

    def end(self, field: str) -> None:
        if self.data:
            raise Invalid(field)


def holds(condition: Json, earlier: Json) -> bool:
    return earlier[condition["field"]] in condition["in"]


class Fields:
    def __init__(self, protocol: Json) -> None:
        self.protocol, self.types, self.structs = protocol, protocol["types"], protocol["structs"]

    def decode_batches(self, data: bytes) -> list[Json]:
        raise NotImplementedError

    def encode_batch(self, batch: Json) -> bytes:
        raise NotImplementedError

    def number(self, type_name: str, reader: Reader, field: str) -> int:
        return int.from_bytes(reader.take(self.types[type_name]["size"], field), "big")

    def pack(self, type_name: str, number: int) -> bytes:
        return number.to_bytes(self.types[type_name]["size"], "big")

    def mask(self, flags: str) -> int:
        return sum(self.protocol["flags"][flags].values())

    def is_present(self, layout: list[Json], field: Json, values: Json) -> bool:
        rule = field.get("present_if")
        if rule is None:
            return True
        names = next(other["flags"] for other in layout if other["name"] == rule["field"])
        return bool(values[rule["field"]] & self.protocol["flags"][names][rule["flag"]]) == rule["is_set"]

    def decode(self, layout: list[Json], reader: Reader) -> Json:
        values: Json = {}
        for field in layout:
            name, kind = field["name"], self.types.get(field["type"], {}).get("kind")
            if not self.is_present(layout, field, values):
                values[name] = None
            elif kind == "ext":
                values[name], known = self.decode_ext(field, reader)
                if field["tlvs"] == "error_details":
                    values["tlvs"] = known
            elif kind == "batches":
                values.update(self.decode_batch_field(field, reader))
            elif kind == "zero" or "constant" in field:
                if self.decode_value(field, reader) != field.get("constant"):
                    raise Invalid(name)
            else:
                values[name] = self.decode_field(field, reader, values)
        return values

    def decode_batch_field(self, field: Json, reader: Reader) -> Json:
        name, rule = field["name"], self.types[field["type"]]
        batches = self.decode_batches(reader.take(len(reader.data), name))
        if not rule["min"] <= len(batches) <= rule.get("max", len(batches)):
            raise Invalid(name, "CORRUPT_BATCH")
        if rule.get("max") == 1:
            return {name: batches[0]} if batches else {}
        return {name: batches}

    def decode_field(self, field: Json, reader: Reader, earlier: Json) -> Any:
        if field.get("optional"):
            is_given = self.number("u8", reader, field["name"])
            if is_given > 1:
                raise Invalid(field["name"])
            if not is_given:
                return None
        is_used = "used_if" not in field or holds(field["used_if"], earlier)
        value = self.decode_value({**field, "unchecked": field.get("unchecked") or not is_used}, reader)
        if reader.is_request and is_used and not self.is_allowed(field, value, earlier):
            raise Invalid(field["name"])
        return value

    def decode_value(self, field: Json, reader: Reader) -> Any:
        name = field["name"]
        if field["type"] in self.structs:
            return self.decode(self.structs[field["type"]], reader)
        rule = self.types[field["type"]]
        if rule["kind"] == "integer":
            return self.decode_integer(field, reader)
        size = (
            self.number(rule["length"], reader, name)
            if "length" in rule
            else rule.get("size", len(reader.data))
        )
        if rule["kind"] == "list":
            return [self.decode_value({"name": name, "type": field["of"]}, reader) for _ in range(size)]
        data = reader.take(size, name)
        if rule["kind"] == "zero":
            return data.hex() if any(data) else None
        try:
            return data.decode() if rule["text"] else data.hex()
        except UnicodeDecodeError:
            raise Invalid(name) from None

    def decode_integer(self, field: Json, reader: Reader) -> int | str:
        rule = self.types[field["type"]]
        number = self.number(field["type"], reader, field["name"])
        if "max" not in rule:
            return number
        none = self.types["u64_or_none"]["none"] if field.get("unchecked") else rule.get("none")
        if f"{number:x}" == none:
            return "NONE"
        if number > rule["max"] and not field.get("unchecked"):
            raise Invalid(field["name"])
        return str(number)

    def is_allowed(self, field: Json, value: Any, earlier: Json) -> bool:
        if field["type"] in self.structs:
            return True
        rule = self.types[field["type"]]
        if "empty_if" in field and holds(field["empty_if"], earlier):
            return not value
        if rule["kind"] == "zero" or (rule["kind"] == "integer" and value == "NONE"):
            return True
        if rule["kind"] in ("integer", "list"):
            size = int(value) if rule["kind"] == "integer" else len(value)
        else:
            size = len(value.encode() if rule["text"] else bytes.fromhex(value))
        if size == 0 and field.get("or_zero"):
            return True
        return (
            field.get("min", 0) <= size <= field.get("max", size)
            and size in field.get("values", [size])
            and ("enum" not in field or size in self.protocol["enums"][field["enum"]].values())
            and ("flags" not in field or not size & ~self.mask(field["flags"]))
            and (
                "pattern" not in field
                or bool(re.fullmatch(self.protocol["patterns"][field["pattern"]], value))
            )
            and ("unique" not in field or len({item[field["unique"]] for item in value}) == size)
        )

    def tlvs_of(self, field: Json) -> dict[int, Json]:
        tlvs = self.protocol[field["tlvs"]] if isinstance(field["tlvs"], str) else field["tlvs"]
        return {tlv["tlv"]: tlv for tlv in tlvs}

    def decode_ext(self, field: Json, reader: Reader) -> tuple[list[Json], Json]:
        """Returns all TLVs as bytes, and the known ones decoded."""
        name, rule, described = field["name"], self.types[field["type"]], self.tlvs_of(field)
        block = Reader(reader.take(self.number(rule["length"], reader, name), name))
        if len(block.data) > rule["max"]:
            raise Invalid(name)
        tlvs: list[Json] = []
        known: Json = {}
        while block.data:
            bits = self.number(rule["tlv_type"], block, name)
            number, is_critical = bits & ~rule["critical_mask"], bool(bits & rule["critical_mask"])
            value = self.decode_value({"name": name, "type": rule["tlv_value"]}, block)
            if any(tlv["type"] == number for tlv in tlvs):
                raise Invalid(name)
            tlvs.append({"type": number, "critical": is_critical, "value": value})
            if number in described:
                tlv, content = described[number], Reader(bytes.fromhex(value), reader.is_request)
                known[tlv["name"]] = self.decode_field(tlv, content, {})
                content.end(tlv["name"])
                assert self.encode_value(tlv, known[tlv["name"]]).hex() == value, tlv["name"]
            elif is_critical and reader.is_request:
                raise Invalid(name, "UNSUPPORTED_FEATURE")
        return tlvs, known

    def encode(self, layout: list[Json], values: Json) -> bytes:
        data = b""
        for field in layout:
            value = field.get("constant", values.get(field["name"]))
            if field.get("optional"):
                data += b"\0" if value is None else b"\1" + self.encode_value(field, value)
            elif self.is_present(layout, field, values):
                data += self.encode_value(field, value)
        return data

    def encode_value(self, field: Json, value: Any) -> bytes:
        if field["type"] in self.structs:
            return self.encode(self.structs[field["type"]], value)
        rule = self.types[field["type"]]
        if rule["kind"] == "integer":
            none = bytes.fromhex(self.types["u64_or_none"]["none"])
            return none if value == "NONE" else self.pack(field["type"], int(value))
        if rule["kind"] == "zero":
            return bytes(rule["size"])
        if rule["kind"] == "list":
            items = [self.encode_value({"type": field["of"]}, item) for item in value]
            return self.pack(rule["length"], len(items)) + b"".join(items)
        if rule["kind"] == "batches":
            return b"".join(map(self.encode_batch, [value] if isinstance(value, dict) else value or []))
        if rule["kind"] == "ext":
            data = b"".join(
                self.pack(rule["tlv_type"], tlv["type"] | rule["critical_mask"] * tlv["critical"])
                + self.encode_value({"type": rule["tlv_value"]}, tlv["value"])
                for tlv in value
            )
        else:
            data = value.encode() if rule["text"] else bytes.fromhex(value)
        return self.pack(rule["length"], len(data)) + data if "length" in rule else data
