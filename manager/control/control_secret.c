/*
 * Requests that create, relabel and remove secrets and configs.
 *
 * Error messages must never include any of their data.
 */
#include <ctype.h>
#include <inttypes.h>
#include <string.h>

#include "base/limits/ids.h"
#include "base/limits/secret.h"
#include "base/mem.h"
#include "manager/control/control.h"

static bool secret_name_is_valid(const char *name)
{
	size_t n = strlen(name);

	if (n == 0 || n > LIMIT_SECRET_NAME)
		return false;
	for (size_t i = 0; i < n; i++)
		if (!isalnum((unsigned char)name[i]) && !strchr("-_.", name[i]))
			return false;
	return isalnum((unsigned char)name[0]) && isalnum((unsigned char)name[n - 1]);
}

static bool kind_is_known(enum object_kind kind)
{
	return kind == KIND_SECRET || kind == KIND_CONFIG;
}

static int not_a_kind(struct err *e)
{
	return err_set(e, -EINVAL, "the request is for neither a secret nor a config");
}

static int secret_spec_check(const struct secret_spec *s, enum object_kind kind, struct err *e)
{
	const char *what = object_kind_name(kind);
	size_t max = kind == KIND_SECRET ? LIMIT_SECRET_DATA : LIMIT_CONFIG_DATA;

	if (!s->name || !secret_name_is_valid(s->name))
		return err_set(e, -EINVAL,
			       "invalid name \"%.80s\": only %d [a-zA-Z0-9-_.] characters are "
			       "allowed, and the start and end character must be [a-zA-Z0-9]",
			       str_or_empty(s->name), LIMIT_SECRET_NAME);
	if (s->driver)
		return err_set(e, -ENOSYS, "%s driver \"%.80s\" is not implemented", what,
			       str_or_empty(s->driver->name));
	if (s->templating && (!s->templating->name || strcmp(s->templating->name, "golang") != 0))
		return err_set(e, -EINVAL,
			       "unknown template driver \"%.80s\": only golang is supported",
			       str_or_empty(s->templating->name));
	if (s->data.n < 1 || s->data.n > max)
		return err_set(e, -EINVAL, "%s data must be 1 to %zu bytes, not %zu", what, max,
			       s->data.n);
	return 0;
}

int control_secret_create(struct control *c, const struct control_request *r, struct err *e)
{
	char id[ID_CLUSTER_LEN + 1];
	enum object_kind kind = (enum object_kind)r->kind;
	struct secret *s;
	int rc;

	if (!kind_is_known(kind))
		return not_a_kind(e);
	if (!r->secret)
		return err_set(e, -EINVAL, "the %s's specification is missing",
			       object_kind_name(kind));
	rc = secret_spec_check(r->secret, kind, e);
	if (rc < 0)
		return rc;
	if (store_named(c->view, kind, r->secret->name))
		return err_set(e, -EEXIST,
			       "rpc error: code = AlreadyExists desc = %s %s already exists",
			       object_kind_name(kind), r->secret->name);
	c->new_id(c->new_id_arg, id);
	s = object_new(kind, id, c->now_ns);
	table_copy(&secret_spec_table, &s->spec, r->secret);
	changes_create(c->out, &s->o);
	str_set(&c->answer->id, id);
	return 0;
}

/* Returns true if `cur` changes nothing but labels. Omitted fields count as unchanged. */
static bool only_labels_differ(const struct secret_spec *old, const struct secret_spec *cur)
{
	if (str_is_set(cur->name) && strcmp(cur->name, old->name) != 0)
		return false;
	if (cur->data.n &&
	    (cur->data.n != old->data.n || memcmp(cur->data.p, old->data.p, old->data.n) != 0))
		return false;
	if (cur->driver)
		return false;
	return !cur->templating ||
	       (old->templating && table_equal(&driver_table, cur->templating, old->templating));
}

int control_secret_update(struct control *c, const struct control_request *r, struct err *e)
{
	const struct object *o;
	enum object_kind kind = (enum object_kind)r->kind;
	struct secret *s;
	int rc;

	if (!kind_is_known(kind))
		return not_a_kind(e);
	rc = store_resolve(c->view, kind, r->id, &o, e);
	if (rc < 0)
		return rc;
	if (!r->secret)
		return err_set(e, -EINVAL, "the %s's specification is missing",
			       object_kind_name(kind));
	if (o->version.index != r->version)
		return err_set(e, -ESTALE,
			       "rpc error: code = Unknown desc = update out of sequence: %s %s has "
			       "changed since it was read (version %" PRIu64 ", not %" PRIu64
			       "): read it again",
			       object_kind_name(kind), object_name(o), o->version.index,
			       r->version);
	if (!only_labels_differ(&((const struct secret *)o)->spec, r->secret))
		return err_set(e, -EINVAL,
			       "only updates to Labels are allowed: create another %s instead of "
			       "changing %s",
			       object_kind_name(kind), object_name(o));
	s = object_clone(o);
	strmap_done(&s->spec.labels);
	for (size_t i = 0; i < r->secret->labels.n; i++)
		strmap_set(&s->spec.labels, r->secret->labels.v[i].key,
			   r->secret->labels.v[i].value);
	changes_update(c->out, o, &s->o, c->now_ns);
	str_set(&c->answer->id, o->id);
	return 0;
}

static bool secret_service_uses(const struct service *s, enum object_kind kind, const char *id)
{
	const struct container_spec *c = s->spec.task.container;

	if (!c || s->pending_delete)
		return false;
	if (kind == KIND_SECRET) {
		LIST_EACH (ref, &c->secrets)
			if (strcmp(ref->id, id) == 0)
				return true;
		return false;
	}
	LIST_EACH (ref, &c->configs)
		if (strcmp(ref->id, id) == 0)
			return true;
	return false;
}

int control_secret_remove(struct control *c, const struct control_request *r, struct err *e)
{
	auto_buf users = BUF_INIT(400);
	const struct service *s;
	const struct object *o;
	enum object_kind kind = (enum object_kind)r->kind;
	struct store_walk w;
	size_t n = 0;
	int rc;

	if (!kind_is_known(kind))
		return not_a_kind(e);
	rc = store_resolve(c->view, kind, r->id, &o, e);
	if (rc < 0)
		return rc;
	store_walk_kind(&w, c->view, KIND_SERVICE);
	while ((s = store_walk_next(&w)))
		if (secret_service_uses(s, kind, o->id))
			(void)buf_addf(&users, "%s%s", n++ ? ", " : "", s->spec.name);
	if (n)
		return err_set(e, -EINVAL,
			       "rpc error: code = InvalidArgument desc = %s '%s' is in use by the "
			       "following service%s: %s",
			       object_kind_name(kind), object_name(o), n > 1 ? "s" : "",
			       buf_text(&users));
	changes_delete(c->out, o);
	str_set(&c->answer->id, o->id);
	return 0;
}
