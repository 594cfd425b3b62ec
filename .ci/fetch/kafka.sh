# Kafka's clients for the gate: kafkajs, confluent-kafka and aiokafka. fetch_programs installs kcat from Debian.
# test/external/kafka/programs.mjs has the same paths.
fetch_kafka() {
  has kcat || { echo "missing package: kcat" && return 1; }
  npm_packages "$cache/kafka" kafkajs@2.2.4 &&
    python_packages "$cache/kafka/python" confluent-kafka==2.16.2 'aiokafka[lz4,snappy,zstd]==0.15.0' cramjam==2.16.0
}

# The same clients, and for the long checks Apache Kafka's jars, Quix Streams and the Go modules of franz-go and sarama.
fetch_kafka_long() {
  fetch_kafka && fetch_kafka_jars && fetch_quix && (cd test/external/kafka/drivers/go && timeout 600 go mod download)
}

# Quix Streams requires confluent-kafka below 2.16, and rocksdict, which has no build for Python 3.15.
fetch_quix() {
  local folder=$cache/kafka/quix packages=(quixstreams==3.28.2 confluent-kafka==2.15.1) version
  version=$(< test/external/kafka/drivers/python/.python-version)
  is_fetched "$folder" "$version" "${packages[@]}" && return
  has micromamba || { echo "Quix Streams needs Python $version, which comes from micromamba" && return 1; }
  rm -rf "$folder"
  timeout -k 10 300 micromamba create -y -q -p "$folder" --override-channels -c conda-forge "python=$version" pip &&
    timeout 300 "$folder/bin/python" -m pip install -q --root-user-action ignore "${packages[@]}" &&
    echo "$version ${packages[*]}" > "$folder/fetched"
}

# Apache Kafka's broker, Java client, console tools and Connect runtime. The POM pins their version.
fetch_kafka_jars() {
  local jars=$cache/kafka/jars pom=test/external/kafka/drivers/java/pom.xml
  cmp -s "$pom" "$jars/fetched" && return
  rm -rf "$jars"
  timeout 600 mvn -B -q -f "$pom" dependency:copy-dependencies -DoutputDirectory="$jars" && cp "$pom" "$jars/fetched"
}

# The last Java client that does not return to its bootstrap addresses by default.
fetch_kafka_java3() {
  local jars=$cache/kafka/java3 version=3.9.1
  [[ $(cat "$jars/fetched" 2> /dev/null) == "$version" ]] && return
  rm -rf "$jars"
  timeout 600 mvn -B -q dependency:copy -Dartifact="org.apache.kafka:kafka-clients:$version" \
    -DoutputDirectory="$jars" && echo "$version" > "$jars/fetched"
}

# Kafka Streams and Connect's file connectors, for test/external/kafka/pipelines/.
fetch_kafka_apps() {
  local jars=$cache/kafka/apps pom=test/external/kafka/pipelines/apps.pom.xml
  cmp -s "$pom" "$jars/fetched" && return
  rm -rf "$jars"
  timeout 600 mvn -B -q -f "$pom" dependency:copy-dependencies -DoutputDirectory="$jars" \
    -DincludeArtifactIds=kafka-streams,rocksdbjni,connect-file && cp "$pom" "$jars/fetched"
}

# MirrorMaker 2 and NestJS, for test/external/kafka/pipelines/. Those tests have the same paths.
fetch_kafka_mirror() {
  local jars=$cache/kafka/mirror pom=test/external/kafka/pipelines/mirror.pom.xml
  cmp -s "$pom" "$jars/fetched" && return
  rm -rf "$jars"
  timeout 600 mvn -B -q -f "$pom" dependency:copy-dependencies -DoutputDirectory="$jars" \
    -DincludeArtifactIds=connect-mirror,connect-mirror-client && cp "$pom" "$jars/fetched"
}

fetch_nestjs() {
  npm_packages "$cache/kafka/nestjs" @nestjs/{common,core,microservices}@12.9.0 kafkajs@2.2.4 \
    reflect-metadata@0.2.2 rxjs@7.8.2
}
