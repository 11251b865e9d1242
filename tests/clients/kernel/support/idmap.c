// idmap FROM TO MAP: mounts the folder FROM at TO, with users and groups mapped by a line as in /proc/PID/uid_map.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

static int check(int result, const char *what) {
    if (result < 0) err(1, "%s", what);
    return result;
}

static int open_of(pid_t pid, const char *name, int flags) {
    char path[64];
    snprintf(path, sizeof path, "/proc/%d/%s", pid, name);
    return check(open(path, flags), path);
}

int main(int argc, char **argv) {
    if (argc != 4) errx(2, "usage: idmap FROM TO MAP");
    // A mount takes its mapping from a user namespace, which needs a process.
    pid_t child = check(fork(), "fork");
    if (child == 0) {
        check(unshare(CLONE_NEWUSER), "unshare");
        return raise(SIGSTOP);
    }
    check(waitpid(child, NULL, WUNTRACED), "waitpid");
    check(write(open_of(child, "uid_map", O_WRONLY), argv[3], strlen(argv[3])), "uid_map");
    check(write(open_of(child, "gid_map", O_WRONLY), argv[3], strlen(argv[3])), "gid_map");
    struct mount_attr attr = {.attr_set = MOUNT_ATTR_IDMAP, .userns_fd = open_of(child, "ns/user", O_RDONLY)};
    kill(child, SIGKILL);

    int tree = check(open_tree(AT_FDCWD, argv[1], OPEN_TREE_CLONE), argv[1]);
    check(mount_setattr(tree, "", AT_EMPTY_PATH, &attr, sizeof attr), "mount_setattr");
    return check(move_mount(tree, "", AT_FDCWD, argv[2], MOVE_MOUNT_F_EMPTY_PATH), argv[2]);
}
