/*
 * The block I/O part of an update. See container_update_io.h.
 */
#include "agent/container/container_update_io.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "agent/container/spec/container_block_io.h"

/* X(bit in the mask, member of struct host_config, what is non-zero if it is given) */
#define IO_SETTINGS(X)                                   \
	X(0, blkio_weight, blkio_weight)                 \
	X(1, blkio_weight_device, blkio_weight_device.v) \
	X(2, blkio_read_bps, blkio_read_bps.v)           \
	X(3, blkio_write_bps, blkio_write_bps.v)         \
	X(4, blkio_read_iops, blkio_read_iops.v)         \
	X(5, blkio_write_iops, blkio_write_iops.v)

unsigned update_io_given(const struct host_config *changes)
{
	unsigned given = 0;

#define IO_GIVEN(bit, member, value) given |= changes->value ? 1u << (bit) : 0;
	IO_SETTINGS(IO_GIVEN)
	return given;
}

void update_io_swap(struct host_config *a, struct host_config *b, unsigned given)
{
	const struct host_config was = *a;

#define IO_SWAP(bit, member, value)     \
	if (given & 1u << (bit)) {      \
		a->member = b->member;  \
		b->member = was.member; \
	}
	IO_SETTINGS(IO_SWAP)
}

/* Adds the rate 0 for each device of `from` that `to` lacks. */
static void throttle_lift(const struct spec_throttle *from, struct spec_throttle *to)
{
	LIST_EACH (d, from) {
		bool kept = false;

		LIST_EACH (other, to)
			kept = kept || (other->major == d->major && other->minor == d->minor);
		if (!kept)
			*LIST_ADD(to) = (struct spec_throttle_device){d->major, d->minor, 0};
	}
}

/* Skips devices that no longer exist, so that their entries can be removed. */
static void throttle_plan(const struct block_rates *old, struct spec_throttle *forward,
			  struct spec_throttle *back)
{
	LIST_EACH (r, old) {
		struct stat st;

		if (stat(r->path, &st) == 0 && S_ISBLK(st.st_mode))
			*LIST_ADD(back) = (struct spec_throttle_device){major(st.st_rdev),
									minor(st.st_rdev), r->rate};
	}
	throttle_lift(back, forward);
	throttle_lift(forward, back);
}

int update_io_plan(const struct host_config *old, const struct host_config *next,
		   struct spec_block_io *ret_forward, struct spec_block_io *ret_back, struct err *e)
{
	const struct host_config weights = {.blkio_weight = old->blkio_weight,
					    .blkio_weight_device = old->blkio_weight_device};
	int rc = container_block_io(next, ret_forward, e);

	if (rc < 0)
		return rc;
	(void)container_block_io(&weights, ret_back, NULL);
	throttle_plan(&old->blkio_read_bps, &ret_forward->read_bps, &ret_back->read_bps);
	throttle_plan(&old->blkio_write_bps, &ret_forward->write_bps, &ret_back->write_bps);
	throttle_plan(&old->blkio_read_iops, &ret_forward->read_iops, &ret_back->read_iops);
	throttle_plan(&old->blkio_write_iops, &ret_forward->write_iops, &ret_back->write_iops);
	return 0;
}

int update_io_check_running(const struct host_config *old, const struct host_config *next,
			    struct err *e)
{
	LIST_EACH (w, &old->blkio_weight_device) {
		bool kept = !w->weight;

		LIST_EACH (other, &next->blkio_weight_device)
			kept = kept ||
			       (other->weight && strcmp(str_or_empty(other->path), w->path) == 0);
		if (!kept)
			return err_set(e, -ENOSYS,
				       "removing %.255s from BlkioWeightDevice is not supported "
				       "while the container runs; stop it first",
				       w->path);
	}
	return 0;
}
