# The shipped unit, with the manual's recipes for its installation and for a restore.
unit() {
  systemctl show sidelog --value -p "$1"
}

configure() {
  printf 'SIDELOG_%s\n' "$@" > /etc/default/sidelog
}

check 'the server accepts a record when the installation ends' '(cd /files && sh -e install.sh) && append kept'
pid=$(unit MainPID)
check 'a reload and SIGUSR1 keep the process, and open no port' \
  'systemctl reload sidelog && kill -USR1 $pid && sleep 3 && [[ $(ss -Hltnp | grep -c pid=$pid,) = 1 ]]'
check 'it restarts after SIGKILL, with its records' 'kill -9 $pid && sleep 2 && ready && has_record kept'

install -d -o sidelog backups
check 'a backup' 'runuser -u sidelog -- sidelog backup backups/monday --data-dir /var/lib/sidelog && append later'
check 'the restore of a single node' 'sh -e /files/restore.sh && has_record kept && ! has_record later'
check 'it stops with exit code 0' 'systemctl stop sidelog && [[ $(unit Result)$(unit ExecMainStatus) = success0 ]]'

configure IDLE=soon
check 'systemctl restart fails with an invalid setting' '! systemctl restart sidelog'
configure CLUSTER_SECRET_FILE=/run/late DATA_DIR=/tmp/late
check 'systemctl restart fails without the secret file' '! systemctl restart sidelog'
head -c 32 /dev/urandom | base64 > /run/late
check 'it starts by itself when that file arrives' ready

configure AUDIT_LOG=/var/log/sidelog/audit.log
check 'it writes an audit log in /var/log/sidelog' \
  'systemctl restart sidelog && curl -sSf -X PUT -d {} $url/v1/logs/audited &&
    within 30 "grep audited /var/log/sidelog/audit.log"'
sync
