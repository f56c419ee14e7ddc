/*
 * Reads restic's messages and exit status. See report.h, and "Scripting" in restic's manual.
 */
#include "agent/restic/report.h"

#include <jansson.h>
#include <stdio.h>

#include "agent/restic/command.h"
#include "base/clock.h"
#include "base/hex.h"
#include "base/str.h"

#define EXIT_INCOMPLETE 3
/* restic 0.14 exits with 1 instead of these. */
#define EXIT_NO_REPOSITORY 10
#define EXIT_LOCKED 11
#define EXIT_WRONG_PASSWORD 12

#define OPENING "Fatal: unable to open repository at "
#define RETRYING " returned error, retrying after "

char *restic_line_text(const char *line)
{
	json_auto_t *json = *line == '{' ? json_loads(line, 0, NULL) : NULL;
	const char *message = json_string_value(json_object_get(json, "message"));
	const char *item = json_string_value(json_object_get(json, "item"));
	const char *why =
		json_string_value(json_object_get(json_object_get(json, "error"), "message"));

	if (!json_object_get(json, "message_type"))
		return xstrdup(line);
	if (item)
		return xasprintf("cannot read %s%s%s", item, why ? ": " : "", str_or_empty(why));
	return xstrdup(message ? message : str_or_empty(why));
}

/* restic 0.14 prints the public members of Go's error, of which most errors have none. */
bool restic_line_lacks_reason(const char *line)
{
	json_auto_t *json = json_loads(line, 0, NULL);

	return json_object_get(json, "item") && !json_object_size(json_object_get(json, "error"));
}

bool restic_line_reports_no_snapshots(const char *line)
{
	return strstr(line, "finding data that is still in use for 0 snapshots") != NULL;
}

static bool reports_absence(const char *line)
{
	return !strstr(line, "Access Key") &&
	       (strstr(line, "no such file") || strstr(line, "does not exist") ||
		strstr(line, "no matching ID"));
}

/* Returns the status that a line stands for, or 0. */
static int cause_parse(const char *line)
{
	if (strstr(line, "repository is already locked"))
		return -EBUSY;
	if (strstr(line, "wrong password or no key found"))
		return -EKEYREJECTED;
	if (strstr(line, "config file already exists") || strstr(line, "already initialized"))
		return -EEXIST;
	if ((strstr(line, "unable to open config file") || str_has_prefix(line, "Stat(<config/")) &&
	    reports_absence(line))
		return -ENOENT;
	return str_has_prefix(line, "cannot mount ") ? -ENOENT : 0; /* this one is the jail's */
}

/* ---- Work that was done in part ---- */

static bool command_names(const struct restic_report *r, const char *short_id)
{
	for (size_t i = 1; i < r->args->n && r->args->v[i]; i++)
		if (str_has_prefix(r->args->v[i], short_id))
			return true;
	return false;
}

/* Returns whether the line has the prefix and then an ID, whose beginning it copies to `ret`. */
static bool id_follows(const char *line, const char *prefix, char ret[RESTIC_SHORT_ID_LEN + 1])
{
	if (!str_has_prefix(line, prefix) || hex_span(line + strlen(prefix)) < RESTIC_SHORT_ID_LEN)
		return false;
	(void)snprintf(ret, RESTIC_SHORT_ID_LEN + 1, "%s", line + strlen(prefix));
	return true;
}

/* It is a complete answer that a snapshot which the command names does not exist. */
static void omission_parse(struct restic_report *r, const char *line)
{
	char id[RESTIC_SHORT_ID_LEN + 1];
	bool skips = id_follows(line, "could not load snapshot ", id) ||
		     id_follows(line, "Ignoring \"", id);
	bool retries = id_follows(line, "Load(<snapshot/", id) && strstr(line, RETRYING);

	r->unlisted |= str_has_prefix(line, "could not load snapshots:");
	r->refused += str_has_prefix(line, "unable to remove ") &&
		      str_has_suffix(line, " from the repository");
	(void)snprintf(r->retried, sizeof r->retried, "%s", retries ? id : "");
	if ((!skips && !retries) || (reports_absence(line) && command_names(r, id)))
		return;
	if (!r->skipped)
		memcpy(r->snapshot, id, sizeof id);
	r->skipped += skips;
	r->snapshot_vanished |= reports_absence(line);
}

