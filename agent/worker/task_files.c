/*
 * Builds the files for a task's secrets and configs.
 *
 * Their templates have the service's placeholders, and the functions env, secret and config.
 */
#include "agent/worker/task_files.h"

#include <string.h>

#include "base/crypt/secret_buf.h"
#include "base/limits/swarm/secret.h"
#include "base/limits/template.h"
#include "base/mem.h"
#include "base/template/template.h"
#include "model/service/placeholder.h"
#include "model/service/secret_env.h"

#define NAMES_PER_STEP 32 /* names that a search compares in one step of a template */

struct making {
	const struct template *tpl;
	struct placeholders values;
	const struct vault *vault;
	size_t *steps; /* what remains of LIMIT_PLACEHOLDER_STEPS */
};

bool task_has_files(const struct template *tpl)
{
	const struct container_spec *c = tpl->spec.container;

	return c && (c->secrets.n || c->configs.n);
}

static int files_absent(struct err *e, const char *kind, const char *name)
{
	return err_set(e, -ENOKEY, "%s %s has not arrived from a manager yet", kind, name);
}

static bool names_file(const struct file_target *f, const char *name, const char *requested)
{
	return (f && f->name && strcmp(f->name, requested) == 0) || strcmp(name, requested) == 0;
}

/* Returns the ID of the service's secret or config with this target or name, or NULL. */
static const char *file_id(const struct making *m, bool secret, const char *requested)
{
	const struct container_spec *c = m->tpl->spec.container;

	if (secret) {
		LIST_EACH (r, &c->secrets)
			if (names_file(r->file, r->name, requested))
				return r->id;
		return NULL;
	}
	LIST_EACH (r, &c->configs)
		if (names_file(r->file, r->name, requested))
			return r->id;
	return NULL;
}

static const char *files_env_value(const struct making *m, const char *key)
{
	const struct strs *env = &m->tpl->spec.container->env;
	size_t n = strlen(key);

	for (size_t i = env->n; i > 0; i--)
		if (strncmp(env->v[i - 1], key, n) == 0 && env->v[i - 1][n] == '=')
			return env->v[i - 1] + n + 1;
	return "";
}

static int call_env(const void *arg, const char *key, const char *shown, json_t **ret,
		    struct err *e)
{
	const struct making *m = arg;
	const char *text = files_env_value(m, key);
	auto_free char *value = NULL;
	size_t steps = m->tpl->spec.container->env.n / NAMES_PER_STEP;

	if (placeholders_expand_value(text, &m->values, m->steps, &value, e) < 0)
		return -EINVAL;
	*ret = json_string_nocheck(value);
	return (int)(steps + (strstr(text, "{{") ? strlen(text) / 2 : 0));
}

static int call_file(const struct making *m, bool secret, const char *requested, const char *shown,
		     json_t **ret, struct err *e)
{
	const char *kind = secret ? "secret" : "config";
	const char *id = file_id(m, secret, requested);
	const struct vault_item *item;

	if (!id)
		return err_set(
			e, -EINVAL,
			"its template refers to %s \"%.64s\", which the service does not have",
			kind, shown);
	item = vault_get(m->vault, id);
	if (!item)
		return files_absent(e, kind, shown);
	*ret = json_stringn_nocheck(item->data, item->n);
	return LIMIT_TASK_FILES / NAMES_PER_STEP;
}

static int call_secret(const void *arg, const char *name, const char *shown, json_t **ret,
		       struct err *e)
{
	return call_file(arg, true, name, shown, ret, e);
}

static int call_config(const void *arg, const char *name, const char *shown, json_t **ret,
		       struct err *e)
{
	return call_file(arg, false, name, shown, ret, e);
}

static json_t *files_field(const void *arg, const char *name)
{
	const struct making *m = arg;

	return placeholder_value(&m->values, name);
}

