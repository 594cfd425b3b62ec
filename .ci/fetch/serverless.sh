# The schemas of Cloud Run and ECS, for test/deploy/serverless.test.ts. They are data files in the SDKs of Google and
# Amazon. No code of those SDKs runs.
fetch_serverless() {
  local folder=$cache/serverless
  [[ -s $folder/run.v1.json && -s $folder/ecs.json ]] && return
  python3 -m venv --clear "$folder/env" &&
    timeout 300 "$folder/env/bin/pip" install -q --no-deps --no-compile --target "$folder/env/sdks" \
      google-api-python-client==2.202.0 botocore==1.44.5 &&
    gzip -dc "$folder"/env/sdks/botocore/data/ecs/2014-11-13/service-2.json.gz > "$folder/ecs.json" &&
    cp "$folder/env/sdks/googleapiclient/discovery_cache/documents/run.v1.json" "$folder" &&
    rm -rf "$folder/env"
}
