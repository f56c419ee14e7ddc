/*
 * Applying the container edits of a CDI specification to an OCI spec. See cdi.h.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "agent/container/spec/cdi.h"

/* Replaces a variable of the same name. */
static int cdi_env_apply(const char *entry, struct spec_strs *env, struct err *e)
{
	size_t n = strcspn(entry, "=");

	if (!n || !entry[n])
		return err_set(e, -EINVAL, "invalid environment variable \"%.128s\"", entry);
	for (size_t i = env->n; i-- > 0;) {
		if (strncmp(env->v[i], entry, n + 1) == 0) {
			str_set(&env->v[i], entry);
			return 0;
		}
	}
	spec_strs_add(env, entry);
	return 0;
}

/* Determines the type and the numbers, from the host's node unless the specification has them. */
static int cdi_node_identify(const struct cdi_node *n, char *ret_type, dev_t *ret, struct err *e)
{
	const char *host = str_is_set(n->host_path) ? n->host_path : n->path;
	char type = str_or_empty(n->type)[0], found;
	struct stat st;

	if (type && (n->type[1] || !strchr("bcup", type)))
		return err_set(e, -EINVAL, "device %.255s has the invalid type %.16s", n->path,
			       n->type);
	*ret_type = type == 'u' ? 'c' : type;
	*ret = makedev((unsigned int)n->major, (unsigned int)n->minor);
	if (type == 'p' || (type && n->major))
		return 0;
	if (stat(host, &st) < 0)
		return err_set(e, -EINVAL, "cannot find the device %.255s: %s", host,
			       strerror(errno));
	found = S_ISBLK(st.st_mode)    ? 'b'
		: S_ISCHR(st.st_mode)  ? 'c'
		: S_ISFIFO(st.st_mode) ? 'p'
				       : 0;
	if (!found || (type && found != *ret_type))
		return err_set(e, -EINVAL, "%.255s is not a device of the expected type", host);
	*ret_type = found;
	if (!n->major)
		*ret = st.st_rdev;
	return 0;
}

static void cdi_node_drop(struct spec_linux *l, const char *path)
{
	for (size_t i = l->devices.n; i-- > 0;) {
		struct spec_device *d = &l->devices.v[i];

		if (strcmp(d->path, path) != 0)
			continue;
		free(d->path);
		free(d->type);
		*d = l->devices.v[--l->devices.n];
	}
}

static int cdi_node_apply(const struct cdi_node *n, struct spec *s, struct err *e)
{
	const char *access = str_is_set(n->permissions) ? n->permissions : "rwm";
	bool usable = strcmp(access, "none") != 0;
	dev_t number = 0;
	char type = 0;

	if (usable && access[strspn(access, "rwm")])
		return err_set(e, -EINVAL, "device %.255s has the invalid permissions %.16s",
			       n->path, access);
	if (cdi_node_identify(n, &type, &number, e) < 0)
		return -EINVAL;
	cdi_node_drop(&s->linux_, n->path);
	*LIST_ADD(&s->linux_.devices) =
		(struct spec_device){.path = xstrdup(n->path),
				     .type = xstrndup(&type, 1),
				     .major = major(number),
				     .minor = minor(number),
				     .file_mode = n->file_mode ? *n->file_mode & 07777 : 0666,
				     .uid = n->uid,
				     .gid = n->gid};
	if (usable && type != 'p')
		spec_add_device_rule(s, true, type, major(number), minor(number), access);
	return 0;
}

static void cdi_strs_copy(const struct strs *from, struct spec_strs *to)
{
	STRS_EACH (text, from)
		spec_strs_add(to, text);
}

static int cdi_hook_apply(const struct cdi_hook *h, struct spec_hooks *hooks, struct err *e)
{
	const struct {
		const char *name;
		struct spec_hook_list *list;
	} all[] = {{"prestart", &hooks->prestart},
		   {"createRuntime", &hooks->create_runtime},
		   {"createContainer", &hooks->create_container},
		   {"startContainer", &hooks->start_container},
		   {"poststart", &hooks->poststart},
		   {"poststop", &hooks->poststop}};

	for (size_t i = 0; i < ARRAY_LEN(all); i++) {
		struct spec_hook *hook;

		if (strcmp(h->name, all[i].name) != 0)
			continue;
		hook = LIST_ADD(all[i].list);
		hook->path = xstrdup(h->path);
		hook->timeout = h->timeout ? *h->timeout : SPEC_UNSET;
		cdi_strs_copy(&h->args, &hook->args);
		cdi_strs_copy(&h->env, &hook->env);
		return 0;
	}
	return err_set(e, -EINVAL, "invalid hook name \"%.64s\"", h->name);
}

static bool cdi_json_is_given(const char *raw)
{
	return str_is_set(raw) && strcmp(raw, "null") != 0 && strcmp(raw, "[]") != 0;
}

/* The specification says to ignore group 0. */
static int cdi_gids_apply(const char *raw, struct spec_strs *groups, struct err *e)
{
	json_t *list = json_loads(raw, 0, NULL);
	bool valid = json_is_array(list);

	for (size_t i = 0; valid && i < json_array_size(list); i++) {
		const json_t *gid = json_array_get(list, i);
		auto_free char *text = xasprintf("%lld", (long long)json_integer_value(gid));

		valid = json_is_integer(gid) && json_integer_value(gid) >= 0;
		if (valid && json_integer_value(gid))
			spec_strs_add(groups, text);
	}
	json_decref(list);
	return valid ? 0 : err_set(e, -EINVAL, "additionalGids must be a list of group IDs");
}

int cdi_edits_apply(const struct cdi_edits *edits, struct spec *s, struct spec_strs *groups,
		    struct err *e)
{
	const struct {
		const char *name, *raw;
	} refused[] = {{"intelRdt", edits->intel_rdt},
		       {"netDevices", edits->net_devices},
		       {"deviceCgroupRules", edits->cgroup_rules}};

	for (size_t i = 0; i < ARRAY_LEN(refused); i++)
		if (cdi_json_is_given(refused[i].raw))
			return err_set(e, -ENOSYS, "the edit %s is not supported by this version",
				       refused[i].name);
	STRS_EACH (entry, &edits->env)
		if (cdi_env_apply(entry, &s->process.env, e) < 0)
			return -EINVAL;
	LIST_EACH (node, &edits->nodes)
		if (cdi_node_apply(node, s, e) < 0)
			return -EINVAL;
	LIST_EACH (hook, &edits->hooks)
		if (cdi_hook_apply(hook, &s->hooks, e) < 0)
			return -EINVAL;
	LIST_EACH (m, &edits->mounts)
		cdi_strs_copy(&m->options, &spec_add_mount(s, m->container_path,
							   str_is_set(m->type) ? m->type : "bind",
							   m->host_path, "")
						    ->options);
	return cdi_json_is_given(edits->gids) ? cdi_gids_apply(edits->gids, groups, e) : 0;
}
