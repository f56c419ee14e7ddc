/*
 * Parsing and validating the labels of backups and standby copies. See backup_labels.h.
 */
#include "model/value/backup_labels.h"

#include <string.h>

#include "base/clock.h"
#include "base/limits/swarm/volumes.h"
#include "base/mem.h"
#include "model/value/labels.h"

#define RETENTION_DIGITS 6

static uint32_t *retention_rule(struct retention *r, const char *name)
{
	static const char *const names[] = {"last",   "hourly",  "daily",
					    "weekly", "monthly", "yearly"};
	uint32_t *const rules[] = {&r->last,   &r->hourly,  &r->daily,
				   &r->weekly, &r->monthly, &r->yearly};

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (strcmp(name, names[i]) == 0)
			return rules[i];
	return NULL;
}

int retention_parse(const char *text, struct retention *ret, struct err *e)
{
	auto_free char *copy = xstrdup(text);
	struct retention r = {0};

	for (char *rest = copy, *item; (item = strsep(&rest, ","));) {
		const char *name;
		uint32_t *rule;
		size_t digits;

		item += strspn(item, " ");
		name = strchr(item, '=') ? strsep(&item, "=") : "last";
		rule = retention_rule(&r, name);
		digits = strspn(item, "0123456789");
		if (!rule || *rule || item[digits] || digits > RETENTION_DIGITS ||
		    !(*rule = (uint32_t)strtoul(item, NULL, 10)))
			return err_set(e, -EINVAL,
				       "\"%.80s\" is not a retention: give a positive number of "
				       "snapshots, or rules like last=3,daily=7 from last, hourly, "
				       "daily, weekly, monthly and yearly",
				       text);
	}
	*ret = r;
	return 0;
}

bool labels_protect_volumes(const struct strmap *labels)
{
	return strmap_get(labels, BACKUP_LABEL) || strmap_get(labels, STANDBY_LABEL);
}

void labels_imply_sticky(struct strmap *labels)
{
	if (labels_protect_volumes(labels) && !strmap_get(labels, STICKY_LABEL))
		strmap_set(labels, STICKY_LABEL, "true");
}

static int sticky_require(const struct strmap *labels, const char *name, struct err *e)
{
	if (label_is(labels, STICKY_LABEL, "true"))
		return 0;
	return err_set(e, -EINVAL,
		       "label %s: it needs " STICKY_LABEL "=true, because a task could otherwise "
		       "start on an empty volume, which would then replace the good copies",
		       name);
}

/* Reads the schedule in the label `name`, and the time zone that both schedules share. */
static int backup_schedule_read(const struct strmap *labels, const char *name, struct cron *ret,
				const struct zone **ret_zone, struct err *e)
{
	if (cron_parse(str_or_empty(strmap_get(labels, name)), ret, e) < 0)
		return err_wrap(e, "label %s", name);
	if (zone_find(strmap_get(labels, BACKUP_ZONE_LABEL), ret_zone, e) < 0)
		return err_set(e, -EINVAL,
			       "label " BACKUP_ZONE_LABEL ": unknown time zone \"%.64s\"; use an "
			       "IANA name, and install tzdata on every manager",
			       strmap_get(labels, BACKUP_ZONE_LABEL));
	return 0;
}

static int command_label_check(const struct strmap *labels, const char *name, struct err *e)
{
	const char *command = strmap_get(labels, name);

	if (command && (!*command || strlen(command) > LIMIT_BACKUP_COMMAND))
		return err_set(e, -EINVAL,
			       "label %s: it must have 1 to %d bytes; put a longer script into the "
			       "image or a config",
			       name, LIMIT_BACKUP_COMMAND);
	return 0;
}

int backup_labels_check(const struct strmap *labels, struct err *e)
{
	const struct zone *zone;
	struct retention keep;
	struct cron cron;

	if (backup_schedule_read(labels, BACKUP_LABEL, &cron, &zone, e) < 0 ||
	    (strmap_get(labels, VERIFY_LABEL) &&
	     backup_schedule_read(labels, VERIFY_LABEL, &cron, &zone, e) < 0))
		return -EINVAL;
	if (retention_parse(label_text(labels, BACKUP_KEEP_LABEL), &keep, e) < 0)
		return err_wrap(e, "label " BACKUP_KEEP_LABEL);
	if (command_label_check(labels, BACKUP_COMMAND_LABEL, e) < 0 ||
	    command_label_check(labels, VERIFY_COMMAND_LABEL, e) < 0)
		return -EINVAL;
	return sticky_require(labels, BACKUP_LABEL, e);
}

int standby_labels_check(const struct strmap *labels, struct err *e)
{
	return sticky_require(labels, STANDBY_LABEL, e);
}

static int64_t schedule_next_ns(const struct strmap *labels, const char *name, int64_t after_ns)
{
	const struct zone *zone;
	struct cron cron;
	int64_t next;

	if (backup_schedule_read(labels, name, &cron, &zone, NULL) < 0)
		return INT64_MAX;
	next = cron_next(&cron, zone, after_ns / NS_PER_SEC);
	return next < INT64_MAX / NS_PER_SEC ? next * NS_PER_SEC : INT64_MAX;
}

int64_t backup_next_ns(const struct strmap *labels, int64_t after_ns)
{
	return schedule_next_ns(labels, BACKUP_LABEL, after_ns);
}

int64_t verification_next_ns(const struct strmap *labels, int64_t after_ns)
{
	return schedule_next_ns(labels, VERIFY_LABEL, after_ns);
}

int64_t standby_max_age_ns(const struct strmap *labels)
{
	return MAX_OF(LIMIT_STANDBY_INTERVALS * label_number(labels, STANDBY_LABEL),
		      (int64_t)LIMIT_STANDBY_AGE_S * NS_PER_SEC);
}
