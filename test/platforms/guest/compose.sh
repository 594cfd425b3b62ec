# The shipped Compose file, as the manual runs it.
start_docker || exit
cd /files
check 'a record that is written to one node is read from another' 'timeout 900 sh -e compose.sh | grep hello'
cd deploy/compose
check 'all nodes stop with exit code 0' \
  'docker compose stop && [[ $(docker inspect -f "{{.State.ExitCode}}" sidelog-sidelog-{1,2,3}-1 | xargs) = "0 0 0" ]]'
