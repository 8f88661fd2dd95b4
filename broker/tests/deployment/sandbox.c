/* For LD_PRELOAD: the answers of the kernel that SANDBOX names.
   Under QEMU, TCP_INFO has only four bytes. Under gVisor it has neither times nor the segment size, and /proc has fewer files and lines. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_gvisor(void) { return strcmp(getenv("SANDBOX"), "gvisor") == 0; }

int getsockopt(int socket, int level, int name, void *value, socklen_t *length) {
  int is_info = level == IPPROTO_TCP && name == TCP_INFO;
  if (is_info && !is_gvisor()) *length = 4;
  int result = syscall(SYS_getsockopt, socket, level, name, value, length);
  if (is_info && is_gvisor()) {
    struct tcp_info *info = value;
    info->tcpi_snd_mss = info->tcpi_last_data_recv = info->tcpi_last_data_sent = info->tcpi_last_ack_recv = 0;
  }
  return result;
}

/* A copy of the file, in which the lines that begin with "Rss" have other names. */
static int without_rss(int file) {
  char text[8192] = {0};
  ssize_t length = read(file, text, sizeof text - 1);
  close(file);
  for (char *line = text; (line = strstr(line, "\nRss"));) line[1] = '_';
  int copy = memfd_create("status", MFD_CLOEXEC);
  if (pwrite(copy, text, length, 0) != length) abort();
  return copy;
}

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  int mode = va_arg(rest, int);
  va_end(rest);
  if (is_gvisor() && strcmp(path, "/proc/self/limits") == 0) return errno = ENOENT, -1;
  int file = syscall(SYS_openat, AT_FDCWD, path, flags, mode);
  return is_gvisor() && strcmp(path, "/proc/self/status") == 0 ? without_rss(file) : file;
}
