/*
 * Building a service's spec from flags. See service_flags.h.
 */
#include "cli/service/service_flags.h"

#include <string.h>

#include "base/mem.h"
#include "cli/spec/spec_flags.h"
#include "model/compose/stack.h"
#include "model/service/service_security.h"
#include "model/service/service_settings.h"
#include "model/value/labels.h"
#include "model/value/proxy/route_label.h"

#define UPDATE_DEADLINE_DEFAULT "5m"

static void service_setting(struct container_spec *c, const struct service_setting *s,
			    const struct flags *f)
{
	void *member = (char *)c + s->offset;

	switch (s->type) {
	case SETTING_TEXT:
		spec_text(member, f, s->flag);
		break;
	case SETTING_BOOL:
		spec_bool(member, f, s->flag);
		break;
	case SETTING_OPT_BOOL:
		spec_opt_bool(member, f, s->flag);
		break;
	case SETTING_NUMBER:
		spec_number(member, f, s->flag);
		break;
	case SETTING_OPT_DURATION:
		spec_opt_i64(member, f, s->flag);
		break;
	case SETTING_SET:
	case SETTING_MAP:
		break; /* see service_lists_apply() */
	}
}

/* Allocates `*r` only if a flag was given, so that an unrelated update replaces no tasks. */
static void resources_apply(struct resources **r, const struct flags *f, const char *cpu,
			    const char *memory, const char *pids)
{
	if (!flag_is_set(f, cpu) && !flag_is_set(f, memory) && !(pids && flag_is_set(f, pids)))
		return;
	if (!*r)
		*r = xcalloc(1, sizeof **r);
	spec_number(&(*r)->nano_cpus, f, cpu);
	spec_number(&(*r)->memory, f, memory);
	if (pids)
		spec_number(&(*r)->pids, f, pids);
}

static void service_resources(struct task_spec *t, const struct flags *f)
{
	struct resource_needs had = {0};
	struct resource_needs *r = t->resources ? t->resources : &had;

	resources_apply(&r->limits, f, "limit-cpu", "limit-memory", "limit-pids");
	resources_apply(&r->reservations, f, "reserve-cpu", "reserve-memory", NULL);
	if (r == &had && (had.limits || had.reservations))
		t->resources = xmemdup(&had, sizeof had);
}

static int service_restart(struct task_spec *t, const struct flags *f, struct err *e)
{
	static const char *const names[] = {"any", "none", "on-failure"};
	const char *condition = flag_text(f, "restart-condition");
	size_t i = 0;

	if (!condition && !flag_is_set(f, "restart-delay") &&
	    !flag_is_set(f, "restart-max-attempts") && !flag_is_set(f, "restart-window"))
		return 0;
	while (condition && i < ARRAY_LEN(names) && strcmp(names[i], condition) != 0)
		i++;
	if (i == ARRAY_LEN(names))
		return err_set(e, -EINVAL,
			       "invalid restart condition %s: it must be none, on-failure or any",
			       condition);
	if (!t->restart)
		t->restart = xcalloc(1, sizeof *t->restart);
	if (condition)
		t->restart->condition = (enum restart_condition)i;
	spec_opt_i64(&t->restart->delay, f, "restart-delay");
	spec_opt_u64(&t->restart->max_attempts, f, "restart-max-attempts");
	spec_opt_i64(&t->restart->window, f, "restart-window");
	return 0;
}

/*
 * --log-driver discards the previous driver's options, which would not apply to the new one.
 * --log-opt alone is merged into the existing options.
 */
static void service_log_driver(struct task_spec *t, const struct flags *f)
{
	const char *name = flag_text(f, "log-driver");

	if (name && *name) {
		table_free(&driver_table, t->log_driver);
		t->log_driver = xcalloc(1, sizeof *t->log_driver);
		t->log_driver->name = xstrdup(name);
	}
	if (flag_list(f, "log-opt")->n && !t->log_driver)
		t->log_driver = xcalloc(1, sizeof *t->log_driver);
	if (t->log_driver)
		spec_labels(&t->log_driver->options, f, "log-opt");
}

/* Parses --credential-spec. It is Windows-only, and is sent so that the daemon can reject it. */
static int service_credentials(struct container_spec *c, const struct flags *f, struct err *e)
{
	static const char *const kinds[] = {"config://", "file://", "registry://"};
	const char *text = flag_text(f, "credential-spec");
	struct credential_spec *s;
	size_t i = 0;

	if (!text)
		return 0;
	while (i < ARRAY_LEN(kinds) && strncmp(text, kinds[i], strlen(kinds[i])) != 0)
		i++;
	if (i == ARRAY_LEN(kinds))
		return err_set(e, -EINVAL,
			       "invalid credential spec: value must be prefixed with "
			       "\"config://\", \"file://\", or \"registry://\"");
	table_free(&credential_spec_table, SPEC_PART(c->privileges)->credential_spec);
	s = xcalloc(1, sizeof *s);
	c->privileges->credential_spec = s;
	str_set(i == 0 ? &s->config : i == 1 ? &s->file : &s->registry, text + strlen(kinds[i]));
	return 0;
}

