/*
 * Pinning a service's image to a digest. See service_image.h.
 */
#include "cli/service/service_image.h"

#include <string.h>

#include "base/mem.h"
#include "cli/call.h"
#include "cli/image/credentials.h"
#include "cli/image/image_name.h"
#include "cli/message.h"

static void platforms_clear(struct task_spec *task)
{
	if (!task->placement)
		return;
	LIST_EACH (p, &task->placement->platforms)
		table_done(&platform_table, p);
	task->placement->platforms.n = 0;
}

static void platforms_add(struct task_spec *task, const char *os, const char *architecture)
{
	if (!task->placement)
		task->placement = xcalloc(1, sizeof *task->placement);
	*LIST_ADD(&task->placement->platforms) =
		(struct platform){.os = xstrdup(os), .architecture = xstrdup(architecture)};
}

void service_image_copy(struct task_spec *task, const struct task_spec *from)
{
	str_set(&task->container->image, from->container->image);
	platforms_clear(task);
	if (!from->placement)
		return;
	LIST_EACH (p, &from->placement->platforms)
		platforms_add(task, p->os, p->architecture);
}

static const char *text_of(const json_t *object, const char *key)
{
	return str_or_empty(json_string_value(json_object_get(object, key)));
}

/* Returns true if the reference `listed` belongs to the repository of `name`. */
static bool is_of(const char *listed, const struct image_name *name)
{
	struct image_name other;
	bool same;

	image_name_read(str_or_empty(listed), &other);
	same = strcmp(other.whole, name->whole) == 0;
	image_name_done(&other);
	return same;
}

/*
 * Returns true if the registry should be queried. A local image that was not pulled from that
 * repository is unrelated to whatever the registry has under the same name. A daemon error also
 * returns false; the next request will report it.
 */
static bool is_for_registry(struct cli *c, const char *image, const struct image_name *name)
{
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;
	json_t *found = NULL, *digests;
	bool pulled = false;

	path_add(&path, "/images/%/json", image);
	if (call_json(c, buf_text(&path), 0, &found, &e) < 0)
		return e.code == -ENOENT;
	digests = json_object_get(found, "RepoDigests");
	for (size_t i = 0; !pulled && i < json_array_size(digests); i++)
		pulled = is_of(json_string_value(json_array_get(digests, i)), name);
	json_decref(found);
	return pulled;
}

static void pin_take(struct task_spec *task, const struct image_name *name, const json_t *found)
{
	const char *digest = text_of(json_object_get(found, "Descriptor"), "digest");
	const json_t *platforms = json_object_get(found, "Platforms");

	if (*digest && !name->digest) {
		free(task->container->image);
		task->container->image = xasprintf("%s:%s@%s", name->repository,
						   name->tag ? name->tag : "latest", digest);
	}
	for (size_t i = 0; i < json_array_size(platforms); i++) {
		const json_t *p = json_array_get(platforms, i);
		const char *architecture = text_of(p, "architecture");

		/* Like docker, omit "arm": nodes report variants such as "armv7l". */
		platforms_add(task, text_of(p, "os"),
			      strcmp(architecture, "arm") == 0 ? NULL : architecture);
	}
}

static int pin_request(struct cli *c, struct task_spec *task, const struct image_name *name,
		       struct err *e)
{
	auto_buf path = CALL_PATH;
	json_t *found = NULL;
	int rc;

	path_add(&path, "/distribution/%/json", task->container->image);
	credentials_attach(c, task->container->image);
	rc = call_json(c, buf_text(&path), 0, &found, e);
	if (rc == 0)
		pin_take(task, name, found);
	json_decref(found);
	return name->digest ? 0 : rc;
}

int service_image_pin_strictly(struct cli *c, struct task_spec *task, struct err *e)
{
	const char *image = task->container->image;
	struct image_name name;
	int rc = 0;

	platforms_clear(task);
	if (!str_is_set(image) || strncmp(image, "sha256:", strlen("sha256:")) == 0)
		return 0;
	image_name_read(image, &name);
	if (is_for_registry(c, image, &name))
		rc = pin_request(c, task, &name, e);
	image_name_done(&name);
	return rc;
}

void service_image_pin(struct cli *c, struct task_spec *task)
{
	struct err e = ERR_INIT;

	if (service_image_pin_strictly(c, task, &e) < 0)
		cli_message(c,
			    "warning: cannot pin %s to a digest, so the swarm will resolve the "
			    "tag itself: %s",
			    task->container->image, err_text(&e));
}

int service_image_find(struct cli *c, const char *image, struct err *e)
{
	auto_buf local = CALL_PATH, remote = CALL_PATH;
	struct err absent = ERR_INIT;

	path_add(&local, "/images/%/json", image);
	if (call_do(c, "GET", buf_text(&local), NULL, &absent) == 0)
		return 0;
	path_add(&remote, "/distribution/%/json", image);
	credentials_attach(c, image);
	return call_do(c, "GET", buf_text(&remote), NULL, e);
}
