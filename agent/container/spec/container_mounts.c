/*
 * Parses the mounts in a container request.
 *
 * The functions are pure, except that anonymous volumes get random names. See container_spec.h.
 */
#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "agent/container/spec/container_check.h"
#include "agent/container/spec/container_spec.h"
#include "agent/engine/engine_impl.h"
#include "agent/volume/volume_local.h"
#include "agent/volume/volume_plugin.h"
#include "base/id.h"
#include "base/path/path_pattern.h"
#include "base/strset.h"
#include "model/service/mount.h"

/*
 * Returns the donor's request for an inherited mount. If the donor used -v, it is empty, except
 * that an anonymous volume has its type.
 */
static const struct mount *mount_inherited(const struct container *c,
					   const struct container_mount *m)
{
	return (size_t)(m - c->mounts.v) >= c->host.binds.n + c->host.mounts.n
		       ? MAP_GET(&c->inherited, m->destination)
		       : NULL;
}

/* Decides by the request, because a user may also choose a name of 64 hex digits. */
bool container_mount_is_anonymous(const struct container *c, const struct container_mount *m)
{
	size_t n = m->name ? strlen(m->name) : 0;

	if (!n || mount_inherited(c, m))
		return false;
	STRS_EACH (bind, &c->host.binds)
		if (strncmp(bind, m->name, n) == 0 && bind[n] == ':')
			return false;
	LIST_EACH (requested, &c->host.mounts)
		if (requested->source && strcmp(requested->source, m->name) == 0)
			return false;
	return true;
}

bool container_mount_is_inherited(const struct container *c, const struct container_mount *m)
{
	return mount_inherited(c, m) != NULL;
}

bool container_mount_is_disposable(const struct container *c, const struct container_mount *m)
{
	const struct mount *from = mount_inherited(c, m);

	if (!from)
		return container_mount_is_anonymous(c, m);
	return m->name && str_is_set(from->type) && !str_is_set(from->source);
}

/* A target must be absolute, and must be below the root. */
static int check_target(const char *target, struct err *e)
{
	auto_free char *parent = xasprintf("%s/..", str_or_empty(target));

	if (!target || target[0] != '/')
		return err_set(e, -EINVAL,
			       "invalid mount: the path '%.255s' in the container is not absolute",
			       str_or_empty(target));
	if (path_escapes(target))
		return err_set(e, -EINVAL, "invalid mount: %.255s leads outside the container",
			       target);
	if (path_escapes(parent))
		return err_set(e, -EINVAL, "invalid mount: destination can't be '/'");
	return 0;
}

/* Normalizes "//a//b/" to "/a/b". The caller frees the result. */
static char *clean(const char *path)
{
	char *ret = xmalloc(strlen(path) + 2);
	size_t n = 0;

	while (*(path += strspn(path, "/"))) {
		size_t part = strcspn(path, "/");

		ret[n++] = '/';
		memcpy(ret + n, path, part);
		n += part;
		path += part;
	}
	if (!n)
		ret[n++] = '/';
	ret[n] = '\0';
	return ret;
}

/* Like clean(), but also resolves "..", which in a source could follow a symbolic link. */
static char *clean_target(const char *path)
{
	auto_free char *absolute = clean(path);

	return strstr(absolute, "/..") && !path_escapes(absolute) ? path_normalize(absolute)
								  : TAKE_PTR(absolute);
}

static int mounts_add(struct container *c, struct strset *taken, const char *target,
		      struct container_mount **ret, struct err *e)
{
	auto_free char *destination = NULL;
	int rc = check_target(target, e);

	if (rc < 0)
		return rc;
	destination = clean_target(target);
	if (!strset_add(taken, destination, strlen(destination)))
		return err_set(e, -EINVAL, "Duplicate mount point: %.255s", destination);
	*ret = LIST_ADD(&c->mounts);
	(*ret)->destination = TAKE_PTR(destination);
	(*ret)->rw = true;
	(*ret)->mode = xstrdup("");
	(*ret)->propagation = xstrdup("");
	return 0;
}

