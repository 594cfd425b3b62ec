# Vitest and Jest, under whose fake timers test/client/fake-timers.test.ts runs the TypeScript client.
# Vitest 5 requires Node 22.
fetch_test_runners() {
  local packages=(vitest@4.1.12 jest@30.5.2)
  [[ $(cat "$cache/test-runners/fetched" 2> /dev/null) == "${packages[*]}" ]] && return
  npm_into "$cache/test-runners" --ignore-scripts "${packages[@]}" &&
    echo "${packages[*]}" > "$cache/test-runners/fetched"
}
