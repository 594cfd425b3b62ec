# gunicorn, uvicorn and nginx, for test/features/push/web-servers.test.ts. Express comes from fetch_apps.
fetch_webservers() {
  local folder=$cache/web-servers packages=(gunicorn==27.0.1 uvicorn==0.58.0 starlette==1.11.2)
  [[ $(cat "$folder/fetched" 2> /dev/null) == "${packages[*]}" ]] && return
  python3 -m venv "$folder" && timeout 300 "$folder/bin/pip" install -q "${packages[@]}" || return
  # The distribution's nginx is only unpacked, because installing it would start a service.
  (
    cd "$folder" || exit
    apt-get download -qq nginx || { timeout 60 apt-get update -qq && apt-get download -qq nginx; } || exit
    dpkg-deb -x nginx_*.deb nginx && rm nginx_*.deb && cp nginx/usr/sbin/nginx bin/ && bin/nginx -v
  ) && echo "${packages[*]}" > "$folder/fetched"
}
