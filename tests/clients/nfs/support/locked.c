/* locked FILE COMMAND...: runs the command with the file as descriptor 3, under a lock. 75 if another has that. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

int main(int argc, char **argv)
{
	int file = argc < 3 ? -1 : open(argv[1], O_RDWR | O_CREAT, 0644);

	if (file < 0 || dup2(file, 3) < 0) {
		perror("open");
		return 1;
	}

	/* NFS makes this a lock of the whole file's bytes. */
	if (flock(3, LOCK_EX | LOCK_NB) < 0) {
		int is_taken = errno == EWOULDBLOCK;

		perror("flock");
		return is_taken ? 75 : 1;
	}

	execvp(argv[2], argv + 2);
	perror(argv[2]);
	return 1;
}