static int set_source(struct container_mount *m, const char *source, const char *root,
		      struct err *e)
{
	char id[ID_HOST_LEN + 1];
	int rc;

	if (source && source[0] == '/') {
		m->type = xstrdup("bind");
		m->source = clean(source);
		str_set(&m->propagation, "rprivate");
		return 0;
	}
	if (!source || !*source) {
		id_host(id);
		source = id;
	}
	/* container_volumes_make() finds the driver, and applies the rules for local names. */
	rc = plugin_volume_name_is_valid(source) ? 0 : volume_name_check(source, e);
	if (rc < 0)
		return rc;
	m->type = xstrdup("volume");
	m->name = xstrdup(source);
	m->driver = xstrdup("local");
	m->source = xasprintf("%s/%s/_data", root, source);
	return 0;
}

/*
 * The kinds of bind option. LABEL (SELinux) and CONSISTENCY (Docker Desktop) have no effect.
 * container_volumes.c reads COPY from the stored mode.
 */
enum option_kind { ACCESS, LABEL, CONSISTENCY, COPY, PROPAGATION, OPTION_KINDS };
static const struct {
	const char *name;
	enum option_kind kind;
} bind_words[] = {
	{"rw", ACCESS},
	{"ro", ACCESS},
	{"z", LABEL},
	{"Z", LABEL},
	{"cached", CONSISTENCY},
	{"delegated", CONSISTENCY},
	{"consistent", CONSISTENCY},
	{"default", CONSISTENCY},
	{"nocopy", COPY},
	{"private", PROPAGATION},
	{"rprivate", PROPAGATION},
	{"slave", PROPAGATION},
	{"rslave", PROPAGATION},
	{"shared", PROPAGATION},
	{"rshared", PROPAGATION},
};

static int option_kind(const char *name)
{
	for (size_t i = 0; i < ARRAY_LEN(bind_words); i++)
		if (strcmp(bind_words[i].name, name) == 0)
			return (int)bind_words[i].kind;
	return -EINVAL;
}

/* As in Docker, each kind may appear only once, so "ro,rw" is an error. */
static int mounts_set_options(struct container_mount *m, const char *options, struct err *e)
{
	auto_free char *text = xstrdup(options);
	bool seen[OPTION_KINDS] = {false};
	char *save = NULL;

	str_set(&m->mode, options);
	for (char *o = strtok_r(text, ",", &save); o; o = strtok_r(NULL, ",", &save)) {
		int kind = option_kind(o);

		if (kind < 0 || seen[kind])
			return err_set(e, -EINVAL, "invalid mode: %.128s", options);
		seen[kind] = true;
		if (kind == ACCESS)
			m->rw = strcmp(o, "rw") == 0;
		else if (kind == PROPAGATION)
			str_set(&m->propagation, o);
	}
	return 0;
}

static bool has_option_kind(const char *options, enum option_kind kind)
{
	auto_free char *text = xstrdup(options);
	char *rest = text;

	while (rest)
		if (option_kind(strsep(&rest, ",")) == (int)kind)
			return true;
	return false;
}

int container_inherit_mode_read(const char *options, bool *ret_rw, struct err *e)
{
	struct container_mount m = {.rw = true};
	int rc = has_option_kind(options, COPY) || has_option_kind(options, PROPAGATION)
			 ? err_set(e, -EINVAL, "invalid mode: %.128s", options)
			 : mounts_set_options(&m, options, e);

	*ret_rw = m.rw;
	free(m.mode);
	return container_field_error(rc, "HostConfig.VolumesFrom", e);
}

/* Parses "SOURCE:TARGET[:OPTIONS]" or "TARGET". */
static int add_bind(struct container *c, struct strset *taken, const char *bind, const char *root,
		    struct err *e)
{
	auto_free char *text = xstrdup(bind);
	char *target = strchr(text, ':');
	char *options = NULL;
	struct container_mount *m;
	int rc;

