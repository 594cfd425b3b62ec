// Serves a file from memory through FUSE. Each write takes WRITE_US, at most WRITES_PER_SECOND begin in a second, and a
// flush is free, as on a cloud volume without a write cache. slow-volume.mjs puts a loop device and ext4 on it.
//
//   slow-volume EMPTY_FILE SIZE_MIB WRITE_US WRITES_PER_SECOND
//
// It prints a line when the file is mounted, and exits when the file is unmounted.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

constexpr int64_t SECOND_NS = 1'000'000'000;
constexpr int PAGE_SIZE = 4096;
constexpr int WRITE_SIZE_MAX = 256 * 1024;
constexpr int REQUEST_SIZE_MAX = WRITE_SIZE_MAX + 2 * PAGE_SIZE;
constexpr int PENDING_MAX = 65'536;
constexpr int BURST_WRITES = 30;

// Writes begin in order and take equal times, so they are also due in order.
static struct {
  uint64_t unique;
  uint32_t size;
  int64_t due_ns;
} pending[PENDING_MAX];
static uint64_t first_pending, pending_end, disk_size;
static int64_t write_ns, gap_ns, next_slot_ns;
static char *disk;
static int fuse;

static int64_t now_ns() {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * SECOND_NS + time.tv_nsec;
}

static void reply(uint64_t unique, int error, void *data, size_t size) {
  struct fuse_out_header head = {sizeof head + size, -error, unique};
  if (writev(fuse, (struct iovec[]){{&head, sizeof head}, {data, size}}, 2) < 0 && errno != ENOENT) perror("reply");
}

// Returns the time until the next write is due.
static int64_t finish_due_writes() {
  for (; first_pending < pending_end; first_pending++) {
    auto write = &pending[first_pending % PENDING_MAX];
    int64_t left_ns = write->due_ns - now_ns();
    if (left_ns > 0) return left_ns;
    reply(write->unique, 0, &(struct fuse_write_out){.size = write->size}, sizeof(struct fuse_write_out));
  }
  return SECOND_NS;
}

// A token bucket limits the rate.
static void begin_write(uint64_t unique, struct fuse_write_in *request) {
  memcpy(disk + request->offset, request + 1, request->size);
  int64_t now = now_ns();
  if (next_slot_ns < now - BURST_WRITES * gap_ns) next_slot_ns = now - BURST_WRITES * gap_ns;
  next_slot_ns += gap_ns;
  auto write = &pending[pending_end++ % PENDING_MAX];
  write->unique = unique;
  write->size = request->size;
  write->due_ns = (next_slot_ns > now ? next_slot_ns : now) + write_ns;
}

static void handle(struct fuse_in_header *head) {
  void *body = head + 1;
  switch (head->opcode) {
    case FUSE_INIT:
      struct fuse_init_out init = {
          .major = 7,
          .minor = 31,
          .flags = FUSE_ASYNC_DIO | FUSE_BIG_WRITES | FUSE_MAX_PAGES | FUSE_ASYNC_READ,
          .max_background = 256,
          .congestion_threshold = 256,
          .max_write = WRITE_SIZE_MAX,
          .max_pages = WRITE_SIZE_MAX / PAGE_SIZE,
      };
      reply(head->unique, 0, &init, sizeof init);
      break;
    case FUSE_GETATTR:
    case FUSE_SETATTR:
      struct fuse_attr_out attributes = {
          .attr_valid = 86'400,
          .attr = {.ino = 1, .size = disk_size, .mode = S_IFREG | 0600, .nlink = 1, .blksize = PAGE_SIZE},
      };
      reply(head->unique, 0, &attributes, sizeof attributes);
      break;
    case FUSE_OPEN:
      reply(head->unique, 0, &(struct fuse_open_out){}, sizeof(struct fuse_open_out));
      break;
    case FUSE_STATFS:
      reply(head->unique, 0, &(struct fuse_statfs_out){.st.bsize = PAGE_SIZE}, sizeof(struct fuse_statfs_out));
      break;
    case FUSE_READ:
      struct fuse_read_in *range = body;
      uint64_t left = range->offset < disk_size ? disk_size - range->offset : 0;
      reply(head->unique, 0, disk + range->offset, left < range->size ? left : range->size);
      break;
    case FUSE_WRITE:
      begin_write(head->unique, body);
      break;
    case FUSE_RELEASE:
    case FUSE_DESTROY:
      reply(head->unique, 0, nullptr, 0);
      break;
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT:
      break;
    default:
      reply(head->unique, ENOSYS, nullptr, 0);
  }
}

int main(int argc, char **argv) {
  if (argc != 5) return fputs("usage: slow-volume EMPTY_FILE SIZE_MIB WRITE_US WRITES_PER_SECOND\n", stderr), 2;
  disk_size = atoll(argv[2]) << 20;
  write_ns = atoll(argv[3]) * 1000;
  gap_ns = SECOND_NS / atoi(argv[4]);
  disk = mmap(nullptr, disk_size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  fuse = open("/dev/fuse", O_RDWR | O_NONBLOCK);
  char options[80];
  snprintf(options, sizeof options, "fd=%d,rootmode=100000,user_id=0,group_id=0", fuse);
  if (disk == MAP_FAILED || fuse < 0 || mount("slow-volume", argv[1], "fuse", 0, options) != 0)
    return perror("slow-volume"), 1;
  puts("mounted");
  fflush(stdout);
  prctl(PR_SET_TIMERSLACK, 1);
  void *request = malloc(REQUEST_SIZE_MAX);
  for (;;) {
    int64_t left_ns = finish_due_writes();
    struct timespec timeout = {left_ns / SECOND_NS, left_ns % SECOND_NS};
    if (ppoll(&(struct pollfd){.fd = fuse, .events = POLLIN}, 1, &timeout, nullptr) < 1) continue;
    if (read(fuse, request, REQUEST_SIZE_MAX) >= 0) handle(request);
    else if (errno == ENODEV) return 0;
  }
}
