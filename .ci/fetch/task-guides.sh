# The packages that test/manual/tasks/ needs to run the guides to tasks, testing and tracing.
# Vitest comes from fetch_test_runners, and mypy from fetch_pythontools.
fetch_task_guides() {
  local folder=$cache/task-guides
  local modules=(@opentelemetry/api@1.9.1 @opentelemetry/sdk-trace-node@2.12.2 tsx@4.23.16)
  local wheels=(opentelemetry-sdk==1.46.2 pytest==9.2.0)
  mapfile -t -O "${#wheels[@]}" wheels < examples/apps/fastapi-jobs/requirements.txt
  [[ $(cat "$folder/fetched" 2> /dev/null) == "${modules[*]} ${wheels[*]}" ]] && return
  npm_into "$folder" --ignore-scripts "${modules[@]}" &&
    python3 -m venv "$folder/python" &&
    timeout 300 "$folder/python/bin/pip" install -q "${wheels[@]}" &&
    echo "${modules[*]} ${wheels[*]}" > "$folder/fetched"
}
