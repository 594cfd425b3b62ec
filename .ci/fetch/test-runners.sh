# Vitest and Jest, under whose fake timers test/client/fake-timers.test.ts runs the TypeScript client.
# Vitest 5 requires Node 22.
fetch_test_runners() {
  npm_packages "$cache/test-runners" vitest@4.1.12 jest@30.5.2
}
