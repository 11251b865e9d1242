// A file that is served through FUSE, and whose reads take time. Any number of them wait side by side, as on an SSD.
// usage: slow_disk BACKING MOUNT_FILE DELAY_US [STALL_FILE]
// While STALL_FILE exists and holds an offset, reads of that byte do not end.
#define _GNU_SOURCE
#define FUSE_USE_VERSION 35
#include <errno.h>
#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/queue.h>
#include <time.h>
#include <unistd.h>

struct waiting_read {
    fuse_req_t request;
    off_t offset;
    size_t size;
    long long due_ns;
    STAILQ_ENTRY(waiting_read) link;
};

// All wait equally long, so the first is due first.
static STAILQ_HEAD(, waiting_read) waiting = STAILQ_HEAD_INITIALIZER(waiting);
static int backing;
static long long delay_ns;
static const char *stall_file;

static long long now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000000LL + now.tv_nsec;
}

static void delay(struct waiting_read *read) {
    read->due_ns = now_ns() + delay_ns;
    STAILQ_INSERT_TAIL(&waiting, read, link);
}

static int is_stalled(const struct waiting_read *read) {
    FILE *file = stall_file ? fopen(stall_file, "r") : NULL;
    if (!file) return 0;
    long long offset;
    int has_offset = fscanf(file, "%lld", &offset) == 1;
    fclose(file);
    return has_offset && offset >= read->offset && offset < read->offset + (off_t)read->size;
}

static void answer_due_reads(void) {
    long long now = now_ns();
    struct waiting_read *read;
    while ((read = STAILQ_FIRST(&waiting)) && read->due_ns <= now) {
        STAILQ_REMOVE_HEAD(&waiting, link);
        if (is_stalled(read)) {
            delay(read);
            continue;
        }
        struct fuse_bufvec data = FUSE_BUFVEC_INIT(read->size);
        data.buf[0].flags = FUSE_BUF_IS_FD | FUSE_BUF_FD_SEEK;
        data.buf[0].fd = backing;
        data.buf[0].pos = read->offset;
        fuse_reply_data(read->request, &data, 0);
        free(read);
    }
}

static void serve_init(void *unused, struct fuse_conn_info *connection) {
    connection->max_background = connection->congestion_threshold = 1024;
    connection->want |= connection->capable & FUSE_CAP_SPLICE_WRITE;
}

static void serve_getattr(fuse_req_t request, fuse_ino_t inode, struct fuse_file_info *file) {
    struct stat attributes;
    if (fstat(backing, &attributes)) fuse_reply_err(request, errno);
    else fuse_reply_attr(request, &attributes, 1.0);
}

static void serve_read(fuse_req_t request, fuse_ino_t inode, size_t size, off_t offset, struct fuse_file_info *file) {
    struct waiting_read *read = malloc(sizeof *read);
    if (!read) abort();
    *read = (struct waiting_read){.request = request, .offset = offset, .size = size};
    delay(read);
}

static void serve_write(fuse_req_t request, fuse_ino_t inode, const char *bytes, size_t size, off_t offset,
                        struct fuse_file_info *file) {
    ssize_t written = pwrite(backing, bytes, size, offset);
    if (written < 0) fuse_reply_err(request, errno);
    else fuse_reply_write(request, written);
}

// No test cuts this disk's power, and a real sync would hold up the reads.
static void serve_fsync(fuse_req_t request, fuse_ino_t inode, int data_only, struct fuse_file_info *file) {
    fuse_reply_err(request, 0);
}

static void serve_fallocate(fuse_req_t request, fuse_ino_t inode, int mode, off_t offset, off_t size,
                            struct fuse_file_info *file) {
    fuse_reply_err(request, fallocate(backing, mode, offset, size) ? errno : 0);
}

// With the backing file's data in memory, the delay is the only wait.
static void preload(void) {
    static char buffer[1 << 20];
    for (off_t at = 0; (at = lseek(backing, at, SEEK_DATA)) >= 0; at += sizeof buffer) {
        if (pread(backing, buffer, sizeof buffer, at) <= 0) return;
    }
}

int main(int argc, char **argv) {
    if (argc < 4 || (backing = open(argv[1], O_RDWR)) < 0 || (delay_ns = atoll(argv[3]) * 1000) <= 0) {
        fprintf(stderr, "usage: slow_disk BACKING MOUNT_FILE DELAY_US [STALL_FILE]\n");
        return 2;
    }
    stall_file = argv[4];
    preload();
    const struct fuse_lowlevel_ops operations = {
        .init = serve_init, .getattr = serve_getattr, .read = serve_read,
        .write = serve_write, .fsync = serve_fsync, .fallocate = serve_fallocate,
    };
    struct fuse_args no_options = FUSE_ARGS_INIT(1, argv);
    struct fuse_session *session = fuse_session_new(&no_options, &operations, sizeof operations, NULL);
    if (!session || fuse_session_mount(session, argv[2]) || fuse_daemonize(0)) return 1;
    prctl(PR_SET_TIMERSLACK, 1000);

    struct fuse_buf request = {0};
    struct pollfd kernel = {.fd = fuse_session_fd(session), .events = POLLIN};
    for (;;) {
        answer_due_reads();
        struct waiting_read *first = STAILQ_FIRST(&waiting);
        long long left_ns = first ? first->due_ns - now_ns() : 0;
        if (left_ns < 0) continue;
        struct timespec limit = {left_ns / 1000000000, left_ns % 1000000000};
        if (ppoll(&kernel, 1, first ? &limit : NULL, NULL) <= 0) continue;
        int size = fuse_session_receive_buf(session, &request);
        if (size > 0) fuse_session_process_buf(session, &request);
        else if (size != -EINTR) return 0; // unmounted
    }
}
