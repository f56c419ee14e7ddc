/*
 * Raises and reads the limits of the neighbour tables. See capacity.h.
 */
#include "net/kernel/capacity.h"

#include <fcntl.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/file.h"
#include "base/mem.h"
#include "net/kernel/netlink.h"

/* gc_thresh1, gc_thresh2 and gc_thresh3. The last is the hard limit. */
static const long thresholds[] = {8192, 49152, 65536};

static bool threshold_raise(const char *path, long least)
{
	auto_buf now = BUF_INIT(32);
	auto_close int fd = -1;

	if (file_read_at(AT_FDCWD, path, &now) < 0 || strtol(buf_text(&now), NULL, 10) >= least)
		return false;
	fd = open(path, O_WRONLY | O_CLOEXEC);
	return fd >= 0 && dprintf(fd, "%ld\n", least) > 0;
}

unsigned net_neighbour_limits_raise(const char *dir)
{
	unsigned raised = 0;

	for (int version = 4; version <= 6; version += 2) {
		for (size_t i = ARRAY_LEN(thresholds); i > 0; i--) {
			auto_free char *path =
				xasprintf("%s/ipv%d/neigh/default/gc_thresh%zu", dir, version, i);

			raised += threshold_raise(path, thresholds[i - 1]);
		}
	}
	return raised;
}

/* The dump also has a message for each interface, which lacks the table's attributes. */
static int usage_take(void *arg, const struct nlmsghdr *m)
{
	struct net_neighbour_usage *usage = arg;
	const struct nlattr *a[NDTA_MAX + 1];
	struct ndt_config config;

	if (!nl_message(m, 0, sizeof(struct ndtmsg), a, NDTA_MAX))
		return 0;
	if (!a[NDTA_CONFIG] || nl_len(a[NDTA_CONFIG]) < sizeof config)
		return 0;
	memcpy(&config, nl_data(a[NDTA_CONFIG]), sizeof config);
	*usage = (struct net_neighbour_usage){config.ndtc_entries, nl_u32(a[NDTA_THRESH3])};
	return 0;
}

struct net_neighbour_usage net_neighbour_usage(uint8_t family)
{
	const struct ndtmsg head = {.ndtm_family = family};
	struct net_neighbour_usage usage = {0};
	auto_close int nl = -1;
	auto_batch b = NL_BATCH_INIT;

	nl_begin(&b, "read the neighbour table's limits", 0, RTM_GETNEIGHTBL, 0, &head,
		 sizeof head);
	nl_end(&b);
	if (nl_open(-1, NETLINK_ROUTE, &nl, NULL) == 0)
		(void)nl_dump(nl, &b, usage_take, &usage, NULL);
	return usage;
}

void net_neighbour_warn(uint8_t family, struct net_neighbour_usage usage, struct strs *ret)
{
	const int version = family == AF_INET ? 4 : 6;

	if (!usage.limit || usage.entries < usage.limit - usage.limit / 4)
		return;
	*LIST_ADD(ret) =
		xasprintf("WARNING: the kernel's IPv%d neighbour table is near its limit of %u "
			  "entries, beyond which containers lose packets: raise "
			  "net.ipv%d.neigh.default.gc_thresh2 and gc_thresh3 in the host's initial "
			  "network namespace",
			  version, usage.limit, version);
}
