# The clients that test/http/streams/clients.test.ts runs: the official Durable Streams libraries, and an EventSource
# polyfill.
fetch_stream_clients() {
  local folder=$cache/stream-clients
  python_packages "$folder/python" durable-streams==0.1.0 httpx==0.29.0 &&
    npm_packages "$folder" @durable-streams/client@0.2.7 event-source-polyfill@1.0.31
}