void restic_report_describe(const struct restic_report *r, struct buf *ret)
{
	if (r->refused)
		(void)buf_addf(ret, "it cannot remove %u of its files; check its permissions",
			       r->refused);
	else if (r->unlisted)
		(void)buf_adds(ret, "it cannot list the snapshots");
	else
		(void)buf_addf(ret, "it cannot read snapshot %s", r->snapshot);
	if (!r->refused && !r->unlisted && r->skipped > 1)
		(void)buf_addf(ret, " and %u more", r->skipped - 1);
}

/* ---- The trace ---- */

/* A line has a source position, a function, a goroutine and a message, separated by tabs. */
bool restic_report_trace_add(struct restic_report *r, const char *line)
{
	const char *tab = strrchr(line, '\t');

	if (!tab || !(str_has_prefix(line, "logger/") || str_has_prefix(line, "rest/")))
		return str_same(line, "debug enabled") || str_has_prefix(line, "body not drained");
	r->lock_saved |= str_has_prefix(tab, "\tSave(<lock/");
	r->locks_unseen |= r->locks_pending && str_same(tab, "\t  list err <nil>");
	if (str_same(tab, "\tList(lock)"))
		r->locks_pending = r->lock_saved;
	else if (str_has_prefix(tab, "\tparsing API ") || str_has_prefix(tab, "\t  list err "))
		r->locks_pending = false;
	return true;
}

/* ---- Lines and the exit status ---- */

/*
 * Drops Go's stack traces, advice that does not apply, the delay before a retry, and the location,
 * which would push ssh's earlier message out of the error.
 */
static void line_shorten(char *line)
{
	char *detail =
		str_has_prefix(line, OPENING) ? line + strlen("Fatal") : strstr(line, RETRYING);
	const char *why = detail ? strstr(detail + 1, ": ") : NULL;

	if (*line == '\t' || !strchr(line, ' ') || str_has_prefix(line, "Is there a repository") ||
	    str_has_prefix(line, "the `unlock` command"))
		*line = '\0';
	else if (why)
		memmove(detail, why, strlen(why) + 1);
}

void restic_report_add(struct restic_report *r, char *line)
{
	const char *lock = strstr(line, "by PID ");
	int cause = cause_parse(line);
	char age[32];
	int64_t age_ns;

	r->cause = cause ? cause : r->cause;
	if (lock)
		(void)sscanf(lock, "by PID %*s on %63s", r->holder);
	if (sscanf(line, "lock was created at %*s %*s (%31s", age) == 1 &&
	    duration_parse(age, &age_ns) == 0)
		r->lock_age_s = age_ns / 1000000000;
	(void)id_follows(line, "storage ID ", r->lock_id);
	(void)id_follows(line, "unable to open cache: mkdir /cache/", r->uncached);
	r->open_failures += str_has_prefix(line, "Stat(<config/") && strstr(line, RETRYING);
	r->corrupt |= str_has_suffix(line, "invalid data returned");
	r->lock_vanished |= str_has_prefix(line, "Load(<lock/") && strstr(line, RETRYING) &&
			    reports_absence(line);
	r->index_vanished |= str_has_prefix(line, "Load(<index/") && reports_absence(line);
	r->data_vanished |= (str_has_prefix(line, "Load(<data/") && reports_absence(line)) ||
			    str_has_suffix(line, " not found in repository");
	r->ssh_failed |= strstr(line, "unable to start the sftp session") != NULL;
	r->ssh_warned |= str_has_prefix(line, "subprocess ssh: @");
	r->ssh_reported |= str_has_prefix(line, "subprocess ssh: ") &&
			   (!r->ssh_warned || strstr(line, "verification failed"));
	/* The messages of other commands may quote the names of a volume's files. */
	if (restic_ops[r->op].may_skip)
		omission_parse(r, line);
	line_shorten(line);
}

int restic_report_status(const struct restic_report *r, int exit_status)
{
	/* restic 0.18 retries a file for 15 minutes, and so is stopped before it can skip that. */
	if ((exit_status == -ETIMEDOUT && *r->retried) || (exit_status >= 0 && r->refused) ||
	    (exit_status == 0 && (r->unlisted || r->skipped)))
		return -EUCLEAN;
	if (exit_status <= 0)
		return exit_status;
	if (exit_status == EXIT_INCOMPLETE && r->op == RESTIC_BACKUP)
		return -ENODATA;
	if (exit_status == EXIT_NO_REPOSITORY)
		return -ENOENT;
	if (exit_status == EXIT_LOCKED)
		return -EBUSY;
	if (exit_status == EXIT_WRONG_PASSWORD)
		return -EKEYREJECTED;
	return r->cause ? r->cause : -EIO;
}
