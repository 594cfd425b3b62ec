"""Shuts down an ext4 file system on a loop device without writing anything, as a power cut does.

usage: shut-down-ext4.py MOUNT_POINT [PID...]

The processes are stopped first, so that they cannot react to the errors of the file system.
"""

import fcntl
import os
import signal
import struct
import sys

EXT4_IOC_SHUTDOWN = 0x8004587D
EXT4_GOING_FLAGS_NOLOGFLUSH = 2
LOOP_MAJOR = 7

mount_point, *pids = sys.argv[1:]
folder = os.open(mount_point, os.O_RDONLY | os.O_DIRECTORY)
device = os.fstat(folder).st_dev
# In an ordinary folder, the call would shut down the host's own file system.
if os.major(device) != LOOP_MAJOR or device == os.stat("..", dir_fd=folder).st_dev:
    sys.exit(f"{mount_point} is not the mount point of a loop device")
for pid in pids:
    os.kill(int(pid), signal.SIGSTOP)
fcntl.ioctl(folder, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
