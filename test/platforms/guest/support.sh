# guest.ts puts this before every script that it runs in the guest.
url=http://127.0.0.1:8400

# check TITLE COMMANDS shows the output of the commands, and the server's last messages, only if they fail.
check() {
  eval "$2" > /srv/output 2>&1 && echo "ok - $1 (at $SECONDS s)" && return
  echo "not ok - $1 (at $SECONDS s)"
  { tail -n 20 /srv/output && journalctl -u sidelog -o cat -n 12; } | cut -c 1-300 | sed 's/^/# /'
}

# within SECONDS COMMANDS
within() {
  local end=$((SECONDS + $1))
  until eval "$2"; do
    ((SECONDS < end)) || return 1
    sleep 3
  done
}

ready() {
  within 240 'curl -sf -m 20 -o /dev/null $url/readyz'
}

append() {
  curl -sSf -d "$1" "$url/v1/logs/default/records?format=lines"
}

has_record() {
  curl -sSf "$url/v1/logs/default/records" | grep "\"value\":\"$1\""
}

has_budget_of_128_mib() {
  curl -s $url/metrics | grep '^sidelog_memory_budget_bytes 134217728'
}

# requests COUNT ARGUMENT... sends the requests of a curl pattern, COUNT at a time, and prints their statuses.
requests() {
  curl -s --no-progress-meter -Z --parallel-immediate -m 180 -o /dev/null --parallel-max "$@" \
    -w '%{http_code} after %{time_total} s and %{size_upload} bytes, %{num_connects} new connections %{errormsg}\n'
}

# 30 clients write 45 MB, and 30 read it. The server may tell a client to retry, but it must respond to each one.
handles_load() {
  head -c 375000 /dev/urandom | base64 -w 0 > /srv/large
  requests 4 -X PUT -d '{}' "$url/v1/logs/load-[1-10]" > /dev/null
  requests 30 --data-binary @/srv/large "$url/v1/logs/load-[1-10]/records?format=lines#[1-9]" > /srv/written
  requests 30 "$url/v1/logs/load-[1-10]/records#[1-3]" > /srv/read
  grep -q ^20 /srv/written && grep -q ^20 /srv/read && ! grep -vE '^(20.|429|503)' /srv/{written,read}
}

start_docker() {
  systemctl start docker && docker load -qi /files/sidelog.tar
}
