/*
 * The date of a new snapshot, and the uptime from which retention can tell that it was wrong.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>

#include "agent/engine/engine_restic.h"
#include "base/clock.h"
#include "base/clock_boot.h"
#include "base/file.h"
#include "model/swarm/restic_snapshot.h"

#define BOOT_ID_BYTES 64

void engine_restic_date_add(struct strs *args, int64_t taken_ns)
{
	int64_t uptime_ms = (int64_t)clock_boot_ms() - (clock_wall_ns() - taken_ns) / NS_PER_MS;
	auto_buf boot = BUF_INIT(BOOT_ID_BYTES);
	char time[TIME_TEXT_MAX];

	time_format_fixed(taken_ns, time); /* the jail's time zone is UTC too */
	time[strcspn(time, "T")] = ' ';
	time[strcspn(time, "Z")] = '\0';
	*LIST_ADD(args) = xasprintf("--time=%s", time);
	if (uptime_ms >= 0 && file_read_at(AT_FDCWD, "/proc/sys/kernel/random/boot_id", &boot) == 0)
		*LIST_ADD(args) = xasprintf("--tag=" RESTIC_TAG_UPTIME "%.8s-%" PRId64,
					    buf_text(&boot), uptime_ms / 1000);
}
