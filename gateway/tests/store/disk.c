/* An LD_PRELOAD shim that logs every synced path to the file $DISK_LOG and injects disk faults.
 * A fault is active while the file $DISK_LOG.NAME exists:
 *   full      positioned writes fail with ENOSPC
 *   quota     positioned and large writes fail with EDQUOT
 *   crammed   write() cannot grow a file
 *   failing   syncs fail with EIO
 *   slow      each sync takes 1.1 s
 *   stalling  the next sync takes 12 s
 *   stalled   syncs block
 * DISK_KILL_AT=N kills the process at its Nth sync. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <unistd.h>

static int switched_on(const char *name) {
    char path[4096];
    snprintf(path, sizeof path, "%s.%s", getenv("DISK_LOG"), name);
    return access(path, F_OK) == 0;
}

static int sync_with(const char *name, int fd) {
    static int syncs;
    const char *last = getenv("DISK_KILL_AT");
    if (last && __atomic_add_fetch(&syncs, 1, __ATOMIC_SEQ_CST) == atoi(last)) raise(SIGKILL);
    if (switched_on("failing")) {
        errno = EIO;
        return -1;
    }
    if (switched_on("stalling")) {
        char path[4096];
        snprintf(path, sizeof path, "%s.stalling", getenv("DISK_LOG"));
        unlink(path);
        sleep(12);
    }
    if (switched_on("slow")) usleep(1100000);
    while (switched_on("stalled")) usleep(20000);
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, name);
    int result = real(fd);
    int log = open(getenv("DISK_LOG"), O_WRONLY | O_APPEND);
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) < 0 || result != 0 || log < 0 || dprintf(log, "%s\n", path) < 0) abort();
    close(log);
    return result;
}

int fsync(int fd) { return sync_with("fsync", fd); }
int fdatasync(int fd) { return sync_with("fdatasync", fd); }

/* Only the store uses pwrite(), so these faults do not affect logs and pipes. */
static ssize_t pwrite_with(const char *name, int fd, const void *data, size_t size, off64_t place) {
    if (switched_on("full")) {
        errno = ENOSPC;
        return -1;
    }
    if (switched_on("quota")) {
        errno = EDQUOT;
        return -1;
    }
    ssize_t (*real)(int, const void *, size_t, off64_t) =
        (ssize_t (*)(int, const void *, size_t, off64_t))dlsym(RTLD_NEXT, name);
    return real(fd, data, size, place);
}

ssize_t pwrite(int fd, const void *data, size_t size, off_t place) {
    return pwrite_with("pwrite", fd, data, size, place);
}
ssize_t pwrite64(int fd, const void *data, size_t size, off64_t place) {
    return pwrite_with("pwrite64", fd, data, size, place);
}

/* The store probes for free space with a write() of 32 KiB or more; writes to pipes and the terminal are shorter. */
ssize_t write(int fd, const void *data, size_t size) {
    if (size >= 32768 && switched_on("quota")) {
        errno = EDQUOT;
        return -1;
    }
    struct stat file;
    if (switched_on("crammed") && fstat(fd, &file) == 0 && S_ISREG(file.st_mode) &&
        ((fcntl(fd, F_GETFL) & O_APPEND) || lseek(fd, 0, SEEK_CUR) + (off_t)size > file.st_size)) {
        errno = ENOSPC;
        return -1;
    }
    ssize_t (*real)(int, const void *, size_t) = (ssize_t (*)(int, const void *, size_t))dlsym(RTLD_NEXT, "write");
    return real(fd, data, size);
}
