# The validation library for clients/python/tests/long. It has its own folder, so that the other Python tests
# show that the client works without it.
fetch_pydantic() {
  python_packages "$cache/pydantic" --target "$cache/pydantic/lib" pydantic==2.14.4
}
