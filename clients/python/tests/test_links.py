import json
import time
from datetime import UTC, datetime
from pathlib import Path

import pytest

from sidelog import sign_link

VECTORS = json.loads((Path(__file__).parents[3] / "test/http/links/vectors.json").read_text())
SECRET = "s" * 32


@pytest.mark.parametrize("vector", VECTORS)
def test_sign_link_matches_the_vectors(vector):
    link = sign_link(
        vector["log"],
        bytes.fromhex(vector["keyHex"]),
        secret=vector["secret"],
        expires_at=datetime.fromtimestamp(vector["expires"], UTC),
        stream=vector["mode"] == "stream",
    )
    assert link == vector["link"]


@pytest.mark.parametrize(("valid_for", "seconds"), [(None, 3600), (90, 90)])
def test_a_link_expires_after_valid_for(valid_for, seconds):
    before = time.time()
    expires = int(sign_link("chat", "7", secret=SECRET, valid_for=valid_for).split("/")[6])
    assert before <= expires - seconds <= time.time() + 1


@pytest.mark.parametrize(
    "change",
    [
        {"log": "a/b"},
        {"key": ""},
        {"secret": SECRET + " chat"},
        {"valid_for": 0},
        {"expires_at": datetime(2030, 1, 1)},
        {"expires_at": datetime.now(UTC), "valid_for": 1},
    ],
)
def test_sign_link_rejects_bad_arguments_without_quoting_the_secret(change):
    with pytest.raises(ValueError, match=next(iter(change))) as caught:
        sign_link(**{"log": "chat", "key": "7", "secret": SECRET, **change})
    assert SECRET not in str(caught.value)
