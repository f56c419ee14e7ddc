/*
 * Generates, validates and changes container names.
 */
#include <ctype.h>
#include <string.h>

#include "agent/container/state/container_live.h"
#include "agent/network/network.h"
#include "base/text/nickname.h"

#define CONTAINER_NAME_MAX 255

static bool container_name_is_taken(const char *name, void *arg)
{
	return container_id_by_name(arg, name) != NULL;
}

char *container_name_choose(struct engine *engine)
{
	return nickname_choose(container_name_is_taken, engine);
}

int container_name_check(struct engine *engine, const char *name, struct err *err)
{
	const char *other;
	size_t n = strlen(name);
	bool ok = n >= 2 && n <= CONTAINER_NAME_MAX && isalnum((unsigned char)name[0]);

	for (size_t i = 0; i < n; i++)
		ok = ok && (isalnum((unsigned char)name[i]) || strchr("_.-", name[i]));
	if (!ok)
		return err_set(
			err, -EINVAL,
			"Invalid container name (%.255s), only [a-zA-Z0-9][a-zA-Z0-9_.-] are "
			"allowed",
			name);
	other = container_id_by_name(engine, name);
	if (other)
		return err_set(
			err, -EEXIST,
			"Conflict. The container name \"/%s\" is already in use by container "
			"\"%s\". You have to remove (or rename) that container to be able to "
			"reuse that name.",
			name, other);
	return 0;
}

int engine_container_rename(struct engine *engine, struct container *c, const char *name,
			    struct err *err)
{
	struct container_live *l = c->live;
	auto_free char *old = xstrdup(c->name), *was = NULL;
	int rc;

	if (name[0] == '/')
		name++;
	if (strcmp(name, c->name) == 0)
		return err_set(err, -EINVAL,
			       "Renaming a container with the same name as its current name");
	rc = container_name_check(engine, name, err);
	if (rc < 0)
		return rc;
	container_index_rename(engine, l->entry, name);
	rc = container_store(l, err);
	if (rc < 0) {
		container_index_rename(engine, l->entry, old);
		return rc;
	}
	network_container_renamed(engine, c);
	was = xasprintf("/%s", old);
	container_event(l, "rename", "oldName", was);
	return 0;
}
