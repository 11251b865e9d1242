/* The load of `cargo xtask bench --fs`: one job on metadata, by several fresh mounts of stock's libcephfs.
 *
 * usage: fs_load FILE_SYSTEM JOB DIRECTORY private|shared FILES MOUNTS
 *
 * JOB is create, mknod, stat, readdir, rename or unlink.
 * Each mount has a thread and its share of the FILES, in DIRECTORY or in a private directory below it.
 * Prints the number of operations, and the seconds from the common start until all changes are durable.
 */
#define _FILE_OFFSET_BITS 64
#include <cephfs/libcephfs.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum job { CREATE, MKNOD, STAT, READDIR, RENAME, UNLINK, JOBS };
enum { MOUNTS_MAX = 64 };

static const char *const job_names[JOBS] = {"create", "mknod", "stat", "readdir", "rename", "unlink"};
static enum job job;
static const char *file_system, *directory;
static int is_shared;
static long share, mounts, operations[MOUNTS_MAX];
static pthread_barrier_t start, end;

static int check(int result, const char *what) {
    if (result < 0) {
        fprintf(stderr, "fs_load %s: %s: %s\n", job_names[job], what, strerror(-result));
        exit(1);
    }
    return result;
}

static struct ceph_mount_info *mount_at_directory(long id) {
    struct ceph_mount_info *fs;
    char path[4096];
    check(ceph_create(&fs, "admin"), "ceph_create");
    check(ceph_conf_read_file(fs, NULL), "ceph.conf");
    /* The load shares its processors with the MDS, so it logs nothing and checks no permissions. */
    check(ceph_conf_set(fs, "debug_client", "0/0"), "debug_client");
    check(ceph_conf_set(fs, "client_permissions", "false"), "client_permissions");
    check(ceph_conf_set(fs, "admin_socket", ""), "admin_socket");
    check(ceph_select_filesystem(fs, file_system), file_system);
    check(ceph_mount(fs, "/"), "mount");
    snprintf(path, sizeof path, "%s/%ld", directory, is_shared ? 0 : id);
    if (job == CREATE || job == MKNOD) {
        int result = ceph_mkdirs(fs, path, 0755);
        check(result == -EEXIST ? 0 : result, path);
    }
    check(ceph_chdir(fs, path), path);
    return fs;
}

/* Returns the number of entries, which must be complete. */
static long list(struct ceph_mount_info *fs) {
    struct ceph_dir_result *dir;
    struct dirent entry;
    long count = 0;
    check(ceph_opendir(fs, ".", &dir), "opendir");
    while (check(ceph_readdir_r(fs, dir, &entry), "readdir") > 0)
        count += entry.d_name[0] != '.';
    check(ceph_closedir(fs, dir), "closedir");
    check(count == (is_shared ? share * mounts : share) ? 0 : -EIO, "the number of entries");
    return count;
}

static void operate(struct ceph_mount_info *fs, long id, long n) {
    struct ceph_statx attributes;
    char name[64], renamed[64];
    snprintf(name, sizeof name, "file.%ld.%ld", id, n);
    snprintf(renamed, sizeof renamed, "renamed.%ld.%ld", id, n);
    if (job == CREATE)
        check(ceph_close(fs, check(ceph_open(fs, name, O_CREAT | O_EXCL | O_WRONLY, 0644), name)), name);
    else if (job == MKNOD)
        check(ceph_mknod(fs, name, S_IFREG | 0644, 0), name);
    else if (job == STAT)
        check(ceph_statx(fs, name, &attributes, CEPH_STATX_BASIC_STATS, 0), name);
    else if (job == RENAME)
        check(ceph_rename(fs, name, renamed), name);
    else
        check(ceph_unlink(fs, renamed), renamed);
}

static void *work(void *argument) {
    long id = (long)argument;
    struct ceph_mount_info *fs = mount_at_directory(id);
    pthread_barrier_wait(&start);
    if (job == READDIR)
        operations[id] = list(fs);
    else
        while (operations[id] < share)
            operate(fs, id, operations[id]++);
    check(ceph_sync_fs(fs), "sync");
    pthread_barrier_wait(&end);
    check(ceph_unmount(fs), "unmount");
    return NULL;
}

static double seconds_at(pthread_barrier_t *barrier) {
    struct timespec now;
    pthread_barrier_wait(barrier);
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

int main(int argc, char **argv) {
    pthread_t threads[MOUNTS_MAX];
    long total = 0;
    while (argc == 7 && job < JOBS && strcmp(argv[2], job_names[job]) != 0)
        job++;
    mounts = argc == 7 ? atol(argv[6]) : 0;
    if (job == JOBS || mounts < 1 || mounts > MOUNTS_MAX) {
        fputs("usage: fs_load FILE_SYSTEM JOB DIRECTORY private|shared FILES MOUNTS\n", stderr);
        return 2;
    }
    file_system = argv[1];
    directory = argv[3];
    is_shared = strcmp(argv[4], "shared") == 0;
    share = atol(argv[5]) / mounts;
    pthread_barrier_init(&start, NULL, (unsigned)mounts + 1);
    pthread_barrier_init(&end, NULL, (unsigned)mounts + 1);
    for (long id = 0; id < mounts; id++)
        check(-pthread_create(&threads[id], NULL, work, (void *)id), "a thread");
    double began = seconds_at(&start);
    double seconds = seconds_at(&end) - began;
    for (long id = 0; id < mounts; id++) {
        pthread_join(threads[id], NULL);
        total += operations[id];
    }
    printf("%ld %f\n", total, seconds);
    return 0;
}
