/*
 * A container's block I/O weights and rate limits. See container_block_io.h.
 */
#include "agent/container/spec/container_block_io.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

static int weight_check(const char *field, int64_t weight, struct err *e)
{
	if (weight && (weight < BLOCK_WEIGHT_MIN || weight > BLOCK_WEIGHT_MAX))
		return err_set(e, -EINVAL,
			       "invalid HostConfig.%s: Range of blkio weight is from %d to %d",
			       field, BLOCK_WEIGHT_MIN, BLOCK_WEIGHT_MAX);
	return 0;
}

static int block_device_find(const char *field, const char *path, dev_t *ret, struct err *e)
{
	struct stat st;

	if (!path || path[0] != '/')
		return err_set(e, -EINVAL,
			       "invalid HostConfig.%s: each entry needs an absolute Path", field);
	if (stat(path, &st) < 0)
		return err_set(e, -EINVAL, "invalid HostConfig.%s: stat %.255s: %s", field, path,
			       strerror(errno));
	if (!S_ISBLK(st.st_mode))
		return err_set(e, -EINVAL, "invalid HostConfig.%s: %.255s is not a block device",
			       field, path);
	*ret = st.st_rdev;
	return 0;
}

static int block_rates_add(const char *field, const struct block_rates *rates,
			   struct spec_throttle *ret, struct err *e)
{
	LIST_EACH (r, rates) {
		dev_t device = 0;

		if (r->rate < 0)
			return err_set(e, -EINVAL, "invalid HostConfig.%s: the Rate is negative",
				       field);
		if (block_device_find(field, r->path, &device, e) < 0)
			return -EINVAL;
		*LIST_ADD(ret) =
			(struct spec_throttle_device){major(device), minor(device), r->rate};
	}
	return 0;
}

static int block_weights_add(const struct host_config *h, struct spec_block_io *ret, struct err *e)
{
	if (h->blkio_weight)
		ret->weight = h->blkio_weight;
	LIST_EACH (w, &h->blkio_weight_device) {
		dev_t device = 0;

		if (weight_check("BlkioWeightDevice", w->weight, e) < 0 ||
		    block_device_find("BlkioWeightDevice", w->path, &device, e) < 0)
			return -EINVAL;
		*LIST_ADD(&ret->weight_devices) = (struct spec_weight_device){
			major(device), minor(device), w->weight, SPEC_UNSET};
	}
	return weight_check("BlkioWeight", h->blkio_weight, e);
}

int container_block_io(const struct host_config *h, struct spec_block_io *ret, struct err *e)
{
	const struct {
		const char *field;
		const struct block_rates *from;
		struct spec_throttle *to;
	} all[] = {{"BlkioDeviceReadBps", &h->blkio_read_bps, &ret->read_bps},
		   {"BlkioDeviceWriteBps", &h->blkio_write_bps, &ret->write_bps},
		   {"BlkioDeviceReadIOps", &h->blkio_read_iops, &ret->read_iops},
		   {"BlkioDeviceWriteIOps", &h->blkio_write_iops, &ret->write_iops}};
	int rc = block_weights_add(h, ret, e);

	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(all); i++)
		rc = block_rates_add(all[i].field, all[i].from, all[i].to, e);
	return rc;
}
