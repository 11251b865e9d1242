/* The load of `cargo xtask bench --iscsi`: one session of libiscsi keeps a queue full.
 * It prints IOPS, and p50 and p99 in microseconds. The first half second is not counted.
 *
 * usage: iscsi_load URL read|write random|sequential BYTES DEPTH SECONDS */
#include <iscsi/iscsi.h>
#include <iscsi/scsi-lowlevel.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define BLOCK 512
#define WARM_UP 0.5
#define MAX_SAMPLES 20000000

struct slot {
	struct scsi_iovec buffer;
	double began;
};

static struct iscsi_context *iscsi;
static int lun, writes, is_random, under_way;
static uint64_t places, next_place;
static double start, end;
static float *samples;
static size_t count;

static double now(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec + t.tv_nsec / 1e9;
}

static void require(int holds, const char *what)
{
	if (!holds) {
		fprintf(stderr, "%s: %s\n", what, iscsi ? iscsi_get_error(iscsi) : "");
		exit(1);
	}
}

static void completed(struct iscsi_context *context, int status, void *task, void *slot);

static void submit(struct slot *slot)
{
	uint32_t bytes = slot->buffer.iov_len;
	uint64_t lba = (is_random ? (uint64_t)random() : next_place++) % places * (bytes / BLOCK);
	struct scsi_task *task;

	slot->began = now();
	if (writes)
		task = iscsi_write16_iov_task(iscsi, lun, lba, NULL, bytes, BLOCK, 0, 0, 0, 0, 0, completed, slot,
					      &slot->buffer, 1);
	else
		task = iscsi_read16_iov_task(iscsi, lun, lba, bytes, BLOCK, 0, 0, 0, 0, 0, completed, slot,
					     &slot->buffer, 1);
	require(task != NULL, "submit");
	under_way++;
}

static void completed(struct iscsi_context *context, int status, void *task, void *slot)
{
	double time = now();

	(void)context;
	require(status == SCSI_STATUS_GOOD, "a command failed");
	scsi_free_scsi_task(task);
	under_way--;
	if (time >= end)
		return;
	if (time >= start && count < MAX_SAMPLES)
		samples[count++] = time - ((struct slot *)slot)->began;
	submit(slot);
}

static int ascending(const void *a, const void *b)
{
	return (*(const float *)a > *(const float *)b) - (*(const float *)a < *(const float *)b);
}

/* Logs in, and answers the disk's size in bytes. */
static uint64_t log_in(const char *address)
{
	iscsi = iscsi_create_context("iqn.2025-01.test:bench");
	struct iscsi_url *url = iscsi_parse_full_url(iscsi, address);
	require(url != NULL, "the URL");
	lun = url->lun;
	iscsi_set_session_type(iscsi, ISCSI_SESSION_NORMAL);
	iscsi_set_header_digest(iscsi, ISCSI_HEADER_DIGEST_NONE);
	iscsi_set_noautoreconnect(iscsi, 1);
	require(iscsi_full_connect_sync(iscsi, url->portal, lun) == 0, "login");
	struct scsi_task *task = iscsi_readcapacity16_sync(iscsi, lun);
	require(task && task->status == SCSI_STATUS_GOOD, "READ CAPACITY");
	return (((struct scsi_readcapacity16 *)scsi_datain_unmarshall(task))->returned_lba + 1) * BLOCK;
}

int main(int argc, char **argv)
{
	require(argc == 7, "usage: iscsi_load URL read|write random|sequential BYTES DEPTH SECONDS");
	size_t bytes = atol(argv[4]);
	int depth = atoi(argv[5]);
	double seconds = atof(argv[6]);
	struct slot *slots = calloc(depth, sizeof(*slots));

	writes = strcmp(argv[2], "write") == 0;
	is_random = strcmp(argv[3], "random") == 0;
	places = log_in(argv[1]) / bytes;
	samples = malloc(MAX_SAMPLES * sizeof(*samples));
	for (int i = 0; i < depth; i++) {
		slots[i].buffer = (struct scsi_iovec){ malloc(bytes), bytes };
		for (size_t at = 0; at < bytes / sizeof(int); at++)
			((int *)slots[i].buffer.iov_base)[at] = random();
	}
	start = now() + WARM_UP;
	end = start + seconds;
	for (int i = 0; i < depth; i++)
		submit(&slots[i]);
	while (under_way > 0) {
		struct pollfd socket = { iscsi_get_fd(iscsi), iscsi_which_events(iscsi), 0 };
		require(poll(&socket, 1, 60000) == 1 && iscsi_service(iscsi, socket.revents) == 0, "the session");
	}
	require(count > 0 && iscsi_logout_sync(iscsi) == 0, "the end");
	qsort(samples, count, sizeof(*samples), ascending);
	printf("%.1f %.1f %.1f\n", count / seconds, samples[count / 2] * 1e6, samples[count * 99 / 100] * 1e6);
	return 0;
}
