/*
 * Free space for the pulls of tasks. See agent/engine/engine_disk.h.
 *
 * How much space an image needs is known only once it is unpacked. So a pull is tried, and a
 * failure is remembered with the free space that the pull had. The replacements of the rejected
 * task then fail without downloading anything, until there is clearly more free space or a pause
 * has passed.
 */
#include <inttypes.h>
#include <string.h>
#include <utlist.h>

#include "agent/image/disk_impl.h"
#include "base/limits/daemon.h"
#include "base/limits/disk.h"

#define DOWNLOAD_GROWTH 4 /* a layer takes its blob, and files of up to about three times that */
/* Free space has grown if it is larger by this fraction plus these amounts. Less is noise. */
#define MORE_PART 8
#define MORE_BYTES (1u << 20)
#define MORE_INODES 64

struct failed_pull {
	struct failed_pull *next;
	char *image;
	struct disk_space had;
	uint64_t wanted; /* as in struct disk_demand */
	uint64_t pause_ms, until_ms;
};

static struct failed_pull *failed_pull_find(const struct disk *d, const char *image)
{
	struct failed_pull *f = d->failed;

	while (f && strcmp(f->image, image) != 0)
		f = f->next;
	return f;
}

static void failed_pull_free(struct disk *d, struct failed_pull *f)
{
	LL_DELETE(d->failed, f);
	free(f->image);
	free(f);
}

void disk_failed_pulls_free(struct disk *d)
{
	while (d->failed)
		failed_pull_free(d, d->failed);
}

static struct failed_pull *failed_pull_add(struct disk *d, const char *image)
{
	struct failed_pull *f;
	size_t n;

	LL_COUNT(d->failed, f, n);
	if (n >= LIMIT_DISK_FAILED_PULLS)
		failed_pull_free(d, d->failed);
	f = xcalloc(1, sizeof *f);
	f->image = xstrdup(image);
	LL_APPEND(d->failed, f);
	return f;
}

void engine_disk_pull_failed(struct engine *engine, const char *image, const struct disk_space *had,
			     uint64_t download)
{
	struct failed_pull *f = failed_pull_find(engine->disk, image);
	uint64_t now_ms = clock_mono_ms();

	if (!f)
		f = failed_pull_add(engine->disk, image);
	if (now_ms >= f->until_ms) {
		f->had = *had;
		f->pause_ms = MIN_OF(MAX_OF(2 * f->pause_ms, disk_pause_ms()),
				     (uint64_t)LIMIT_DISK_RETRY_MS);
	}
	/* Tasks that joined the pull later saw less free space than it began with. */
	f->had.bytes = MAX_OF(f->had.bytes, had->bytes);
	f->had.inodes = MAX_OF(f->had.inodes, had->inodes);
	f->until_ms = now_ms + f->pause_ms;
	f->wanted = download * DOWNLOAD_GROWTH + MIN_OF(download, (uint64_t)LIMIT_BULK_SPARES);
	/* If about that much was free, the estimate is too low or the inodes ran out. */
	if (f->wanted <= f->had.bytes + f->had.bytes / MORE_PART + MORE_BYTES)
		f->wanted = UINT64_MAX;
}

void engine_disk_pull_succeeded(struct engine *engine, const char *image)
{
	struct failed_pull *f = failed_pull_find(engine->disk, image);

	if (f)
		failed_pull_free(engine->disk, f);
}

bool engine_disk_reclaim(struct engine *engine, const char *image, void (*done)(void *arg),
			 void *arg)
{
	struct disk *d = engine->disk;
	const struct failed_pull *f = failed_pull_find(d, image);
	struct disk_waiter *w;

	(void)disk_measure(d);
	if (!d->settings.collect || (!f && !d->full))
		return false;
	w = xmalloc(sizeof *w);
	*w = (struct disk_waiter){.done = done, .arg = arg};
	LL_APPEND(d->demand.waiters, w);
	d->demand.bytes = MAX_OF(d->demand.bytes, f ? f->wanted : 0);
	disk_collect(d);
	return true;
}

static bool space_has_grown(const struct disk_space *had, const struct disk_space *has)
{
	return has->bytes > had->bytes + had->bytes / MORE_PART + MORE_BYTES ||
	       has->inodes > had->inodes + had->inodes / MORE_PART + MORE_INODES;
}

bool disk_failed_pull_is_pending(const struct disk *d, const struct disk_space *has)
{
	for (const struct failed_pull *f = d->failed; f; f = f->next)
		if (clock_mono_ms() < f->until_ms && !space_has_grown(&f->had, has))
			return true;
	return false;
}

int engine_disk_admit(struct engine *engine, const char *image, struct disk_space *ret,
		      struct err *err)
{
	const struct failed_pull *f = failed_pull_find(engine->disk, image);
	uint64_t now_ms = clock_mono_ms();

	*ret = disk_measure(engine->disk).free;
	if (!f || now_ms >= f->until_ms || space_has_grown(&f->had, ret))
		return 0;
	return err_set(
		err, -ENOSPC,
		"no space left for the image in %.200s: it did not fit into %" PRIu64
		" MiB and %" PRIu64
		" inodes; free some space on this node, which otherwise tries again in %" PRIu64
		" s",
		engine->config.data_root, f->had.bytes >> 20, f->had.inodes,
		(f->until_ms - now_ms + 999) / 1000);
}
