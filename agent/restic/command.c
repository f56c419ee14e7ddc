/*
 * The table of restic's commands, and their arguments. See command.h.
 */
#include "agent/restic/command.h"

#include <fcntl.h>
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/clock_boot.h"
#include "base/file.h"
#include "base/limits/swarm/repository.h"
#include "base/limits/swarm/tools.h"
#include "model/swarm/backup/restic_snapshot.h"

#define BOOT_ID_BYTES 64

const struct restic_op_info restic_ops[RESTIC_OPS] = {
	[RESTIC_VERSION] = {"version", .output_max = LIMIT_TOOL_LINE},
	[RESTIC_INIT] = {"init", .locks = true},
	[RESTIC_CAT_CONFIG] = {"cat", "config", .output_max = LIMIT_REPOSITORY_ACCESS},
	[RESTIC_UNLOCK] = {"unlock", .locks = true, .identifies = true},

	[RESTIC_SNAPSHOTS] = {"snapshots", .output_max = LIMIT_REPOSITORY_LIST, .json = true,
			      .may_skip = true},
	[RESTIC_STATS] = {"stats", .output_max = LIMIT_REPOSITORY_ACCESS, .json = true,
			  .may_skip = true, .reads_data = true},
	[RESTIC_BACKUP] = {"backup", .json = true, .locks = true, .traced = true},
	[RESTIC_RETAG] = {"tag", .locks = true, .unlocks = true},
	[RESTIC_RESTORE] = {"restore", .reads_data = true},
	[RESTIC_DUMP] = {"dump", .reads_data = true},
	[RESTIC_LS] = {"ls", .json = true, .reads_data = true},
	[RESTIC_FORGET] = {"forget", .locks = true, .unlocks = true, .may_skip = true},
	[RESTIC_PRUNE] = {"prune", .locks = true, .unlocks = true, .may_skip = true,
			  .traced = true},
	[RESTIC_CHECK] = {"check", .unlocks = true, .identifies = true, .uncached = true},

	[RESTIC_LIST_SNAPSHOTS] = {"list", .subcommand = "snapshots"},
	[RESTIC_LIST_PACKS] = {"list", .subcommand = "packs"},
	[RESTIC_LIST_INDEX] = {"list", .subcommand = "index"},
	[RESTIC_LIST_KEYS] = {"list", "keys", .output_max = LIMIT_REPOSITORY_ACCESS},

	/* restic 0.14 locks the repository for `key list` even with --no-lock. */
	[RESTIC_KEY_LIST] = {"key", "list", .output_max = LIMIT_REPOSITORY_ACCESS, .json = true,
			     .locks = true, .unlocks = true},
	[RESTIC_KEY_ADD] = {"key", "add", .locks = true, .unlocks = true},
	[RESTIC_KEY_REMOVE] = {"key", "remove", .locks = true, .unlocks = true},
	[RESTIC_CAT_KEY] = {"cat", "key", .output_max = LIMIT_REPOSITORY_ACCESS},
	[RESTIC_CAT_MASTER_KEY] = {"cat", "masterkey", .output_max = LIMIT_TOOL_LINE},
};

/* Adds --NAME=VALUE, unless `value` is NULL. */
static void option_add(struct strs *args, const char *name, const char *value)
{
	if (value)
		*LIST_ADD(args) = xasprintf("--%s=%s", name, value);
}

struct restic_date engine_restic_date(int64_t wall_ns)
{
	return (struct restic_date){wall_ns, (int64_t)clock_boot_ms() -
						     (clock_wall_ns() - wall_ns) / NS_PER_MS};
}

static void date_add(struct restic_date date, struct strs *args)
{
	auto_buf boot = BUF_INIT(BOOT_ID_BYTES);
	char time[TIME_TEXT_MAX];

	time_format_fixed(date.wall_ns, time); /* the jail's time zone is UTC too */
	time[strcspn(time, "T")] = ' ';
	time[strcspn(time, "Z")] = '\0';
	option_add(args, "time", time);
	if (date.uptime_ms >= 0 &&
	    file_read_at(AT_FDCWD, "/proc/sys/kernel/random/boot_id", &boot) == 0)
		*LIST_ADD(args) = xasprintf("--tag=" RESTIC_TAG_UPTIME "%.8s-%" PRId64,
					    buf_text(&boot), date.uptime_ms / 1000);
}

static void backup_arguments_add(const struct restic_command *c, struct strs *args)
{
	const struct restic_backup *b = &c->backup;

	option_add(args, "host", b->host);
	option_add(args, "parent", b->parent);
	if (b->force && !b->parent)
		strs_add(args, "--force");
	STRS_EACH (tag, &b->tags)
		option_add(args, "tag", tag);
	if (b->date.wall_ns)
		date_add(b->date, args);
	if (b->sequence)
		*LIST_ADD(args) = xasprintf("--tag=" RESTIC_TAG_SEQUENCE "%" PRIu64, b->sequence);
	if (c->file)
		strs_add(args, "--stdin");
	option_add(args, "stdin-filename", c->file);
	STRS_EACH (path, &c->paths)
		strs_add(args, path);
}

static void restore_arguments_add(const struct restic_command *c, struct strs *args)
{
	if (c->verify)
		strs_add(args, "--verify");
	option_add(args, "target", c->dir_target);
	STRS_EACH (path, &c->paths)
		option_add(args, "include", path);
}

void restic_arguments_add(const struct restic_command *c, struct strs *args)
{
	const struct restic_op_info *op = &restic_ops[c->op];

	strs_add(args, op->name);
	if (op->subcommand)
		strs_add(args, op->subcommand);
	if (op->json)
		strs_add(args, "--json");
	if (c->op == RESTIC_CHECK) /* the run chooses the cache, instead of one in restic's /tmp */
		strs_add(args, "--with-cache");
	if (c->op == RESTIC_LS)
		strs_add(args, "--recursive");
	option_add(args, "tag", c->with_tags);
	option_add(args, "add", c->add_tag);
	option_add(args, "remove", c->remove_tag);
	option_add(args, "user", c->user);
	if (c->subset.t)
		*LIST_ADD(args) = xasprintf("--read-data-subset=%u/%u", c->subset.n, c->subset.t);
	if (c->op == RESTIC_KEY_ADD)
		option_add(args, "new-password-file", RESTIC_NEW_PASSWORD_FILE);
	if (c->op == RESTIC_BACKUP)
		backup_arguments_add(c, args);
	if (c->op == RESTIC_RESTORE)
		restore_arguments_add(c, args);
	if (c->id)
		strs_add(args, c->id);
	STRS_EACH (id, &c->ids)
		strs_add(args, id);
	if (c->op == RESTIC_DUMP || c->op == RESTIC_LS)
		*LIST_ADD(args) = xasprintf("/%s", c->file);
}
