# The clients that test/http/streams/clients.test.ts runs: the official Durable Streams libraries, and an EventSource
# polyfill.
fetch_stream_clients() {
  local folder=$cache/stream-clients
  local packages=(@durable-streams/client@0.2.7 event-source-polyfill@1.0.31)
  local python_packages=(durable-streams==0.1.0 httpx==0.28.1)
  [[ $(cat "$folder/fetched" 2> /dev/null) == "${packages[*]} ${python_packages[*]}" ]] && return
  npm_into "$folder" --ignore-scripts "${packages[@]}" && python3 -m venv "$folder/python" &&
    timeout 300 "$folder/python/bin/pip" install -q "${python_packages[@]}" &&
    echo "${packages[*]} ${python_packages[*]}" > "$folder/fetched"
}
