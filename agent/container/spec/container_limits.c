/*
 * Resource limits that the host cannot apply. See container_limits.h.
 */
#include "agent/container/spec/container_limits.h"

#include "agent/container/spec/container_block_io.h"
#include "agent/probe/probe.h"
#include "base/mem.h"

/* Docker's wording, which clients match. */
#define UNSUPPORTED(what, result) \
	"Your kernel does not support " what " or the cgroup is not mounted. " result

int container_limits_check(const struct host_cgroups *c, const struct host_config *h, struct err *e)
{
	if (h->nano_cpus <= 0 || c->cpu_quota)
		return 0;
	return err_set(e, -EINVAL,
		       "NanoCPUs can not be set, as your kernel does not support CPU CFS scheduler "
		       "or the cgroup is not mounted; remove the CPU limit, or run shoald --check");
}

static void warn_if(bool given, struct strs *warnings, const char *text)
{
	if (given && warnings)
		strs_add(warnings, text);
}

static void memory_discard(const struct host_cgroups *c, struct host_config *h,
			   struct strs *warnings)
{
	if (!c->memory) {
		warn_if(h->memory || h->memory_swap > 0, warnings,
			UNSUPPORTED("memory limit capabilities",
				    "Limitation discarded. To enable it, " PROBE_MEMORY_REMEDY
				    "."));
		warn_if(h->memory_reservation, warnings,
			UNSUPPORTED("memory soft limit capabilities", "Limitation discarded."));
		h->memory = h->memory_swap = h->memory_reservation = 0;
	}
	if (!c->swap && (h->memory_swap > 0 || (h->memory > 0 && !h->memory_swap))) {
		warn_if(true, warnings,
			UNSUPPORTED("swap limit capabilities", "Memory limited without swap."));
		h->memory_swap = -1;
	}
	if (!c->swappiness) {
		warn_if(h->memory_swappiness && *h->memory_swappiness >= 0, warnings,
			UNSUPPORTED("memory swappiness capabilities",
				    "Memory swappiness discarded."));
		free(TAKE_PTR(h->memory_swappiness));
	}
	if (!c->oom_kill_disable) {
		warn_if(h->oom_kill_disable && *h->oom_kill_disable, warnings,
			"Your kernel does not support OomKillDisable. OomKillDisable discarded.");
		free(TAKE_PTR(h->oom_kill_disable));
	}
}

static void cpu_discard(const struct host_cgroups *c, struct host_config *h, struct strs *warnings)
{
	if (!c->cpu_shares) {
		warn_if(h->cpu_shares, warnings, UNSUPPORTED("CPU shares", "Shares discarded."));
		h->cpu_shares = 0;
	}
	if (!c->cpu_quota) {
		warn_if(h->cpu_period || h->cpu_quota || h->nano_cpus, warnings,
			"Your kernel does not support CPU CFS scheduler. CPU period/quota "
			"discarded.");
		h->cpu_period = h->cpu_quota = h->nano_cpus = 0;
	}
	if (!c->cpuset) {
		warn_if(str_is_set(h->cpuset_cpus) || str_is_set(h->cpuset_mems), warnings,
			UNSUPPORTED("cpuset", "Cpuset discarded."));
		str_set(&h->cpuset_cpus, NULL);
		str_set(&h->cpuset_mems, NULL);
	}
}

static void io_weights_discard(struct host_config *h, struct strs *warnings)
{
	/* An invalid weight stays, so that it is refused on every host. */
	if (h->blkio_weight >= BLOCK_WEIGHT_MIN && h->blkio_weight <= BLOCK_WEIGHT_MAX) {
		warn_if(true, warnings, UNSUPPORTED("Block I/O weight", "Weight discarded."));
		h->blkio_weight = 0;
	}
	warn_if(h->blkio_weight_device.n, warnings,
		UNSUPPORTED("Block I/O weight_device", "Weight-device discarded."));
	while (h->blkio_weight_device.n)
		table_done(&block_weight_table,
			   &h->blkio_weight_device.v[--h->blkio_weight_device.n]);
}

static void io_rates_discard(struct host_config *h, struct strs *warnings)
{
	const struct {
		struct block_rates *rates;
		const char *warning;
	} all[] = {
		{&h->blkio_read_bps,
		 UNSUPPORTED("BPS Block I/O read limit", "Block I/O BPS read limit discarded.")},
		{&h->blkio_write_bps,
		 UNSUPPORTED("BPS Block I/O write limit", "Block I/O BPS write limit discarded.")},
		{&h->blkio_read_iops,
		 UNSUPPORTED("IOPS Block read limit", "Block I/O IOPS read limit discarded.")},
		{&h->blkio_write_iops,
		 UNSUPPORTED("IOPS Block write limit", "Block I/O IOPS write limit discarded.")},
	};

	for (size_t i = 0; i < ARRAY_LEN(all); i++) {
		struct block_rates *rates = all[i].rates;

		warn_if(rates->n, warnings, all[i].warning);
		while (rates->n)
			table_done(&block_rate_table, &rates->v[--rates->n]);
	}
}

void container_limits_discard(const struct host_cgroups *c, struct host_config *h,
			      struct strs *warnings)
{
	memory_discard(c, h, warnings);
	if (!c->pids) {
		warn_if(h->pids_limit && *h->pids_limit > 0, warnings,
			UNSUPPORTED("PIDs limit capabilities", "PIDs limit discarded."));
		free(TAKE_PTR(h->pids_limit));
	}
	cpu_discard(c, h, warnings);
	if (!c->io_weight)
		io_weights_discard(h, warnings);
	if (!c->io_rate)
		io_rates_discard(h, warnings);
}
