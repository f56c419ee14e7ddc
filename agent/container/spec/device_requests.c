/*
 * HostConfig.DeviceRequests. See device_requests.h.
 */
#include "agent/container/spec/device_requests.h"

#include <errno.h>
#include <string.h>

#include "agent/container/spec/cdi.h"
#include "base/limits/devices.h"
#include "base/strset.h"

static const struct gpu_driver {
	const char *name, *kind;
	const char *capabilities[9];
} gpu_drivers[] = {
	{"nvidia",
	 "nvidia.com/gpu",
	 {"gpu", "nvidia", "compute", "compat32", "graphics", "utility", "video", "display"}},
	{"amd", "amd.com/gpu", {"gpu", "amd"}},
};

static bool gpu_driver_has(const struct gpu_driver *d, const struct strs *wanted)
{
	STRS_EACH (name, wanted) {
		const char *const *has = d->capabilities;

		while (*has && strcmp(*has, name) != 0)
			has++;
		if (!*has)
			return false;
	}
	return true;
}

static bool gpu_driver_fits(const struct gpu_driver *d, const struct device_request *r)
{
	if (str_is_set(r->driver) && strcmp(r->driver, d->name) != 0)
		return false;
	LIST_EACH (set, &r->capabilities)
		if (gpu_driver_has(d, &set->all))
			return true;
	return str_is_set(r->driver) && !r->capabilities.n;
}

/* Clients match the beginning of this message to learn that the host has no GPU. */
static int gpu_driver_missing(const struct cdi *cdi, const struct device_request *r, struct err *e)
{
	auto_buf sets = BUF_INIT(128);

	LIST_EACH (set, &r->capabilities) {
		buf_adds(&sets, sets.len ? " [" : "[");
		for (size_t i = 0; i < set->all.n; i++)
			buf_addf(&sets, "%s%s", i ? " " : "", set->all.v[i]);
		buf_addc(&sets, ']');
	}
	return err_set(
		e, -EINVAL, "could not select device driver \"%.64s\" with capabilities: [%s]: %s",
		str_or_empty(r->driver), buf_text(&sets),
		cdi->skipped.code ? err_text(&cdi->skipped)
				  : "a GPU needs a CDI specification of the kind nvidia.com/gpu "
				    "or amd.com/gpu; generate one with the vendor's toolkit");
}

static void gpu_name_add(const struct gpu_driver *d, const char *id, struct strs *ret)
{
	auto_free char *name = xasprintf("%s=%s", d->kind, id);

	strs_add(ret, device_name_is_cdi(id) ? id : name);
}

static int gpu_names_add(const struct cdi *cdi, const struct device_request *r, struct strs *ret,
			 struct err *e)
{
	const struct gpu_driver *d = NULL;

	for (size_t i = 0; !d && i < ARRAY_LEN(gpu_drivers); i++)
		if (gpu_driver_fits(&gpu_drivers[i], r) && cdi_has_kind(cdi, gpu_drivers[i].kind))
			d = &gpu_drivers[i];
	if (!d)
		return gpu_driver_missing(cdi, r, e);
	if (r->count && r->ids.n)
		return err_set(e, -EINVAL, "cannot set both Count and DeviceIDs on device request");
	if (r->count > LIMIT_GPU_COUNT)
		return err_set(e, -EINVAL, "a device request can ask for at most %d GPUs",
			       LIMIT_GPU_COUNT);
	if (r->count < 0)
		gpu_name_add(d, "all", ret);
	for (int i = 0; i < r->count; i++) {
		auto_free char *index = xasprintf("%d", i);

		gpu_name_add(d, index, ret);
	}
	STRS_EACH (id, &r->ids)
		gpu_name_add(d, id, ret);
	return 0;
}

static int request_names_add(const struct cdi *cdi, const struct device_request *r,
			     struct strs *ret, struct err *e)
{
	if (r->options.n)
		return err_set(
			e, -ENOSYS,
			"HostConfig.DeviceRequests.Options is not supported: CDI devices have "
			"no options");
	if (strcmp(str_or_empty(r->driver), "cdi") != 0)
		return gpu_names_add(cdi, r, ret, e);
	if (r->count > 0)
		return err_set(e, -EINVAL, "a CDI device request takes DeviceIDs, not a Count");
	STRS_EACH (id, &r->ids)
		strs_add(ret, id);
	return 0;
}

/* Applies the edits of each device, and those of each file, only once. */
static int requested_devices_apply(const struct cdi *cdi, const struct strs *names, struct spec *s,
				   struct spec_strs *groups, struct err *e)
{
	auto_strset applied = {0};

	STRS_EACH (name, names) {
		const struct cdi_file *file = NULL;
		const struct cdi_device *device = NULL;
		int rc = cdi_find(cdi, name, &file, &device, e);

		if (rc < 0)
			return rc;
		if (strset_add(&applied, file->path, strlen(file->path)))
			rc = cdi_edits_apply(&file->edits, s, groups, e);
		if (rc == 0 && strset_add(&applied, name, strlen(name)))
			rc = cdi_edits_apply(&device->edits, s, groups, e);
		if (rc < 0)
			return err_wrap(e, "cannot add the CDI device %s from %s", name,
					file->path);
	}
	return 0;
}

int device_requests_apply(const struct host_config *h, const struct strs *dirs, struct spec *s,
			  struct spec_strs *groups, struct err *e)
{
	struct strs names = {0};
	struct cdi cdi;
	int rc = 0;

	if (!h->device_requests.n)
		return 0;
	cdi_load(dirs, &cdi);
	for (size_t i = 0; rc == 0 && i < h->device_requests.n; i++)
		rc = request_names_add(&cdi, &h->device_requests.v[i], &names, e);
	if (rc == 0)
		rc = requested_devices_apply(&cdi, &names, s, groups, e);
	strs_done(&names);
	cdi_done(&cdi);
	return rc;
}