static int mode_create(const struct flags *f, struct service_mode *m, struct err *e)
{
	const char *mode = flag_text(f, "mode");

	if (!mode || strcmp(mode, "replicated") == 0)
		m->replicated = xcalloc(1, sizeof *m->replicated);
	else if (strcmp(mode, "global") == 0)
		m->global = xcalloc(1, sizeof *m->global);
	else if (strcmp(mode, "replicated-job") == 0)
		m->replicated_job = xcalloc(1, sizeof *m->replicated_job);
	else if (strcmp(mode, "global-job") == 0)
		m->global_job = xcalloc(1, sizeof *m->global_job);
	else
		return err_set(e, -EINVAL, "Unknown mode: %s", mode);
	if (m->replicated_job) /* without --max-concurrent, all replicas run at once */
		spec_opt_u64(&m->replicated_job->max_concurrent, f, "replicas");
	return 0;
}

static int mode_apply(struct service_mode *m, const struct flags *f, struct err *e)
{
	struct job_mode *job = m->replicated_job;

	if (flag_is_set(f, "replicas") && !m->replicated && !job)
		return err_set(e, -EINVAL,
			       "replicas can only be used with replicated or replicated-job mode");
	if (flag_is_set(f, "max-concurrent") && !job)
		return err_set(e, -EINVAL,
			       "max-concurrent can only be used with replicated-job mode");
	if (m->replicated)
		spec_opt_u64(&m->replicated->replicas, f, "replicas");
	if (job) {
		spec_opt_u64(&job->total_completions, f, "replicas");
		spec_opt_u64(&job->max_concurrent, f, "max-concurrent");
	}
	return 0;
}

/* Applies the six --update-* or --rollback-* flags, which `names` lists in the order used below. */
static void update_config_apply(struct update_config **config, const struct flags *f,
				const char *const names[6])
{
	struct update_config *u;
	bool any = false;

	for (size_t i = 0; i < 6; i++)
		any |= flag_is_set(f, names[i]);
	if (!any)
		return;
	if (!*config) /* the other fields get docker's defaults */
		update_config_fill(config);
	u = *config;
	spec_number((int64_t *)&u->parallelism, f, names[0]);
	spec_number(&u->delay, f, names[1]);
	spec_number(&u->monitor, f, names[2]);
	spec_text(&u->failure_action, f, names[3]);
	if (flag_is_set(f, names[4]))
		u->max_failure_ratio = flag_get(f, names[4])->real;
	spec_text(&u->order, f, names[5]);
}

static void service_update_config(struct service_spec *s, const struct flags *f)
{
	static const char *const update[] = {"update-parallelism",       "update-delay",
					     "update-monitor",           "update-failure-action",
					     "update-max-failure-ratio", "update-order"};
	static const char *const rollback[] = {
		"rollback-parallelism",       "rollback-delay",
		"rollback-monitor",           "rollback-failure-action",
		"rollback-max-failure-ratio", "rollback-order"};

	update_config_apply(&s->update, f, update);
	update_config_apply(&s->rollback, f, rollback);
}

/* Returns whether the value of a list's flag stands for an empty list. */
static bool list_value_is_empty(const struct label_flag *row, const char *value)
{
	return !*value ||
	       (strcmp(value, "none") == 0 && (strcmp(row->label, ALLOW_FROM_LABEL) == 0 ||
					       strcmp(row->label, ALLOW_TO_LABEL) == 0));
}

/* Returns a flag's last value, or those of a list since its last empty one. The caller frees it. */
static char *label_flag_text(const struct label_flag *row, const struct flags *f)
{
	char *text = NULL;

	STRS_EACH (value, flag_list(f, row->flag)) {
		auto_free char *earlier = text;
		bool joins = row->is_list && earlier && !list_value_is_empty(row, earlier) &&
			     !list_value_is_empty(row, value) && strcmp(earlier, value) != 0;

		text = joins ? xasprintf("%s,%s", earlier, value) : xstrdup(value);
	}
	return text;
}

/* Removes the labels of the first route, which are refused without its host. */
static void first_route_remove(struct strmap *labels)
{
	for (size_t i = labels->n; i-- > 0;)
		if (label_is_below(labels->v[i].key, HTTP_LABEL) &&
		    !route_key_is_named(labels->v[i].key))
			strmap_remove(labels, labels->v[i].key);
}

