/*
 * Measures a lower bound for the duration of an image pull.
 *
 * All gzip blobs are processed in parallel. Each is fetched, hashed, decompressed, hashed again and
 * written durably to a single file. Nothing is extracted and no blob is kept. `bench/run images`
 * runs this alongside the real pulls.
 *
 * usage: bench_pull_limit DIR URL...
 */
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include <curl/curl.h>
#include <isa-l/igzip_lib.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/mem.h"
#include "runtime/image/format/digest.h"

#define BLOCK (256u << 10)

struct lane {
	const char *url;
	int fd;
	pthread_t thread;
	struct digest *blob, *tar;
	struct inflate_state gzip;
	uint8_t out[BLOCK];
};

static void must(bool good, const char *what, const char *name)
{
	if (good)
		return;
	(void)fprintf(stderr, "bench_pull_limit: cannot %s %s\n", what, name);
	_exit(1);
}

static size_t lane_take(char *p, size_t size, size_t n, void *arg)
{
	struct lane *l = arg;

	digest_add(l->blob, p, n);
	l->gzip.next_in = (uint8_t *)p;
	l->gzip.avail_in = (uint32_t)n;
	while (l->gzip.block_state != ISAL_BLOCK_FINISH) {
		must(isal_inflate(&l->gzip) >= 0, "inflate", l->url);
		if (l->gzip.avail_out > 0 && l->gzip.block_state != ISAL_BLOCK_FINISH)
			break;
		digest_add(l->tar, l->out, BLOCK - l->gzip.avail_out);
		must(file_write_fd(l->fd, l->out, BLOCK - l->gzip.avail_out) == 0, "write", l->url);
		(void)sync_file_range(l->fd, 0, 0, SYNC_FILE_RANGE_WRITE);
		l->gzip.next_out = l->out;
		l->gzip.avail_out = BLOCK;
	}
	return n;
}

static void *lane_run(void *arg)
{
	auto_digest *blob = digest_new();
	auto_digest *tar = digest_new();
	CURL *curl = curl_easy_init();
	struct lane *l = arg;

	l->blob = blob;
	l->tar = tar;
	isal_inflate_init(&l->gzip);
	l->gzip.crc_flag = ISAL_GZIP;
	l->gzip.next_out = l->out;
	l->gzip.avail_out = BLOCK;
	(void)curl_easy_setopt(curl, CURLOPT_URL, l->url);
	(void)curl_easy_setopt(curl, CURLOPT_PROXY, "");
	(void)curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, (long)BLOCK);
	(void)curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, lane_take);
	(void)curl_easy_setopt(curl, CURLOPT_WRITEDATA, l);
	must(curl_easy_perform(curl) == CURLE_OK && l->gzip.block_state == ISAL_BLOCK_FINISH,
	     "fetch", l->url);
	must(fsync(l->fd) == 0, "write", l->url);
	curl_easy_cleanup(curl);
	return NULL;
}

int main(int argc, char **argv)
{
	auto_free struct lane *lanes = xcalloc((size_t)argc, sizeof *lanes);
	int64_t start;

	if (argc < 3) {
		(void)fprintf(stderr, "usage: bench_pull_limit DIR URL...\n");
		return 2;
	}
	must(curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK, "begin", "libcurl");
	start = clock_mono_ns();
	for (int i = 2; i < argc; i++) {
		lanes[i].url = argv[i];
		lanes[i].fd = open(argv[1], O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
		must(lanes[i].fd >= 0, "create a file in", argv[1]);
		must(pthread_create(&lanes[i].thread, NULL, lane_run, &lanes[i]) == 0,
		     "start a thread for", argv[i]);
	}
	for (int i = 2; i < argc; i++)
		(void)pthread_join(lanes[i].thread, NULL);
	printf("pull_limit %.1f ms\n", (double)(clock_mono_ns() - start) / 1e6);
	return 0;
}