static int content_expand(const struct making *m, const struct vault_item *item,
			  struct engine_file *f, struct err *e)
{
	static const struct template_function functions[] = {
		{"env", call_env}, {"secret", call_secret}, {"config", call_config}, {0}};
	const struct template_scope scope = {.field = files_field,
					     .functions = functions,
					     .arg = m,
					     .steps = m->steps,
					     .secret = true};
	CLEANUP(secret_buf_done) struct buf out = secret_buf_make(LIMIT_FILE_EXPANDED);
	int rc = template_expand(item->data, item->n, &scope, &out, e);

	if (rc == -EMSGSIZE)
		return err_set(e, -EINVAL, "it is larger than %u bytes when expanded",
			       LIMIT_FILE_EXPANDED);
	if (rc < 0)
		return rc == -ERANGE ? -EINVAL : rc;
	f->data = secret_copy(out.p, out.len);
	f->n = out.len;
	return 0;
}

static int file_add(const struct making *m, enum object_kind kind, const char *id, const char *name,
		    const struct file_target *target, struct engine_files *ret, struct err *e)
{
	const struct vault_item *item = vault_get(m->vault, id);
	struct err why = ERR_INIT;
	struct engine_file *f;
	int rc = 0;

	if (!item)
		return files_absent(e, object_kind_name(kind), name);
	if (!target || !target->name)
		return err_set(e, -EINVAL, "%s %s has no target", object_kind_name(kind), name);
	f = LIST_ADD(&ret->list);
	f->target = secret_target_path(kind, target->name);
	f->uid = target->uid ? (uint32_t)strtoul(target->uid, NULL, 10) : 0;
	f->gid = target->gid ? (uint32_t)strtoul(target->gid, NULL, 10) : 0;
	f->mode = target->mode & 07777;
	if (item->templated) {
		rc = content_expand(m, item, f, &why);
	} else {
		f->data = secret_copy(item->data, item->n);
		f->n = item->n;
	}
	return rc < 0 ? err_set(e, rc, "%s %s: %s", object_kind_name(kind), name, why.msg) : 0;
}

/* The list of files begins with the secrets, in the order of the specification. */
static int variables_make(const struct container_spec *c, struct engine_files *files, struct err *e)
{
	CLEANUP(secret_env_done) struct secret_env env = {0};
	const struct engine_file *secrets = files->list.v;
	struct buf text;

	if (secret_env_read(c, &env, e) < 0)
		return -EINVAL;
	if (!secrets || !env.list.n)
		return 0;
	LIST_EACH (v, &env.list)
		if (secret_env_value_check(&env, v, secrets[v->secret].data, secrets[v->secret].n,
					   e) < 0)
			return -EINVAL;
	text = secret_buf_make(env.bytes);
	LIST_EACH (v, &env.list) {
		(void)buf_addf(&text, "%s=", v->name);
		(void)buf_add(&text, secrets[v->secret].data, secrets[v->secret].n);
		(void)buf_addc(&text, '\0');
	}
	files->env = text.p;
	files->env_bytes = text.len;
	return 0;
}

int task_files_make(const struct task *t, const struct template *tpl, const struct task_node *node,
		    const struct vault *vault, struct engine_files **ret, struct err *e)
{
	size_t steps = LIMIT_PLACEHOLDER_STEPS;
	struct making m = {tpl, task_placeholders(t, tpl, node), vault, &steps};
	const struct container_spec *c = tpl->spec.container;
	struct engine_files *files;
	int rc = 0;

	if (!task_has_files(tpl)) {
		*ret = NULL;
		return 0;
	}
	files = xcalloc(1, sizeof *files);
	for (size_t i = 0; rc == 0 && i < c->secrets.n; i++)
		rc = file_add(&m, KIND_SECRET, c->secrets.v[i].id, c->secrets.v[i].name,
			      c->secrets.v[i].file, files, e);
	for (size_t i = 0; rc == 0 && i < c->configs.n; i++)
		rc = file_add(&m, KIND_CONFIG, c->configs.v[i].id, c->configs.v[i].name,
			      c->configs.v[i].file, files, e);
	if (rc == 0)
		rc = variables_make(c, files, e);
	if (rc < 0)
		engine_files_free(files);
	else
		*ret = files;
	return rc;
}
