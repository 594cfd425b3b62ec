#!/usr/bin/env bash
# Fetches others' programs that speak SQS into a folder. It does nothing for those that are there.
set -euo pipefail
usage='usage: test/external/sqs/fetch.sh FOLDER sdks|older-celery|moto|spring|elasticmq...'
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=/dev/null
source "$here/../../../.ci/fetch/common.sh"
mkdir -p "${1:?$usage}" && cd "$1" && shift

# jars_of POM FOLDER
jars_of() {
  cmp -s "$1" "$2/complete" && return
  rm -rf "$2"
  timeout 600 mvn -B -q -f "$1" -Dmaven.repo.local="$PWD/maven" \
    dependency:copy-dependencies -DoutputDirectory="$PWD/$2" && cp "$1" "$2/complete"
}

for name; do
  case $name in
    # Amazon's SDKs are the newest ones: they are released daily, and are what a new user gets.
    sdks)
      python_packages python boto3 'celery[sqs]==5.7.0' kombu==5.7.0
      python_packages dramatiq dramatiq==2.2.1 dramatiq-sqs==0.4.4
      npm_packages . @aws-sdk/client-sqs sqs-consumer@15.0.5
      ;;
    older-celery) python_packages older-celery 'celery[sqs]==5.6.3' kombu==5.6.2 ;;
    # Only the source package has the tests.
    moto)
      python_packages moto moto==5.2.7 pytest==9.2.0 pytest-timeout==2.4.0 freezegun==1.5.5
      [[ -d moto/tests ]] && continue
      timeout 300 moto/bin/pip download -q --no-deps --no-binary moto -d moto moto==5.2.7
      tar -xzf moto/moto-5.2.7.tar.gz -C moto --strip-components 1 moto-5.2.7/tests/{__init__.py,test_sqs}
      rm moto/moto-5.2.7.tar.gz
      ;;
    spring) jars_of "$here/spring/pom.xml" spring ;;
    elasticmq) jars_of "$here/../../../bench/support/elasticmq.pom.xml" elasticmq ;;
    *) echo "$usage" >&2 && exit 2 ;;
  esac
done
