"""A bad wire, for kernels without netem: wire.py DELAY_MS LOSS_PERCENT OWN_ADDRESS OTHER_ADDRESS...

Runs on a test host. What the host sends to the other addresses is routed through this process, which drops some packets and
passes the rest on late. It ends with its input, and its device and routes with it. Exits 1 when no packet came by.
"""
import collections, fcntl, os, random, select, socket, struct, subprocess, sys, time

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
delay_ms, loss_percent, own, *others = sys.argv[1:]

tun = os.open('/dev/net/tun', os.O_RDWR)
fcntl.ioctl(tun, TUNSETIFF, struct.pack('16sH22x', b'wire', IFF_TUN | IFF_NO_PI))
out = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
out.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b'eth0')
subprocess.run(['ip', 'link', 'set', 'wire', 'up'], check=True)
for other in others:
    subprocess.run(['ip', 'route', 'add', other, 'dev', 'wire', 'src', own], check=True)
print('ready', flush=True)

waiting = collections.deque()
passed = 0
while True:
    ready, _, _ = select.select([tun, sys.stdin], [], [], max(0, waiting[0][0] - time.monotonic()) if waiting else None)
    if sys.stdin in ready:
        sys.exit(1 if others and passed == 0 else 0)
    if tun in ready:
        packet = os.read(tun, 65536)
        to = socket.inet_ntoa(packet[16:20])
        if to in others and random.random() * 100 >= int(loss_percent):
            waiting.append((time.monotonic() + int(delay_ms) / 1000, packet, to))
    while waiting and waiting[0][0] <= time.monotonic():
        _, packet, to = waiting.popleft()
        out.sendto(packet, (to, 0))
        passed += 1