/* Applies a flag of model/value/labels.def. An empty text or the default removes the label. */
static int label_flag_apply(struct service_spec *s, const struct label_flag *row,
			    const struct flags *f, struct err *e)
{
	const struct label *l = label_find(row->label);
	struct strmap *labels =
		l->scope == LABEL_SCOPE_SERVICE ? &s->labels : &s->task.container->labels;
	auto_free char *text = label_flag_text(row, f);

	if (!text)
		return 0;
	if (row->is_bool)
		str_set(&text, flag_true(f, row->flag) ? "true" : "false");
	if (!*text && label_is_below(l->name, HTTP_LABEL)) {
		strmap_remove(labels, l->name);
		if (strcmp(l->name, HTTP_HOST_LABEL) == 0)
			first_route_remove(labels);
		return 0;
	}
	strmap_set(labels, l->name, text);
	if (label_read(labels, l->name, &(int64_t){0}, e) < 0)
		return err_wrap(e, "invalid value for --%s", row->flag);
	if (!*text)
		strmap_remove(labels, l->name);
	return 0;
}

/* Removes a label that its flag has set to the default, unless another label needs it. */
static void label_default_drop(struct service_spec *s, const struct label *l)
{
	struct strmap *labels =
		l->scope == LABEL_SCOPE_SERVICE ? &s->labels : &s->task.container->labels;

	for (const struct label *other = label_table; other->name; other++)
		if (other->needs && strcmp(other->needs, l->name) == 0 &&
		    strmap_get(labels, other->name))
			return;
	if (!label_is_active(l, labels))
		strmap_remove(labels, l->name);
}

static int labels_apply(struct service_spec *s, const struct flags *f, struct err *e)
{
	for (const struct label_flag *row = label_flags; row->label; row++)
		if (label_flag_apply(s, row, f, e) < 0)
			return e->code;
	for (const struct label_flag *row = label_flags; row->label; row++)
		if (flag_is_set(f, row->flag))
			label_default_drop(s, label_find(row->label));
	/* A stack's file lacks the default, so its next deployment would report a change. */
	if (!strmap_get(&s->labels, UPDATE_DEADLINE_LABEL) &&
	    !strmap_get(&s->labels, STACK_IMAGE_LABEL))
		strmap_set(&s->labels, UPDATE_DEADLINE_LABEL, UPDATE_DEADLINE_DEFAULT);
	return service_autoscale(&s->labels, f, e);
}

static int service_endpoint_mode(struct service_spec *s, const struct flags *f, struct err *e)
{
	const char *mode = flag_text(f, "endpoint-mode");

	if (!mode)
		return 0;
	if (strcmp(mode, "vip") != 0 && strcmp(mode, "dnsrr") != 0)
		return err_set(e, -EINVAL, "invalid endpoint mode %s: it must be vip or dnsrr",
			       mode);
	SPEC_PART(s->endpoint)->mode = *mode == 'd' ? ENDPOINT_DNSRR : ENDPOINT_VIP;
	return 0;
}

int service_flags_apply(struct cli *c, const struct flags *f, bool create, struct service_spec *s,
			struct err *e)
{
	struct task_spec *t = &s->task;
	struct container_spec *container = t->container;

	for (const struct service_setting *row = service_settings; row->flag; row++)
		service_setting(container, row, f);
	spec_words(&container->command, f, "entrypoint");
	service_caps(container, f, create);
	service_log_driver(t, f);
	service_resources(t, f);
	service_update_config(s, f);
	if (flag_is_set(f, "replicas-max-per-node"))
		spec_number((int64_t *)&SPEC_PART(t->placement)->max_replicas, f,
			    "replicas-max-per-node");
	if (service_credentials(container, f, e) < 0 ||
	    spec_health(&container->healthcheck, f, e) < 0 || service_restart(t, f, e) < 0 ||
	    mode_apply(&s->mode, f, e) < 0 || service_endpoint_mode(s, f, e) < 0 ||
	    service_lists_apply(c, f, create, s, e) < 0 || labels_apply(s, f, e) < 0)
		return e->code;
	if (flag_is_set(f, "shm-size") &&
	    service_shm_set(container, flag_get(f, "shm-size")->number, e) < 0)
		return e->code;
	return service_swap(c, f, t, e);
}

int service_spec_fill(struct cli *c, const struct flags *f, struct service_spec *ret, struct err *e)
{
	struct container_spec *container = SPEC_PART(ret->task.container);

	ret->name = xstrdup(flag_text(f, "name"));
	container->image = xstrdup(f->args[0]);
	for (size_t i = 1; i < f->n_args; i++)
		strs_add(&container->args, f->args[i]);
	/* A new service has these parts even if they are empty. */
	(void)SPEC_PART(ret->task.resources);
	(void)SPEC_PART(ret->task.placement);
	(void)SPEC_PART(ret->endpoint);
	if (mode_create(f, &ret->mode, e) < 0 || spec_env_files(&container->env, f, e) < 0)
		return e->code;
	return service_flags_apply(c, f, true, ret, e);
}
