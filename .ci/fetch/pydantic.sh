# The validation library for clients/python/tests/long. It has its own folder, so that the other Python tests
# show that the client works without it.
fetch_pydantic() {
  [[ -d $cache/pydantic/lib/pydantic ]] && return
  python3 -m venv "$cache/pydantic/env" &&
    timeout 300 "$cache/pydantic/env/bin/pip" install -q --target "$cache/pydantic/lib" pydantic==2.14.4
}
