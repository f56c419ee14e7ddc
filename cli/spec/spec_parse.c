/*
 * Parsers for structured flag values. See spec_parse.h.
 */
#include "cli/spec/spec_parse.h"

#include <ctype.h>
#include <string.h>
#include <unistd.h>

#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/parse.h"
#include "cli/text.h"

int each_option(const char *text, int (*take)(const char *, const char *, void *, struct err *),
		void *data, struct err *e)
{
	auto_free char *copy = xstrdup(text);
	char *at = copy;
	int rc = 0;

	for (char *key; rc == 0 && (key = text_field_next(&at));) {
		char *value = strchr(key, '=');

		if (value)
			*value++ = 0;
		for (char *p = key; *p; p++)
			*p = (char)tolower((unsigned char)*p);
		rc = take(key, value, data, e);
	}
	return rc;
}

static bool spec_is_one_of(const char *key, const char *a, const char *b, const char *c)
{
	return strcmp(key, a) == 0 || strcmp(key, b) == 0 || strcmp(key, c) == 0;
}

/* Parses a boolean option. A bare key, without a value, is true. */
static int option_bool(const char *key, const char *value, bool *ret, struct err *e)
{
	if (bool_parse(value ? value : "true", ret) < 0)
		return err_set(e, -EINVAL, "invalid value for %s: %.64s", key, value);
	return 0;
}

static struct mount_bind *bind_of(struct mount *m)
{
	m->bind = m->bind ? m->bind : xcalloc(1, sizeof *m->bind);
	return m->bind;
}

static struct mount_volume *volume_of(struct mount *m)
{
	m->volume = m->volume ? m->volume : xcalloc(1, sizeof *m->volume);
	return m->volume;
}

static struct driver *driver_of(struct mount *m)
{
	struct mount_volume *v = volume_of(m);

	v->driver = v->driver ? v->driver : xcalloc(1, sizeof *v->driver);
	return v->driver;
}

static struct mount_tmpfs *tmpfs_of(struct mount *m)
{
	m->tmpfs = m->tmpfs ? m->tmpfs : xcalloc(1, sizeof *m->tmpfs);
	return m->tmpfs;
}

static struct mount_image *image_of(struct mount *m)
{
	m->image = m->image ? m->image : xcalloc(1, sizeof *m->image);
	return m->image;
}

static int spec_unknown(const char *key, const char *value, struct err *e)
{
	return err_set(e, -EINVAL, "unexpected key '%s' in '%s=%s'", key, key, value);
}

static int bind_option(const char *key, const char *value, struct mount *m, struct err *e)
{
	if (strcmp(key, "bind-nonrecursive") == 0)
		return option_bool(key, value, &bind_of(m)->non_recursive, e);
	if (strcmp(key, "bind-create-src") == 0)
		return option_bool(key, value, &bind_of(m)->create_mountpoint, e);
	if (strcmp(key, "bind-propagation") == 0)
		str_set(&bind_of(m)->propagation, value);
	else if (strcmp(key, "bind-recursive") != 0)
		return spec_unknown(key, value, e);
	else if (strcmp(value, "disabled") == 0)
		bind_of(m)->non_recursive = true;
	else if (strcmp(value, "writable") == 0)
		bind_of(m)->read_only_non_recursive = true;
	else if (strcmp(value, "readonly") == 0)
		bind_of(m)->read_only_force_recursive = true;
	else if (strcmp(value, "enabled") != 0)
		return err_set(e, -EINVAL,
			       "invalid value for bind-recursive: %s (must be \"enabled\", "
			       "\"disabled\", \"writable\", or \"readonly\")",
			       value);
	return 0;
}

static int volume_option(const char *key, const char *value, struct mount *m, struct err *e)
{
	if (strcmp(key, "volume-nocopy") == 0)
		return option_bool(key, value, &volume_of(m)->no_copy, e);
	if (strcmp(key, "volume-label") == 0)
		label_put(&volume_of(m)->labels, value);
	else if (strcmp(key, "volume-subpath") == 0)
		str_set(&volume_of(m)->subpath, value);
	else if (strcmp(key, "volume-driver") == 0)
		str_set(&driver_of(m)->name, value);
	else if (strcmp(key, "volume-opt") == 0)
		label_put(&driver_of(m)->options, value);
	else
		return spec_unknown(key, value, e);
	return 0;
}

static int spec_tmpfs_option(const char *key, const char *value, struct mount *m, struct err *e)
{
	char *end;

	if (strcmp(key, "tmpfs-size") == 0) {
		if (size_parse(value, SIZE_DECIMAL, &tmpfs_of(m)->size_bytes) < 0)
			return err_set(e, -EINVAL, "invalid value for tmpfs-size: %s", value);
	} else if (strcmp(key, "tmpfs-mode") == 0) {
		tmpfs_of(m)->mode = (uint32_t)strtoul(value, &end, 8);
		if (*end || end == value)
			return err_set(e, -EINVAL, "invalid value for tmpfs-mode: %s", value);
	} else {
		return spec_unknown(key, value, e);
	}
	return 0;
}

