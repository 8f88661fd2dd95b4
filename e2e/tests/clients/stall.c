// For LD_PRELOAD: fsync and fdatasync block while the file named by STALL_FILE exists, and append a byte to it to show that they do.
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int sync_after_stall(long call, int descriptor) {
    const char *path = getenv("STALL_FILE");
    int file = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (file >= 0) {
        if (write(file, ".", 1) != 1) abort();
        close(file);
        while (access(path, F_OK) == 0) usleep(10000);
    }
    return syscall(call, descriptor);
}

int fsync(int descriptor) { return sync_after_stall(SYS_fsync, descriptor); }
int fdatasync(int descriptor) { return sync_after_stall(SYS_fdatasync, descriptor); }
