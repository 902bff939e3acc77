/* Preloaded into a worker. Calls on a log file hang or fail while the working directory has a file with
   the name of the fault. */
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int has_fault(int fd, const char *fault) {
    char link[32], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/logs/") && access(fault, F_OK) == 0;
}

ssize_t write(int fd, const void *bytes, size_t count) {
    while (has_fault(fd, "write-hangs"))
        usleep(10000);
    return syscall(SYS_write, fd, bytes, count);
}

int close(int fd) {
    int fails = has_fault(fd, "close-fails");
    int result = syscall(SYS_close, fd);
    if (!fails)
        return result;
    errno = EDQUOT;
    return -1;
}
