/*
 * The device flags of `run` and `create`: host devices, CDI devices, GPUs and block I/O limits.
 */
#include <errno.h>
#include <string.h>

#include "base/mem.h"
#include "base/parse.h"
#include "cli/container/container_flags.h"
#include "cli/spec/spec_flags.h"
#include "cli/spec/spec_parse.h"
#include "model/host/task_rights.h"

static bool devices_number_read(const char *text, int64_t *ret)
{
	char *end;

	errno = 0;
	*ret = strtoll(text, &end, 10);
	return end != text && !*end && !errno;
}

static void commas_split(const char *text, struct strs *ret)
{
	auto_free char *copy = xstrdup(text);

	for (char *at = copy; at;)
		strs_add(ret, strsep(&at, ","));
}

struct gpus_reading {
	struct device_request *request;
	struct strs seen;
};

static int gpus_driver_option(const char *key, const char *value, void *data, struct err *e)
{
	(void)e;
	strmap_set(data, key, str_or_empty(value));
	return 0;
}

/* A field without a key is the count. */
static int gpus_option(const char *key, const char *value, void *data, struct err *e)
{
	struct gpus_reading *reading = data;
	struct device_request *r = reading->request;

	if (!value) {
		value = key;
		key = "count";
	}
	if (strs_has(&reading->seen, key))
		return err_set(e, -EINVAL, "the key '%s' can be specified only once", key);
	strs_add(&reading->seen, key);
	if (strcmp(key, "driver") == 0)
		str_set(&r->driver, value);
	else if (strcmp(key, "device") == 0)
		commas_split(value, &r->ids);
	else if (strcmp(key, "capabilities") == 0)
		commas_split(value, &r->capabilities.v[0].all);
	else if (strcmp(key, "options") == 0)
		return each_option(value, gpus_driver_option, &r->options, e);
	else if (strcmp(key, "count") != 0)
		return err_set(e, -EINVAL, "unexpected key '%s' in '%s=%s'", key, key, value);
	else if (strcmp(value, "all") == 0)
		r->count = -1;
	else if (!devices_number_read(value, &r->count))
		return err_set(e, -EINVAL, "the count must be \"all\" or an integer");
	return 0;
}

static int gpus_parse(const char *text, struct device_request *ret, struct err *e)
{
	struct gpus_reading reading = {.request = ret};
	struct device_capabilities *wanted = LIST_ADD(&ret->capabilities);
	int rc = each_option(text, gpus_option, &reading, e);

	if (!strs_has(&reading.seen, "count") && !ret->ids.n)
		ret->count = 1;
	strs_add(&wanted->all, "gpu");
	strs_done(&reading.seen);
	return rc < 0 ? err_wrap(e, "invalid argument \"%s\" for \"--gpus\" flag", text) : 0;
}

/* Parses "/dev/NAME:NUMBER", or a size if `bytes` is set. The caller frees *ret_path. */
static int block_value_parse(const char *flag, const char *text, bool bytes, char **ret_path,
			     int64_t *ret, struct err *e)
{
	const char *colon = strchr(text, ':');

	if (!colon || strncmp(text, "/dev/", 5) != 0 ||
	    !(bytes ? size_parse(colon + 1, SIZE_DECIMAL, ret) == 0
		    : devices_number_read(colon + 1, ret) && *ret >= 0 && *ret <= UINT32_MAX))
		return err_set(e, -EINVAL,
			       "invalid argument \"%s\" for \"--%s\" flag: it must be like "
			       "/dev/sda:%s",
			       text, flag, bytes ? "10mb" : "500");
	*ret_path = xstrndup(text, (size_t)(colon - text));
	return 0;
}

static int block_io_fill(const struct flags *f, struct host_config *h, struct err *e)
{
	const struct {
		const char *flag;
		bool bytes;
		struct block_rates *to;
	} all[] = {{"device-read-bps", true, &h->blkio_read_bps},
		   {"device-write-bps", true, &h->blkio_write_bps},
		   {"device-read-iops", false, &h->blkio_read_iops},
		   {"device-write-iops", false, &h->blkio_write_iops}};
	int64_t weight = 0;

	STRS_EACH (text, flag_list(f, "blkio-weight-device")) {
		struct block_weight *w = LIST_ADD(&h->blkio_weight_device);

		if (block_value_parse("blkio-weight-device", text, false, &w->path, &weight, e) < 0)
			return e->code;
		w->weight = (uint32_t)weight;
	}
	for (size_t i = 0; i < ARRAY_LEN(all); i++) {
		STRS_EACH (text, flag_list(f, all[i].flag)) {
			struct block_rate *r = LIST_ADD(all[i].to);

			if (block_value_parse(all[i].flag, text, all[i].bytes, &r->path, &r->rate,
					      e) < 0)
				return e->code;
		}
	}
	return 0;
}

int container_devices_fill(const struct flags *f, struct host_config *h, struct err *e)
{
	struct device_request *cdi = NULL;

	STRS_EACH (text, flag_list(f, "gpus"))
		if (gpus_parse(text, LIST_ADD(&h->device_requests), e) < 0)
			return e->code;
	STRS_EACH (text, flag_list(f, "device")) {
		if (!device_name_is_cdi(text)) {
			if (device_mapping_parse(text, LIST_ADD(&h->devices), e) < 0)
				return e->code;
			continue;
		}
		if (!cdi) {
			cdi = LIST_ADD(&h->device_requests);
			cdi->driver = xstrdup("cdi");
		}
		strs_add(&cdi->ids, text);
	}
	spec_list(&h->device_cgroup_rules, f, "device-cgroup-rule");
	return block_io_fill(f, h, e);
}
