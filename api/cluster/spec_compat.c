/*
 * Defaults in responses, and zero values in requests. See spec_compat.h.
 */
#include "api/cluster/spec_compat.h"

#include <ctype.h>
#include <string.h>

#include "api/extension.h"
#include "base/mem.h"

#define DEFAULT_ISOLATION "default"
#define DEFAULT_RUNTIME "container"
#define DEFAULT_FAILURE_ACTION "pause"
#define DEFAULT_ORDER "stop-first"

/* ---- Defaults ---- */

static void text_show(char **text, const char *usual)
{
	if (!str_is_set(*text))
		*text = (char *)(uintptr_t)usual;
}

static void update_show(struct update_config **config, struct update_config *storage)
{
	if (!*config)
		return;
	*storage = **config;
	*config = storage;
	text_show(&storage->failure_action, DEFAULT_FAILURE_ACTION);
	text_show(&storage->order, DEFAULT_ORDER);
}

void spec_show_task(struct task_spec *copy, struct spec_shown *storage)
{
	static uint64_t unlimited;

	if (copy->container) {
		storage->container = *copy->container;
		copy->container = &storage->container;
		text_show(&storage->container.isolation, DEFAULT_ISOLATION);
	}
	if (copy->restart && !copy->restart->max_attempts) {
		storage->restart = *copy->restart;
		copy->restart = &storage->restart;
		storage->restart.max_attempts = &unlimited;
	}
}

void spec_show_service(struct service_spec *copy, struct spec_shown *storage)
{
	spec_show_task(&copy->task, storage);
	text_show(&copy->task.runtime, DEFAULT_RUNTIME);
	update_show(&copy->update, &storage->update);
	update_show(&copy->rollback, &storage->rollback);
}

static void text_unshow(char **text, const char *stored, const char *usual)
{
	if (!str_is_set(stored) && (!str_is_set(*text) || strcmp(*text, usual) == 0))
		str_set(text, stored);
}

static void update_unshow(struct update_config *config, const struct update_config *stored)
{
	if (!config || !stored)
		return;
	text_unshow(&config->failure_action, stored->failure_action, DEFAULT_FAILURE_ACTION);
	text_unshow(&config->order, stored->order, DEFAULT_ORDER);
}

void spec_unshow_service(struct service_spec *spec, const struct service_spec *stored)
{
	const struct task_spec *was = &stored->task;
	struct task_spec *t = &spec->task;

	if (t->container && was->container)
		text_unshow(&t->container->isolation, was->container->isolation, DEFAULT_ISOLATION);
	if (t->restart && was->restart && !was->restart->max_attempts && t->restart->max_attempts &&
	    *t->restart->max_attempts == 0)
		free(TAKE_PTR(t->restart->max_attempts));
	text_unshow(&t->runtime, was->runtime, DEFAULT_RUNTIME);
	update_unshow(spec->update, stored->update);
	update_unshow(spec->rollback, stored->rollback);
}

/* ---- Zero values ---- */

static void raw_drop(char **raw)
{
	json_t *value = *raw ? json_loads(*raw, JSON_DECODE_ANY, NULL) : NULL;

	if (value && extension_value_is_zero(value))
		free(TAKE_PTR(*raw));
	json_decref(value);
}

/* Returns whether the struct `section` is present and has only zero values. */
static bool section_is_zero(const struct table *t, const void *section)
{
	auto_buf json = BUF_INIT(256);

	return section && json_write(t, section, &json) == 0 && strcmp(json.p, "{}") == 0;
}

/* Swarm ignores the case of some keywords. `text` may be NULL. */
static void keyword_lower(char *text)
{
	for (; text && *text; text++)
		*text = (char)tolower((unsigned char)*text);
}

/* As in Swarm, the default type is bind. Empty options of another type are dropped. */
static void mount_zeros_drop(struct mount *m)
{
	if (!str_is_set(m->type))
		str_set(&m->type, "bind");
	keyword_lower(m->type);
	if (strcmp(m->type, "bind") != 0 && section_is_zero(&mount_bind_table, m->bind))
		table_free(&mount_bind_table, TAKE_PTR(m->bind));
	if (strcmp(m->type, "image") != 0 && section_is_zero(&mount_image_table, m->image))
		table_free(&mount_image_table, TAKE_PTR(m->image));
	if (strcmp(m->type, "volume") != 0 && section_is_zero(&mount_volume_table, m->volume))
		table_free(&mount_volume_table, TAKE_PTR(m->volume));
	if (strcmp(m->type, "tmpfs") != 0 && section_is_zero(&mount_tmpfs_table, m->tmpfs))
		table_free(&mount_tmpfs_table, TAKE_PTR(m->tmpfs));
}

void spec_zeros_drop_service(struct service_spec *spec)
{
	raw_drop(&spec->task.plugin);
	raw_drop(&spec->task.network_attachment);
	if (!spec->task.container)
		return;
	keyword_lower(spec->task.container->isolation);
	LIST_EACH (m, &spec->task.container->mounts)
		mount_zeros_drop(m);
}

void spec_zeros_drop_cluster(struct cluster_spec *spec)
{
	raw_drop(&spec->ca.external);
	if (!str_is_set(spec->ca.signing_cert))
		str_set(&spec->ca.signing_cert, NULL);
}

void spec_zeros_drop_driver(struct driver **driver)
{
	if (*driver && !str_is_set((*driver)->name) && (*driver)->options.n == 0)
		table_free(&driver_table, TAKE_PTR(*driver));
}