	if (target) {
		*target++ = '\0';
		options = strchr(target, ':');
		if (options)
			*options++ = '\0';
	}
	if ((target && !*text) || (options && strchr(options, ':')))
		return err_set(e, -EINVAL, "invalid volume specification: '%.255s'", bind);
	rc = mounts_add(c, taken, target ? target : text, &m, e);
	if (rc == 0)
		rc = set_source(m, target ? text : NULL, root, e);
	return rc == 0 && options ? mounts_set_options(m, options, e) : rc;
}

static int add_mount(struct container *c, struct strset *taken, const struct mount *in,
		     const char *root, struct err *e)
{
	const char *type = str_or_empty(in->type);
	bool bind = strcmp(type, "bind") == 0;
	struct container_mount *m = NULL;
	int rc = mount_check(in, e);

	if (rc < 0)
		return rc;
	rc = mounts_add(c, taken, in->target, &m, e);
	if (rc < 0)
		return rc;
	assert(m);
	m->rw = !in->read_only;
	if (strcmp(type, "tmpfs") == 0) {
		m->type = xstrdup("tmpfs");
		m->source = xstrdup("");
		return 0;
	}
	if (strcmp(type, "image") == 0) {
		m->type = xstrdup("image");
		m->source = xstrdup(
			in->source); /* container_images_resolve() replaces it with the ID */
		m->rw = false;
		return 0;
	}
	rc = set_source(m, in->source, root, e);
	if (rc == 0 && bind && in->bind && str_is_set(in->bind->propagation))
		str_set(&m->propagation, in->bind->propagation);
	return rc;
}

void container_mounts_inherit(struct container *c, const struct container *donor, bool rw)
{
	LIST_EACH (m, &donor->mounts) {
		const struct mount *requested = container_mount_request(donor, m);
		struct container_mount *copy;
		struct mount *request;

		if (strcmp(m->type, "tmpfs") == 0)
			continue;
		/* The request has options, such as a subpath, that limit what the mount exposes. */
		request = MAP_PUT(&c->inherited, m->destination);
		table_done(&mount_table, request);
		*request = (struct mount){0};
		if (requested)
			table_copy(&mount_table, request, requested);
		else if (container_mount_is_disposable(donor, m))
			request->type = xstrdup("volume");
		copy = table_dup(&container_mount_table, m);
		copy->rw = m->rw && rw;
		str_set(&copy->mode, "");
		*LIST_ADD(&c->mounts) = *copy;
		free(copy);
	}
}

/*
 * Adds the paths of HostConfig.Tmpfs to `taken`, which borrows them from `storage`. Another mount
 * there would hide the tmpfs.
 */
static int add_tmpfs(const struct container *c, struct strset *taken, struct strs *storage,
		     struct err *e)
{
	auto_strset paths = {0};

	LIST_EACH (tmpfs, &c->host.tmpfs) {
		char *at = clean_target(tmpfs->key);

		*LIST_ADD(storage) = at;
		(void)strset_add(&paths, at, strlen(at));
		(void)strset_add(taken, at, strlen(at));
	}
	LIST_EACH (m, &c->mounts)
		if (strcmp(m->type, "tmpfs") != 0 &&
		    strset_has(&paths, m->destination, strlen(m->destination)))
			return err_set(
				e, -EINVAL,
				"Duplicate mount point: %.255s is both a tmpfs and a %s mount",
				m->destination, m->type);
	return 0;
}

/* Moves the mounts into c->mounts, or frees them. For one destination, the last donor wins. */
static void add_inherited(struct container *c, struct strset *taken, struct container_mount *v,
			  size_t n)
{
	while (n-- > 0) {
		const char *at = v[n].destination;

		if (strset_add(taken, at, strlen(at)))
			*LIST_ADD(&c->mounts) = v[n];
		else
			table_done(&container_mount_table, &v[n]);
	}
}

