# gunicorn, uvicorn and nginx, for test/features/push/web-servers.test.ts. Express comes from fetch_apps.
fetch_webservers() {
  local folder=$cache/web-servers
  python_packages "$folder" gunicorn==27.0.1 uvicorn==0.59.1 starlette==1.11.2 || return
  [[ -x $folder/bin/nginx ]] && return
  # The distribution's nginx is only unpacked, because installing it would start a service.
  (
    cd "$folder" || exit
    apt-get download -qq nginx || { timeout 60 apt-get update -qq && apt-get download -qq nginx; } || exit
    dpkg-deb -x nginx_*.deb nginx && rm nginx_*.deb && nginx/usr/sbin/nginx -v && cp nginx/usr/sbin/nginx bin/
  )
}
