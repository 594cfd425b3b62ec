"""Rows for the TLVs that later features add to the ops of groups."""

from .encode import P, u8, u32
from .features import claimed, create_group, of_group, settlement
from .jobs import group_details, with_changes
from .rows import UID, request, response


def encoded_list(*elements):
    return bytes(P().list("elements", elements).raw)


def lane(flags, key, waiting, running):
    return P().u8("flags", flags).bytes("key", key).u64("waiting", waiting).u32("running", running)


def rows_group_tlvs():
    yield request("create-group-request-backlog", "CREATE_GROUP", 50, create_group(ext=((0x10, b""),)))
    settings = ((0x8010, u32(60000)), (0x8011, u8(1)), (0x8012, u32(5)))
    yield request(
        "alter-group-request-tlvs",
        "ALTER_GROUP",
        71,
        with_changes(of_group()).ext(*settings),
        note="results_ms, fair and max_held_per_key",
    )
    claim = (
        P()
        .u32("lease_ms", 30000)
        .u16("max_attempts", 10)
        .u64("backlog", 1)
        .list("records", [claimed(9, 41, 1, 0x81, b"hello")])
    )
    yield response(
        "claim-response-tlvs",
        "CLAIM",
        53,
        claim.ext((0x10, u32(60000)), (0x11, u32(65536))),
        note="ALONE and INTERRUPTED; timeout_ms and result_size_max",
    )
    failures = of_group().list("settlements", [settlement(7, 2), settlement(8, 2)])
    yield request("settle-request-failed-together", "SETTLE", 54, failures.ext((0x70, b"")))
    fairness = P().u8("fair", 1).u32("max_held_per_key", 5).u32("lane_count", 2).u8("read_ahead_pause", 0)
    statistics = (
        (0x10, encoded_list(P().u32("results_ms", 60000))),
        (0x11, encoded_list(fairness)),
        (0x12, encoded_list(lane(1, b"tenant-7", 2, 1), lane(0, b"", 1, 0))),
    )
    yield response(
        "inspect-groups-response-tlvs",
        "INSPECT_GROUPS",
        72,
        P().id16("log_uid", UID).list("groups", [group_details()]).ext(*statistics),
        note="results_ms, fairness and lanes",
    )