int container_mounts_make(struct container *c, const char *volumes_root, struct err *e)
{
	CLEANUP(strs_done) struct strs tmpfs_paths = {0};
	auto_strset taken = {0}; /* the destinations that are in use */
	auto_free struct container_mount *inherited = TAKE_PTR(c->mounts.v);
	size_t n_inherited = c->mounts.n;
	int rc = 0;

	c->mounts.n = 0;
	c->tmpfs_as_image = true;
	for (size_t i = 0; rc == 0 && i < c->host.binds.n; i++)
		rc = container_field_error(add_bind(c, &taken, c->host.binds.v[i], volumes_root, e),
					   "HostConfig.Binds", e);
	for (size_t i = 0; rc == 0 && i < c->host.mounts.n; i++)
		rc = add_mount(c, &taken, &c->host.mounts.v[i], volumes_root, e);
	if (rc == 0)
		rc = add_tmpfs(c, &taken, &tmpfs_paths, e);
	add_inherited(c, &taken, inherited, n_inherited);
	for (size_t i = 0; rc == 0 && i < c->config.volumes.n; i++) {
		auto_free char *at = clean_target(c->config.volumes.v[i]);
		struct container_mount *m;

		if (strset_has(&taken, at, strlen(at)))
			continue;
		rc = mounts_add(c, &taken, at, &m, e);
		(void)container_field_error(rc, "Config.Volumes", e);
		if (rc == 0)
			rc = set_source(m, NULL, volumes_root, e);
	}
	return rc;
}

bool container_paths_overlap(const char *a, const char *b)
{
	size_t n = MIN_OF(strlen(a), strlen(b));

	return strncmp(a, b, n) == 0 && (n == 1 || a[n] == b[n] || a[n] == '/' || b[n] == '/');
}

void container_mounts_adjust(struct container *c, const char *data_root, struct strs *warnings)
{
	auto_free char *root = clean(data_root);

	for (size_t i = 0; i < c->host.binds.n + c->host.mounts.n; i++) {
		struct container_mount *m = &c->mounts.v[i];
		const struct mount *requested = container_mount_request(c, m);
		bool bind = strcmp(m->type, "bind") == 0;
		bool chosen =
			has_option_kind(m->mode, PROPAGATION) ||
			(requested && requested->bind && str_is_set(requested->bind->propagation));
		const char *problem = NULL;

		if (bind && has_option_kind(m->mode, COPY))
			problem = "nocopy applies only to volumes";
		else if (!bind && chosen)
			problem = "a propagation mode is meant for bind mounts";
		if (bind && container_paths_overlap(m->source, root)) {
			if (!chosen)
				str_set(&m->propagation, "rslave");
			else if (strncmp(m->propagation, "rs", 2) != 0)
				problem = "its source overlaps the data root, so it can keep other "
					  "containers' volumes mounted; use the propagation mode "
					  "rslave or rshared";
		}
		if (problem)
			*LIST_ADD(warnings) =
				xasprintf("HostConfig.%s: the mount on %.255s: %s",
					  requested ? "Mounts" : "Binds", m->destination, problem);
	}
}

/* c->mounts lists HostConfig.Binds first and then HostConfig.Mounts, each in request order. */
const struct mount *container_mount_request(const struct container *c,
					    const struct container_mount *m)
{
	size_t at = (size_t)(m - c->mounts.v);
	auto_free char *target = NULL;
	const struct mount *requested = mount_inherited(c, m);

	if (at >= c->host.binds.n && at - c->host.binds.n < c->host.mounts.n)
		requested = &c->host.mounts.v[at - c->host.binds.n];
	target = requested && requested->target ? clean_target(requested->target) : NULL;
	return target && strcmp(target, m->destination) == 0 ? requested : NULL;
}

const char *container_mount_subpath(const struct container *c, const struct container_mount *m)
{
	const struct mount *requested = container_mount_request(c, m);
	const char *subpath = NULL;

	if (requested && requested->volume && strcmp(m->type, "volume") == 0)
		subpath = requested->volume->subpath;
	else if (requested && requested->image)
		subpath = requested->image->subpath;
	return str_is_set(subpath) ? subpath : NULL;
}