/* Removes the last component of an absolute path. */
static void spec_path_up(struct buf *path)
{
	const char *text = buf_text(path);

	buf_cut(path, (size_t)(strrchr(text, '/') - text));
}

char *path_from_here(const char *text)
{
	auto_free char *rest = xstrdup(text);
	auto_free char *here = *text == '.' ? getcwd(NULL, 0) : NULL;
	auto_buf path = BUF_INIT(LIMIT_JSON_BODY);
	char *save = NULL;

	if (!here)
		return xstrdup(text);
	(void)buf_adds(&path, strcmp(here, "/") == 0 ? "" : here);
	for (char *part = strtok_r(rest, "/", &save); part; part = strtok_r(NULL, "/", &save)) {
		if (strcmp(part, "..") != 0)
			(void)buf_addf(&path, "%s%s", strcmp(part, ".") == 0 ? "" : "/",
				       strcmp(part, ".") == 0 ? "" : part);
		else if (path.len)
			spec_path_up(&path);
	}
	return xstrdup(path.len ? buf_text(&path) : "/");
}

static void source_set(struct mount *m, const char *value)
{
	auto_free char *path = path_from_here(value);

	str_set(&m->source, path);
}

static int spec_mount_option(const char *key, const char *value, void *data, struct err *e)
{
	struct mount *m = data;

	if (spec_is_one_of(key, "readonly", "ro", "ro"))
		return option_bool(key, value, &m->read_only, e);
	if (!value && spec_is_one_of(key, "volume-nocopy", "bind-nonrecursive", "bind-create-src"))
		value = "true";
	if (!value)
		return err_set(e, -EINVAL, "invalid field '%s' must be a key=value pair", key);
	if (strcmp(key, "type") == 0)
		str_set(&m->type, value);
	else if (spec_is_one_of(key, "source", "src", "src"))
		source_set(m, value);
	else if (strcmp(key, "consistency") == 0)
		str_set(&m->consistency, value);
	else if (spec_is_one_of(key, "target", "dst", "destination"))
		str_set(&m->target, value);
	else if (strcmp(key, "image-subpath") == 0)
		str_set(&image_of(m)->subpath, value);
	else if (strncmp(key, "bind-", 5) == 0)
		return bind_option(key, value, m, e);
	else if (strncmp(key, "volume-", 7) == 0)
		return volume_option(key, value, m, e);
	else
		return spec_tmpfs_option(key, value, m, e);
	return 0;
}

int mount_parse(const char *text, struct mount *ret, struct err *e)
{
	int rc = each_option(text, spec_mount_option, ret, e);

	if (rc < 0)
		return err_wrap(e, "invalid mount \"%s\"", text);
	if (!ret->type)
		ret->type = xstrdup("volume");
	if (!ret->target)
		return err_set(e, -EINVAL, "invalid mount \"%s\": target is required", text);
	return 0;
}

static int network_option(const char *key, const char *value, void *data, struct err *e)
{
	struct network_attachment *n = data;

	if (value && strcmp(key, "name") == 0) {
		str_set(&n->target, value);
	} else if (value && strcmp(key, "alias") == 0) {
		strs_add(&n->aliases, value);
	} else if (value && strcmp(key, "driver-opt") == 0) {
		label_put(&n->driver_opts, value);
	} else {
		return err_set(e, -EINVAL,
			       "invalid field %s: valid fields are name, alias and driver-opt",
			       key);
	}
	return 0;
}

int network_parse(const char *text, struct network_attachment *ret, struct err *e)
{
	if (!strchr(text, '=')) {
		str_set(&ret->target, text);
		return 0;
	}
	if (each_option(text, network_option, ret, e) < 0)
		return err_wrap(e, "invalid network \"%s\"", text);
	if (!ret->target)
		return err_set(e, -EINVAL, "invalid network \"%s\": name is required", text);
	return 0;
}

struct file_request {
	char *name;
	struct file_target *file;
};

static int file_option(const char *key, const char *value, void *data, struct err *e)
{
	struct file_request *w = data;
	char *end;

	if (!value)
		return err_set(e, -EINVAL, "invalid field '%s' must be a key=value pair", key);
	if (spec_is_one_of(key, "source", "src", "src")) {
		str_set(&w->name, value);
	} else if (strcmp(key, "target") == 0) {
		str_set(&w->file->name, value);
	} else if (strcmp(key, "uid") == 0) {
		str_set(&w->file->uid, value);
	} else if (strcmp(key, "gid") == 0) {
		str_set(&w->file->gid, value);
	} else if (strcmp(key, "mode") == 0) {
		/* base 0 as in docker: "0400" is octal */
		w->file->mode = (uint32_t)strtoul(value, &end, 0);
		if (end == value || *end || w->file->mode > 07777)
			return err_set(e, -EINVAL, "invalid mode specified: %s", value);
	} else {
		return err_set(e, -EINVAL, "invalid field in request: %s", key);
	}
	return 0;
}

