# The pods of pods.ts, under a kubelet without an API server.
mkdir -p pods /etc/cni/net.d
cat > /etc/containerd/config.toml << END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:1"
cni = { bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d" }
END
cat > /etc/cni/net.d/pods.conflist << END
{
  "cniVersion": "1.0.0",
  "name": "pods",
  "plugins": [{ "type": "bridge", "isGateway": true, "ipam": { "type": "host-local", "subnet": "10.88.0.0/24" } }]
}
END
cat > kubelet.yaml << END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodPath: /srv/pods
enableServer: false
address: 127.0.0.1
readOnlyPort: 10255
authentication: { webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
makeIPTablesUtilChains: false
runtimeRequestTimeout: 10m
END
systemctl start containerd || exit
for image in pause sidelog; do ctr -n k8s.io images import /files/$image.tar || exit; done
ip link add node type bridge
ip address add 10.89.0.1/32 dev node
systemd-run -u kubelet /files/kubelet --config /srv/kubelet.yaml --node-ip 10.89.0.1 --housekeeping-interval 60s
within 300 'curl -sf -o /dev/null 127.0.0.1:10255/pods' || exit

status() {
  curl -s 127.0.0.1:10255/pods | jq -r ".items[]? | select(.metadata.name == \"$pod-edge\").status | $1"
}

for pod in chart sidecar job; do
  cp /files/$pod.json pods
  within 300 'grep -qs . /var/log/pods/default_$pod-*/app/0.log'
  # The kubelet deletes the logs together with their pod.
  for container in app sidelog; do ln /var/log/pods/default_"$pod"-*/$container/0.log $pod-$container.log; done
  check "$pod: the app's first append succeeds" 'cat $pod-*.log; grep "first HTTP/1.1 20" $pod-app.log'
  if [[ $pod = job ]]; then
    check 'job: the pod completes' 'within 120 "status .phase | grep Succeeded"'
  else
    check "$pod: the sidecar is ready" 'within 120 "status .initContainerStatuses[0].ready | grep true"'
    rm pods/$pod.json
    check "$pod: the app can append after its SIGTERM" 'within 120 "grep last.HTTP/1.1.20 $pod-app.log"'
  fi
  check "$pod: the server shuts down in order" 'within 120 "grep event...stopped $pod-sidelog.log"'
done
