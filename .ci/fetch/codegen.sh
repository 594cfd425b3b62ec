# openapi-generator, and the runtimes of the clients that test/external/codegen/run.mjs generates with it.
# Cargo must be installed with rustup, because Debian's version is too old for the Rust client's dependencies.
openapi_generator_version=7.16.0
openapi_generator=$cache/codegen/openapi-generator-cli-$openapi_generator_version.jar

has_codegen_runtimes() {
  php -r 'require "GuzzleHttp/autoload.php"; mb_strlen("");' && ruby -r typhoeus -e '' && pkg-config openssl
}

fetch_codegen() {
  if ! has_codegen_runtimes &> /dev/null && [[ $EUID -eq 0 ]] && has apt-get; then
    timeout 60 apt-get update -qq
    DEBIAN_FRONTEND=noninteractive timeout 600 apt-get install -qq -y --no-install-recommends \
      -o DPkg::Lock::Timeout=300 php-cli php-mbstring php-guzzlehttp-guzzle ruby ruby-typhoeus \
      libssl-dev pkg-config > /dev/null
  fi
  has_codegen_runtimes && cargo --version > /dev/null || return
  [[ -f $openapi_generator ]] || timeout 300 mvn -B -q dependency:copy -DoutputDirectory="$cache/codegen" \
    -Dartifact="org.openapitools:openapi-generator-cli:$openapi_generator_version"
}