int file_parse(const char *text, char **ret_name, struct file_target *ret, struct err *e)
{
	struct file_request w = {.file = ret};
	int rc = 0;

	ret->mode = 0444;
	str_set(&ret->uid, "0");
	str_set(&ret->gid, "0");
	if (strchr(text, '=') || strchr(text, ','))
		rc = each_option(text, file_option, &w, e);
	else
		w.name = xstrdup(text);
	if (rc == 0 && !w.name)
		rc = err_set(e, -EINVAL, "source is required");
	if (rc < 0) {
		free(w.name);
		return err_wrap(e, "invalid value \"%s\"", text);
	}
	if (!ret->name)
		ret->name = xstrdup(w.name);
	*ret_name = w.name;
	return 0;
}

static int port_number(const char *text, uint32_t *ret)
{
	char *end;
	unsigned long v = strtoul(text, &end, 10);

	if (strchr("0123456789", *text) == NULL || !*text || *end || v > 65535)
		return -EINVAL;
	*ret = (uint32_t)v;
	return 0;
}

static int port_option(const char *key, const char *value, void *data, struct err *e)
{
	struct port_config *p = data;
	int rc = -EINVAL;

	if (value && strcmp(key, "protocol") == 0)
		rc = port_protocol_parse(value, &p->protocol);
	else if (value && strcmp(key, "mode") == 0 &&
		 (strcmp(value, "host") == 0 || strcmp(value, "ingress") == 0)) {
		p->mode = *value == 'h' ? PUBLISH_HOST : PUBLISH_INGRESS;
		rc = 0;
	} else if (value && spec_is_one_of(key, "target", "target", "target"))
		rc = port_number(value, &p->target);
	else if (value && strcmp(key, "published") == 0)
		rc = port_number(value, &p->published);
	return rc < 0 ? err_set(e, rc, "invalid field %s=%s", key, str_or_empty(value)) : 0;
}

/* Parses "8080:80/udp", "80", "8080-8082:80-82" or "8080-8082:80" (three ports, one target). */
static int spec_port_short(const char *text, struct endpoint_spec *ret)
{
	auto_free char *copy = xstrdup(text);
	char *slash = strchr(copy, '/');
	char *colon = strchr(copy, ':');
	enum port_protocol protocol = 0;
	uint16_t p1 = 0, p2 = 0, t1, t2;
	int n;

	if (slash)
		*slash = 0;
	if (colon)
		*colon = 0;
	if (slash && port_protocol_parse(slash + 1, &protocol) < 0)
		return -EINVAL;
	if (port_range_parse(colon ? colon + 1 : copy, NULL, &t1, &t2) < 0 ||
	    (colon && port_range_parse(copy, NULL, &p1, &p2) < 0) || !t1)
		return -EINVAL;
	n = 1 + (t1 == t2 ? p2 - p1 : t2 - t1);
	if (colon && p2 - p1 + 1 != n)
		return -EINVAL;
	for (int i = 0; i < n; i++)
		*LIST_ADD(&ret->ports) = (struct port_config){.protocol = protocol,
							      .target = t1 == t2 ? t1 : t1 + i,
							      .published = colon ? p1 + i : 0};
	return 0;
}

int port_parse(const char *text, struct endpoint_spec *ret, struct err *e)
{
	struct port_config p = {0};
	int rc;

	if (!strchr(text, '=')) {
		rc = spec_port_short(text, ret);
		return rc < 0 ? err_set(e, rc,
					"invalid port \"%s\": it must be like 8080:80/tcp, "
					"8080-8082:80-82 or published=8080,target=80",
					text)
			      : 0;
	}
	rc = each_option(text, port_option, &p, e);
	if (rc < 0)
		return err_wrap(e, "invalid port \"%s\"", text);
	if (!p.target)
		return err_set(e, -EINVAL, "invalid port \"%s\": target is required", text);
	*LIST_ADD(&ret->ports) = p;
	return 0;
}

int ulimit_parse(const char *text, struct ulimit *ret, struct err *e)
{
	long long soft;
	long long hard;
	int used = 0;
	const char *sign = strchr(text, '=');
	int n = sign ? sscanf(sign + 1, "%lld%n:%lld%n", &soft, &used, &hard, &used) : 0;

	if (n < 1 || sign[1 + used])
		return err_set(e, -EINVAL,
			       "invalid ulimit argument: %s; it must be like nofile=1024:2048",
			       text);
	ret->name = xstrndup(text, (size_t)(sign - text));
	ret->soft = soft;
	ret->hard = n == 2 ? hard : soft;
	return 0;
}

void env_add(struct strs *env, const char *text)
{
	const char *own = strchr(text, '=') ? NULL : getenv(text);
	auto_free char *whole = own ? xasprintf("%s=%s", text, own) : NULL;

	strs_add(env, whole ? whole : text);
}

void label_put(struct strmap *m, const char *text)
{
	const char *sign = strchr(text, '=');
	auto_free char *key = sign ? xstrndup(text, (size_t)(sign - text)) : xstrdup(text);

	strmap_set(m, key, sign ? sign + 1 : "");
}
