// The templates of `init --cluster`: three nodes on one Linux host, with hooks for every fault except a power loss.
import { READY_FUNCTION } from './init-ready.ts';

const NODES = [1, 2, 3];
const HOOKS = ['start', 'stop', 'kill', 'wipe', 'pause', 'resume', 'partition', 'heal'];

export const CLUSTER_TARGET = {
  endpoints: NODES.map((node) => ({ node, host: `10.84.0.${node}`, port: 8400 })),
  timing: { restart_ms: 20_000 },
  hooks: {
    ...Object.fromEntries(HOOKS.map((hook) => [hook, ['./target.sh', hook, '{node}']])),
    powerloss: null,
  },
};

export const CLUSTER_SCRIPT = `#!/bin/sh
# The hooks of target.json for a cluster of three nodes. Put your server's command into serve(), then:
#   ./target.sh run npx sidelog-conformance run --target target.json --profile cluster
#
# "run" starts the nodes, runs the command, and ends the nodes. It needs Linux with iproute2, util-linux and user
# namespaces. It needs no root, and does not change the host's network.
#
# Node N has its own network namespace with the address 10.84.0.N, on a bridge to the suite. A partition drops the
# packets between one node and the others, and clients still reach every node.
set -eu
cd "$(dirname "$0")"
PORT=8400
NODES='1 2 3'
NET=10.84.0
STATE=./target-data

# Runs one node in the foreground. $NODE is its number, $HOST its address, and $DATA its directory.
# $PEERS lists the addresses of all nodes, with their ports, separated by commas.
serve() {
  exec my-server --name "n$NODE" --listen "$HOST:$PORT" --data "$DATA" --peers "$PEERS"
}

# Runs once after all nodes have started. Form the cluster here if the nodes do not do that themselves.
bootstrap() {
  :
}

fail() {
  echo "target.sh: $*" >&2
  exit 1
}

${READY_FUNCTION}

has_ended() {
  ! grep -qs '^State:.[^Z]' "/proc/$1/status"
}

# end SIGNAL
end() {
  pid=$(cat "$STATE/$NODE.pid")
  has_ended "$pid" || kill "-$1" "$pid"
  deadline=$(($(date +%s) + 30))
  until has_ended "$pid"; do
    [ "$(date +%s)" -lt "$deadline" ] || fail "node $NODE did not exit after SIG$1"
    sleep 0.05
  done
}

# for_each_link COMMAND calls COMMAND FROM TO for both directions between this node and each other node.
for_each_link() {
  for other in $NODES; do
    [ "$other" != "$NODE" ] || continue
    "$1" "$NODE" "$other"
    "$1" "$other" "$NODE"
  done
}

# Packets for a MAC address that no node has are dropped silently.
cut_link() {
  ip -n "n$1" neighbor replace "$NET.$2" dev eth0 lladdr 02:00:00:00:00:00 nud permanent
}

restore_link() {
  ip -n "n$1" neighbor flush to "$NET.$2" nud permanent
}

create_network() {
  mount -t tmpfs tmpfs /run
  ip link set lo up
  ip link add name cluster type bridge
  ip address add "$NET.254/24" dev cluster
  ip link set dev cluster up
  for node in $NODES; do
    ip netns add "n$node"
    ip link add name "node$node" type veth peer name eth0 netns "n$node"
    ip link set dev "node$node" master cluster up
    ip -n "n$node" address add "$NET.$node/24" dev eth0
    ip -n "n$node" link set dev eth0 up
    ip -n "n$node" link set dev lo up
  done
}

action=\${1:-}
case $action in
  run)
    shift
    [ $# -gt 0 ] || fail 'run needs a command'
    # The kernel ends all nodes with the PID namespace.
    exec unshare --map-root-user --net --mount --pid --mount-proc --kill-child \\
      env TARGET_NAMESPACE=1 PATH="$PATH:/usr/sbin:/sbin" ./target.sh inside "$@" ;;
  inside | start | serve | stop | kill | wipe | pause | resume | partition | heal)
    [ -n "\${TARGET_NAMESPACE:-}" ] || fail 'the hooks work only inside ./target.sh run COMMAND' ;;
  *) fail 'usage: target.sh run COMMAND' ;;
esac

if [ "$action" = inside ]; then
  shift
  trap 'exit 130' INT TERM
  rm -rf "$STATE"
  mkdir "$STATE"
  create_network
  # A node may become ready only when the others run.
  starts=
  for node in $NODES; do
    ./target.sh start "$node" > /dev/null &
    starts="$starts $!"
  done
  for start in $starts; do wait "$start"; done
  bootstrap
  "$@"
  exit
fi

NODE=$2 HOST=$NET.$2 DATA=$STATE/$2
PEERS=$(for node in $NODES; do echo "$NET.$node:$PORT"; done | paste -s -d ,)
case $action in
  start)
    ip netns exec "n$NODE" ./target.sh serve "$NODE" >> "$STATE/$NODE.log" 2>&1 &
    echo $! > "$STATE/$NODE.pid"
    if ! ready "$HOST" "$PORT" $!; then
      has_ended $! && fail "node $NODE has exited; see $STATE/$NODE.log"
      fail "node $NODE is not ready at $HOST:$PORT; see $STATE/$NODE.log"
    fi
    echo "{\\"pid\\": $!}" ;;
  serve) serve ;;
  stop) end TERM ;;
  kill) end KILL ;;
  wipe) rm -rf "$DATA" ;;
  pause) kill -STOP "$(cat "$STATE/$NODE.pid")" ;;
  resume) kill -CONT "$(cat "$STATE/$NODE.pid")" ;;
  partition) for_each_link cut_link ;;
  heal) for_each_link restore_link ;;
esac
`;
