# The schemas of Cloud Run and ECS, for test/deploy/serverless.test.ts. They are data files in the SDKs of Google and
# Amazon. No code of those SDKs runs.
fetch_serverless() {
  local folder=$cache/serverless packages=(google-api-python-client==2.204.1 botocore==1.45.15)
  is_fetched "$folder" "${packages[@]}" && return
  python_packages "$folder/env" --no-deps --no-compile --target "$folder/env/sdks" "${packages[@]}" &&
    gzip -dc "$folder"/env/sdks/botocore/data/ecs/2014-11-13/service-2.json.gz > "$folder/ecs.json" &&
    cp "$folder/env/sdks/googleapiclient/discovery_cache/documents/run.v1.json" "$folder" &&
    rm -rf "$folder/env" && echo "${packages[*]}" > "$folder/fetched"
}
