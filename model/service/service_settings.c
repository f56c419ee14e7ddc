/*
 * The table of service settings, and their validation. See service_settings.h.
 */
#include "model/service/service_settings.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "base/signal.h"
#include "model/service/placeholder.h"

static int check_hostname(const struct container_spec *s, struct err *e)
{
	return s->hostname && placeholders_check(s->hostname, e) < 0
		       ? err_wrap(e, "ContainerSpec.Hostname")
		       : 0;
}

static int check_dir(const struct container_spec *s, struct err *e)
{
	if (!str_is_set(s->dir) || s->dir[0] == '/')
		return 0;
	return err_set(e, -EINVAL,
		       "the working directory '%.255s' is invalid, it needs to be an absolute path",
		       s->dir);
}

static int check_signal(const struct container_spec *s, struct err *e)
{
	int signal;

	if (signal_parse(s->stop_signal, &signal) == 0)
		return 0;
	return err_set(e, -EINVAL, "ContainerSpec.StopSignal: invalid signal: %.64s",
		       s->stop_signal);
}

static int check_grace(const struct container_spec *s, struct err *e)
{
	if (!s->stop_grace || (*s->stop_grace >= 0 && *s->stop_grace <= NS_SPAN_MAX))
		return 0;
	return err_set(e, -EINVAL,
		       "ContainerSpec: stop-grace-period cannot be negative or longer than 73 "
		       "years");
}

static int check_oom(const struct container_spec *s, struct err *e)
{
	if (s->oom_score_adj >= -1000 && s->oom_score_adj <= 1000)
		return 0;
	return err_set(e, -EINVAL,
		       "Invalid value %" PRId64 ", range for oom score adj is [-1000, 1000]",
		       s->oom_score_adj);
}

static int check_isolation(const struct container_spec *s, struct err *e)
{
	if (!str_is_set(s->isolation) || strcmp(s->isolation, "default") == 0)
		return 0;
	return err_set(e, -ENOSYS, "ContainerSpec.Isolation is not implemented");
}

/* The C type of each setting type. A row whose member has another type does not compile. */
#define SETTING_C_TEXT char *
#define SETTING_C_BOOL bool
#define SETTING_C_OPT_BOOL bool *
#define SETTING_C_NUMBER int64_t
#define SETTING_C_OPT_DURATION int64_t *
#define SETTING_C_SET struct strs
#define SETTING_C_MAP struct strmap
#define SETTING_ROW(member, kind, name, letter, compose, help, ...)           \
	{.flag = (name),                                                      \
	 .key = (compose),                                                    \
	 .type = SETTING_##kind,                                              \
	 .offset = offsetof(struct container_spec, member) +                  \
		   FIELD_IS(struct container_spec, member, SETTING_C_##kind), \
	 ##__VA_ARGS__},
#define LIST_ROW(member, kind, name, letter, key, ...) \
	SETTING_ROW(member, kind, name, letter, key, NULL)
#define NO_ROW(...)
const struct service_setting service_settings[] = {SERVICE_SETTINGS(SETTING_ROW)
							   SERVICE_LISTS(LIST_ROW, NO_ROW){0}};

const struct service_setting *service_setting_of_key(const char *key)
{
	for (const struct service_setting *s = service_settings; s->flag; s++)
		if (strcmp(s->key, key) == 0)
			return s;
	return NULL;
}

int service_settings_check(const struct container_spec *s, struct err *e)
{
	int rc = 0;

	for (const struct service_setting *one = service_settings; rc == 0 && one->flag; one++)
		if (one->check)
			rc = one->check(s, e);
	return rc;
}
