# Django, gunicorn and PostgreSQL, for test/django/.
django_version=6.1.4

fetch_django() {
  python_packages "$cache/django" "django==$django_version" asgiref==3.14.1 gunicorn==27.0.1 \
    'psycopg[binary]==3.3.11' "hatchling==$hatchling_version" psycopg-pool==3.3.4 pytest==9.2.0 mypy==2.5.0 \
    django-stubs==6.1.4
}

# Django's own tests of tasks, for test/external/django/. Only the source distribution has them.
fetch_django_tests() {
  local folder=$cache/django name=django-$django_version
  [[ -f $folder/tests/complete ]] && return
  timeout 300 "$folder/bin/python" -m pip download -q --no-deps --no-binary django -d "$folder" \
    "django==$django_version" || return
  tar -xzf "$folder/$name.tar.gz" -C "$folder" --strip-components 1 "$name/tests/tasks" &&
    rm "$folder/$name.tar.gz" && touch "$folder/tests/complete"
}

fetch_postgresql() {
  if has initdb || compgen -G '/usr/lib/postgresql/*/bin/initdb' > /dev/null; then return 0; fi
  if [[ $EUID -ne 0 ]] || ! has apt-get; then
    echo "missing package: postgresql"
    return 1
  fi
  timeout 60 apt-get update -qq
  DEBIAN_FRONTEND=noninteractive timeout 600 apt-get install -qq -y --no-install-recommends postgresql > /dev/null
}
