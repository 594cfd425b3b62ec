# The generator of the documentation site, for test/site/. tools/site/packages/package-lock.json pins the versions.
fetch_site() {
  timeout 300 node tools/site/packages/index.mjs
}
