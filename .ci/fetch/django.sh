# Django 6, gunicorn and PostgreSQL, for test/django/. Django 6 needs Python 3.12, which comes from conda-forge if
# the system's Python is older.
django_version=6.1.4

fetch_django() {
  local folder=$cache/django
  local packages=("django==$django_version" asgiref==3.14.0 gunicorn==27.0.1 'psycopg[binary]==3.3.11'
    hatchling==1.33.0 psycopg-pool==3.3.4 pytest==9.2.0 mypy==2.5.0 django-stubs==6.1.4)
  [[ $(cat "$folder/fetched" 2> /dev/null) == "${packages[*]}" ]] && return
  rm -rf "$folder"
  if python3 -c 'import sys; sys.exit(sys.version_info < (3, 12))'; then
    python3 -m venv "$folder" || return
  else
    has micromamba || { echo "Django 6 needs Python 3.12; install it, or install micromamba" && return 1; }
    timeout 600 micromamba create -q -y -p "$folder" -c conda-forge python=3.12.15 pip || return
  fi
  timeout 300 "$folder/bin/python" -m pip install -q "${packages[@]}" && echo "${packages[*]}" > "$folder/fetched"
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
