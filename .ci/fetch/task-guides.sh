# The packages that test/manual/tasks/ needs to run the guides to tasks, testing and tracing.
# Vitest comes from fetch_test_runners, and mypy from fetch_pythontools.
fetch_task_guides() {
  local folder=$cache/task-guides wheels=(opentelemetry-sdk==1.46.2 pytest==9.2.0)
  mapfile -t -O "${#wheels[@]}" wheels < examples/apps/fastapi-jobs/requirements.txt
  python_packages "$folder/python" "${wheels[@]}" &&
    npm_packages "$folder" @opentelemetry/api@1.9.1 @opentelemetry/sdk-trace-node@2.12.2 tsx@4.23.18
}
