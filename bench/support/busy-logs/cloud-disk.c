// Runs a program on a modelled cloud volume, which limits the syncs per second and adds latency to each one.
// It intercepts system calls with seccomp, because a preloaded library does not reach Go programs. Linux 5.5 or newer.
//
//   cloud-disk LATENCY_US SYNCS_PER_SECOND COUNTER_FILE PROGRAM [ARGUMENT...]
//
// The program keeps the id of this process. A child delays its syncs, and counts them in COUNTER_FILE as a u64.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS 1000000000LL
/** Each thread has at most one sync in the queue. */
#define QUEUE_SIZE 16384

struct held_sync {
  uint64_t id;
  int64_t release_ns;
};

static void fail(const char *what) {
  perror(what);
  exit(1);
}

static int64_t now_ns(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * SECOND_NS + time.tv_nsec;
}

/** Returns a descriptor that reports each sync of this process and its descendants. */
static int intercept_syncs(void) {
  struct sock_filter filter[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  };
  struct sock_fprog program = {sizeof filter / sizeof filter[0], filter};
  if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) fail("prctl");
  int listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
  if (listener < 0) fail("seccomp");
  return listener;
}

static uint64_t *map_counter(const char *path) {
  int file = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (file < 0 || ftruncate(file, sizeof(uint64_t)) != 0) fail(path);
  uint64_t *counter = mmap(NULL, sizeof *counter, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (counter == MAP_FAILED) fail(path);
  return counter;
}

/** Starts the syncs in order, at least `spacing_ns` apart, and lets each proceed `latency_ns` after its start. */
static void delay_syncs(int listener, int64_t latency_ns, int64_t spacing_ns, uint64_t *received) {
  static struct held_sync queue[QUEUE_SIZE];
  uint64_t released = 0;
  int64_t next_start_ns = 0;
  for (;;) {
    struct held_sync *oldest = &queue[released % QUEUE_SIZE];
    int64_t wait_ns = released < *received ? oldest->release_ns - now_ns() : SECOND_NS;
    if (wait_ns <= 0) {
      struct seccomp_notif_resp response = {.id = oldest->id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
      // This fails if a signal has interrupted the call, which the kernel then reports again.
      ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
      released++;
      continue;
    }
    struct pollfd watched = {.fd = listener, .events = POLLIN};
    struct timespec timeout = {wait_ns / SECOND_NS, wait_ns % SECOND_NS};
    struct seccomp_notif call = {0};
    if (ppoll(&watched, 1, &timeout, NULL) < 1 || ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) continue;
    int64_t arrival_ns = now_ns();
    int64_t start_ns = arrival_ns > next_start_ns ? arrival_ns : next_start_ns;
    queue[(*received)++ % QUEUE_SIZE] = (struct held_sync){call.id, start_ns + latency_ns};
    next_start_ns = start_ns + spacing_ns;
  }
}

int main(int argc, char **argv) {
  if (argc < 5 || atoi(argv[2]) < 1) {
    fputs("usage: cloud-disk LATENCY_US SYNCS_PER_SECOND COUNTER_FILE PROGRAM [ARGUMENT...]\n", stderr);
    return 2;
  }
  uint64_t *counter = map_counter(argv[3]);
  // The child inherits the filter, which is harmless because the child never syncs.
  int listener = intercept_syncs();
  pid_t parent = getpid(), child = fork();
  if (child < 0) fail("fork");
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) return 0;
    prctl(PR_SET_TIMERSLACK, 1);
    delay_syncs(listener, atoll(argv[1]) * 1000, SECOND_NS / atoi(argv[2]), counter);
  }
  close(listener);
  execvp(argv[4], argv + 4);
  fail(argv[4]);
}
