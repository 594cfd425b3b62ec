"""Checks every vector with a codec that takes all layouts, numbers and limits from protocol.json.

Usage: check.py [protocol.json]
"""

import json
import sys
from pathlib import Path

from fields import Invalid, Json, Reader
from messages import Messages

VECTORS = Path(__file__).resolve().parent.parent
PROTOCOL = VECTORS.parent.parent / "docs/reference/generated/protocol.json"


def decode(codec: Messages, kind: str, data: bytes) -> Json:
    if kind.startswith("preface_"):
        return codec.decode_all(codec.protocol["preface"][kind.split("_")[1]], data)
    if kind == "batch":
        return codec.decode_batch_field({"name": "batch", "type": "batch"}, Reader(data))["batch"]
    return codec.decode_frame(data)


def encode(codec: Messages, kind: str, fields: Json) -> bytes:
    if kind.startswith("preface_"):
        return codec.encode(codec.protocol["preface"][kind.split("_")[1]], fields)
    return codec.encode_batch(fields) if kind == "batch" else codec.encode_frame(fields)


def expect_equal(actual: object, expected: object) -> None:
    assert actual == expected, f"expected {expected}, got {actual}"


def check_error(codec: Messages, frame: Json) -> None:
    error, body = codec.protocol["errors"][frame["error"]], frame["payload"]
    fatal = codec.protocol["flags"]["error_class"]["CONNECTION_FATAL"]
    assert body["class"] in (error["class"], error["class"] | fatal), "the class differs"
    allowed = {*error["details"], *error["optional_details"], "reason"}
    assert set(error["details"]) <= set(body["tlvs"]) <= allowed, f"the details are {list(body['tlvs'])}"


def check_tlvs_are_described(codec: Messages, row: Json) -> None:
    frame = row["fields"]
    ext = next(field for field in codec.payload_layout(frame["header"]) if field["type"] == "ext")
    unknown = {tlv["type"] for tlv in frame["payload"]["ext"]} - {
        *codec.tlvs_of(ext),
        *codec.protocol["grease"]["tlvs"],
    }
    assert not unknown or "unknown" in row["id"] + row.get("note", ""), (
        f"the TLVs {unknown} are not described"
    )


def check_valid(codec: Messages, row: Json, data: bytes) -> None:
    expect_equal(decode(codec, row["kind"], data), row["fields"])
    expect_equal(encode(codec, row["kind"], row["fields"]).hex(), row["hex"])
    if "header" in row["fields"]:
        check_tlvs_are_described(codec, row)
    if row["fields"].get("error"):
        check_error(codec, row["fields"])


def check_batch(codec: Messages, row: Json, data: bytes) -> None:
    try:
        verdict = "OK" if codec.is_readable(decode(codec, "batch", data)) else "CORRUPT_BATCH"
    except Invalid as problem:
        verdict = problem.error
    expect_equal(verdict, row["expect"].get("reader", row["expect"]["produce"]))


def check_refused(codec: Messages, row: Json, data: bytes) -> None:
    expect = row["expect"]
    try:
        decode(codec, row["kind"], data)
    except Invalid as problem:
        expect_equal(problem.error, expect["error"] or problem.error)
        expect_equal(problem.field, expect.get("field", problem.field))
    else:
        raise AssertionError("the codec accepts it")


def check_round_trip(codec: Messages, expect: Json, data: bytes) -> None:
    try:
        expect_equal(codec.encode_frame(codec.decode_frame(data)), data)
    except Invalid as problem:
        # The payload may be invalid too if the server never reads it, or refuses an earlier field.
        if expect["how"] != "ignored" and expect["error"] not in ("UNKNOWN_OP", problem.error):
            raise


def check_well_formed(codec: Messages, row: Json, data: bytes) -> None:
    """Only a server's settings or state make these bytes wrong, so the codec must reproduce them."""
    if row["kind"].startswith("preface_"):
        expect_equal(encode(codec, row["kind"], decode(codec, row["kind"], data)), data)
        return
    while data:
        header = codec.decode_header(data)
        size = codec.frame_size(header)
        if size > len(data):
            expect_equal(row["expect"]["error"], "FRAME_TOO_LARGE")
            assert data.startswith(codec.encode(codec.protocol["frame"]["header"], header))
        else:
            check_round_trip(codec, row["expect"], data[:size])
        data = data[size:]


def check(codec: Messages, row: Json) -> None:
    data = bytes.fromhex(row["hex"])
    if "fields" in row:
        check_valid(codec, row, data)
    if row["kind"] == "batch":
        check_batch(codec, row, data)
    elif "fields" not in row:
        (check_refused if row["expect"]["seen_by"] == "codec" else check_well_formed)(codec, row, data)


def main() -> int:
    codec = Messages(json.loads(Path(sys.argv[1] if sys.argv[1:] else PROTOCOL).read_text("utf-8")))
    expect_equal(codec.crc32(b"123456789"), codec.protocol["crc32"]["check"])
    rows = [
        row for path in sorted(VECTORS.glob("*.json")) for row in json.loads(path.read_text("utf-8"))["rows"]
    ]
    failures = 0
    for row in rows:
        try:
            check(codec, row)
        except (AssertionError, Invalid) as problem:
            failures += 1
            print(f"{row['id']}: {problem}"[:400])
    print(f"{len(rows) - failures} passed, {failures} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
