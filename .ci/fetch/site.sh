# The generator of the documentation site, for test/site/. site/tools/package-lock.json pins the versions.
fetch_site() {
  timeout 300 node site/tools/index.mjs
}
