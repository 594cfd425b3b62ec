# Appends to nine logs until the power fails, and prints "STATUS,VALUE," for each request. cut-0 does not sync.
requests 4 -X PUT -d '{}' "$url/v1/logs/cut-[1-8]"
requests 1 -X PUT -d '{"durability":"memory"}' "$url/v1/logs/cut-0"
seq 3000 | awk -v url="$url" '{
  name = "cut-" $1 % 9
  if (NR > 1) print "next"
  print "url=" url "/v1/logs/" name "/records?format=lines"
  print "data=" name ":" $1
  print "output=/dev/null"
  print "write-out=%{stderr}%{http_code}," name ":" $1 ",\\n"
}' | curl --no-progress-meter -Z --parallel-immediate --parallel-max 18 -K -
