/*
 * Merges a user's container settings with the image's. See container_merge.h.
 */
#include "agent/container/spec/container_merge.h"

#include <errno.h>
#include <string.h>

#include "base/mem.h"
#include "base/path/path_pattern.h"
#include "base/strset.h"
#include "model/host/probe_labels.h"
#include "model/value/labels.h"

static void take_text(char **user, const char *image)
{
	if ((!*user || !**user) && image)
		str_set(user, image);
}

/* Appends the image's items that the user's list lacks. An item's key ends at any of `key_end`. */
static void add_missing(struct strs *user, const struct strs *image, const char *key_end)
{
	bool all = user->n == 0; /* as in Docker, only then are repeated keys kept */
	auto_strset keys = {0};

	if (!image->n)
		return;
	STRS_EACH (item, user)
		(void)strset_add(&keys, item, strcspn(item, key_end));
	STRS_EACH (item, image)
		if (all || strset_add(&keys, item, strcspn(item, key_end)))
			strs_add(user, item);
}

/* A mount's target must not contain "..", but Docker accepts that in an image. */
static void merge_volumes(struct strs *user, const struct strs *image)
{
	struct strs paths = {0};

	STRS_EACH (path, image) {
		auto_free char *absolute = xasprintf("/%s", path);

		*LIST_ADD(&paths) = strstr(path, "..") ? path_normalize(absolute) : xstrdup(path);
	}
	add_missing(user, &paths, "");
	strs_done(&paths);
}

/* Merges two sorted maps in one pass. The user's values win. */
static void merge_labels(struct strmap *user, const struct strmap *image)
{
	struct strmap all = {0};
	size_t u = 0;

	LIST_EACH (label, image) {
		while (u < user->n && strcmp(user->v[u].key, label->key) < 0)
			*LIST_ADD(&all) = user->v[u++];
		if (!strmap_get(user, label->key))
			strmap_set(&all, label->key, label->value);
	}
	while (u < user->n)
		*LIST_ADD(&all) = user->v[u++];
	free(user->v);
	*user = all;
}

static void take_number(int64_t *user, int64_t image)
{
	if (!*user)
		*user = image;
}

/* Fills the unset fields of the user's health check from the image's. */
static void merge_health(struct healthcheck **user, const struct image_health *image)
{
	if (!image)
		return;
	if (!*user)
		*user = xcalloc(1, sizeof **user);
	if ((*user)->test.n == 0)
		STRS_EACH (word, &image->test)
			strs_add(&(*user)->test, word);
	take_number(&(*user)->interval, image->interval_ns);
	take_number(&(*user)->timeout, image->timeout_ns);
	take_number(&(*user)->start_period, image->start_period_ns);
	take_number(&(*user)->start_interval, image->start_interval_ns);
	take_number(&(*user)->retries, image->retries);
}

/* The image's command applies only if the user sets no entrypoint. */
static void merge_command(struct container_config *c, const struct image_run *image)
{
	if (c->entrypoint.n == 0) {
		if (c->cmd.n == 0)
			STRS_EACH (arg, &image->cmd)
				strs_add(&c->cmd, arg);
		if (!c->entrypoint.v)
			STRS_EACH (arg, &image->entrypoint)
				strs_add(&c->entrypoint, arg);
	}
	/* --entrypoint "" clears the image's entrypoint. */
	if (c->entrypoint.n == 1 && strs_has(&c->entrypoint, ""))
		strs_done(&c->entrypoint);
}

void container_config_merge(struct container_config *c, const struct image_run *image)
{
	take_text(&c->user, image->user);
	take_text(&c->working_dir, image->working_dir);
	take_text(&c->stop_signal, image->stop_signal);
	add_missing(&c->exposed_ports, &image->exposed_ports, "");
	merge_volumes(&c->volumes, &image->volumes);
	merge_health(&c->healthcheck, image->healthcheck);
	if (c->shell.n == 0)
		STRS_EACH (word, &image->shell)
			strs_add(&c->shell, word);
	add_missing(&c->env, &image->env, "=");
	if (image->labels.n)
		merge_labels(&c->labels, &image->labels);
	merge_command(c, image);
}

void container_config_inherit(struct container_config *c, const struct image_run *image,
			      struct strs *warnings)
{
	struct image_run used = *image; /* borrows everything but the array of labels */
	struct image_health timing;

	if (image->healthcheck && probe_is_labelled(&c->labels, PROBE_HEALTH)) {
		timing = *image->healthcheck;
		timing.test.n = 0;
		used.healthcheck = &timing;
	}
	used.labels = (struct strmap){0};
	LIST_EACH (label, &image->labels) {
		if (!label_is_probe(label->key) && !label_is_below(label->key, USERNS_LABEL) &&
		    strcmp(label->key, LINK_LOCAL_LABEL) != 0)
			*LIST_ADD(&used.labels) = *label;
		else if (!strmap_get(&c->labels, label->key))
			*LIST_ADD(warnings) = xasprintf(
				"the image's label %s is not inherited: set it on the container",
				label->key);
	}
	container_config_merge(c, &used);
	free(used.labels.v);
}

static char *port_name(const char *key)
{
	return xasprintf("%s%s", key, strchr(key, '/') ? "" : "/tcp");
}

void container_ports_name(struct container_config *c, struct host_config *h)
{
	auto_strset seen = {0};
	struct strs exposed = {0};
	struct host_config named = {0};

	STRS_EACH (key, &c->exposed_ports) {
		auto_free char *name = port_name(key);

		if (strset_add(&seen, name, strlen(name)))
			*LIST_ADD(&exposed) = TAKE_PTR(name);
	}
	strs_done(&c->exposed_ports);
	c->exposed_ports = exposed;
	for (size_t i = 0; i < h->port_bindings.n; i++) {
		auto_free char *name = port_name(h->port_bindings.v[i].key);
		struct port_bindings *to = MAP_PUT(&named.port_bindings, name);

		LIST_EACH (b, &h->port_bindings.v[i].value.list) {
			*LIST_ADD(&to->list) = *b;
			*b = (struct port_binding){0};
		}
	}
	for (size_t i = 0; i < h->port_bindings.n; i++) {
		free(h->port_bindings.v[i].key);
		table_done(&port_bindings_table, &h->port_bindings.v[i].value);
	}
	free(h->port_bindings.v);
	memcpy(&h->port_bindings, &named.port_bindings, sizeof h->port_bindings);
}

int container_command(const struct container_config *c, char **ret_path, struct strs *ret_args,
		      struct err *e)
{
	struct strs all = {0};

	STRS_EACH (arg, &c->entrypoint)
		strs_add(&all, arg);
	STRS_EACH (arg, &c->cmd)
		strs_add(&all, arg);
	if (all.n == 0)
		return err_set(e, -EINVAL, "no command specified");
	*ret_path = xstrdup(all.v[0]);
	for (size_t i = 1; i < all.n; i++)
		strs_add(ret_args, all.v[i]);
	strs_done(&all);
	return 0;
}
