# The image under Docker, as the manual runs it, and under an enforced memory limit.
state() {
  docker inspect -f "{{.State.$1}}" sidelog
}

start_docker || exit
check "the manual's first example stores its record" 'sh -e /files/docker.sh && has_record hello'
check 'the container becomes healthy' 'within 180 "state Health.Status | grep -x healthy"'
install -d -o 1000 backups
check 'a second container makes a backup' \
  'docker run --rm --read-only -v sidelog:/data:ro -v $PWD/backups:/backups sidelog backup /backups/monday'
check 'a second server on the volume is refused' 'timeout 180 docker run --rm -v sidelog:/data sidelog; [[ $? = 1 ]]'
check 'docker stop gives exit code 0' 'docker stop sidelog && state ExitCode | grep -x 0'
check 'docker stop directly after a start needs no SIGKILL' \
  'docker start sidelog && docker stop -t 60 sidelog && state ExitCode | grep -vx 137'
docker rm sidelog

# As after a reboot, the pages of Node's executable then count against the limit.
sync
echo 1 > /proc/sys/vm/drop_caches
id=$(docker run -d --name sidelog --read-only --memory 128m -v sidelog:/data -p 127.0.0.1:8400:8400 \
  -e SIDELOG_PRIVATE_NETWORK=sidelog -e SIDELOG_KAFKA=true sidelog)
check 'a new container has the record, and finds its limit' 'ready && has_record hello && has_budget_of_128_mib'
check 'it serves 30 writers and readers' handles_load
seq -f %01000g 5000 > lines
kcat=(timeout 200 kcat -b 127.0.0.1:8400 -m 60 -t default)
check "Kafka's clients work through the published port" \
  '"${kcat[@]}" -P -l lines && "${kcat[@]}" -Ceq -o 1 | cmp - lines'
check 'the kernel has killed no process' 'grep -x "oom_kill 0" /sys/fs/cgroup/system.slice/docker-$id.scope/memory.events'
