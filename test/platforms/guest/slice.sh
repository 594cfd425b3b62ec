# The installed service, under a limit of 128 MiB on its slice.
cd /run/systemd/system
mkdir sidelog.service.d
printf '[Slice]\nMemoryMax=128M\n' > apps.slice
printf '[Service]\nRestart=no\nSlice=apps.slice\n' > sidelog.service.d/limit.conf
systemctl stop sidelog
systemctl daemon-reload
check "the server finds its slice's limit" 'systemctl start sidelog && has_budget_of_128_mib'
check 'it serves 30 writers and readers within that limit' 'handles_load && systemctl is-active sidelog'
