/*
 * The --mount flag of RUN. This follows "RUN --mount" in the Dockerfile reference.
 */
#include <ctype.h>
#include <string.h>

#include "base/parse.h"
#include "base/text/typo.h"
#include "builder/plan/planner.h"

#define MODE_MAX 07777

enum option {
	OPTION_TYPE,
	OPTION_FROM,
	OPTION_SOURCE,
	OPTION_TARGET,
	OPTION_READONLY,
	OPTION_READWRITE,
	OPTION_REQUIRED,
	OPTION_ID,
	OPTION_ENV,
	OPTION_SHARING,
	OPTION_SIZE,
	OPTION_MODE,
	OPTION_UID,
	OPTION_GID,
	OPTION_COUNT,
};

#define BIND (1u << PLAN_MOUNT_BIND)
#define CACHE (1u << PLAN_MOUNT_CACHE)
#define TMPFS (1u << PLAN_MOUNT_TMPFS)
#define SECRET (1u << PLAN_MOUNT_SECRET)
#define SSH (1u << PLAN_MOUNT_SSH)
#define ANY (BIND | CACHE | TMPFS | SECRET | SSH)

/* The types are those for which BuildKit accepts the key, even if it has no effect there. */
static const struct key {
	const char *name;
	enum option option;
	unsigned types;
} keys[] = {
	{"type", OPTION_TYPE, ANY},
	{"from", OPTION_FROM, ANY & ~SECRET},
	{"source", OPTION_SOURCE, ANY & ~SSH},
	{"src", OPTION_SOURCE, ANY & ~SSH},
	{"target", OPTION_TARGET, ANY},
	{"dst", OPTION_TARGET, ANY},
	{"destination", OPTION_TARGET, ANY},
	{"readonly", OPTION_READONLY, ANY},
	{"ro", OPTION_READONLY, ANY},
	{"readwrite", OPTION_READWRITE, ANY},
	{"rw", OPTION_READWRITE, ANY},
	{"required", OPTION_REQUIRED, SECRET | SSH},
	{"id", OPTION_ID, ANY},
	{"env", OPTION_ENV, SECRET},
	{"sharing", OPTION_SHARING, CACHE},
	{"size", OPTION_SIZE, TMPFS},
	{"mode", OPTION_MODE, CACHE | SECRET | SSH},
	{"uid", OPTION_UID, CACHE | SECRET | SSH},
	{"gid", OPTION_GID, CACHE | SECRET | SSH},
};

static const uint32_t default_modes[] = {
	[PLAN_MOUNT_CACHE] = 0755,
	[PLAN_MOUNT_TMPFS] = 01777,
	[PLAN_MOUNT_SECRET] = 0400,
	[PLAN_MOUNT_SSH] = 0600,
};

/* The expanded value of each option, or NULL. */
struct options {
	char *values[OPTION_COUNT];
};

static void options_done(struct options *o)
{
	for (size_t i = 0; i < OPTION_COUNT; i++)
		free(o->values[i]);
}

/* Returns the next field of a CSV record, and advances `*at` past it. The caller frees it. */
static char *field_next(const char **at)
{
	const char *start = *at + (**at == '"');
	size_t n = strcspn(start, start == *at ? "," : "\"");

	*at = start + n + (start[n] == '"');
	*at += **at == ',';
	return xstrndup(start, n);
}

static int key_unknown(const char *name, struct err *e)
{
	const char *near = NULL;
	size_t best = TYPO_FAR;

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		if (typo_nearer(name, keys[i].name, &best))
			near = keys[i].name;
	return err_suggest(e, err_set(e, -EINVAL, "unexpected key '%.60s' in --mount", name), near);
}

/* Stores "key[=value]". This modifies `field`. */
static int field_read(struct planner *p, char *field, struct options *o)
{
	char *equals = strchr(field, '=');
	const struct key *key = keys;
	enum option option;

	if (equals)
		*equals = '\0';
	while (key < keys + ARRAY_LEN(keys) && strcasecmp(key->name, field) != 0)
		key++;
	if (key == keys + ARRAY_LEN(keys))
		return key_unknown(field, p->e);
	option = key->option;
	if (!equals && option != OPTION_READONLY && option != OPTION_READWRITE &&
	    option != OPTION_REQUIRED)
		return err_set(p->e, -EINVAL, "the mount option %s needs a value; write %s=VALUE",
			       key->name, key->name);
	if (option == OPTION_READONLY || option == OPTION_READWRITE) /* the last of them decides */
		str_set(&o->values[OPTION_READWRITE], NULL);
	str_set(&o->values[option], equals ? equals + 1 : "true");
	if (!equals || option == OPTION_FROM)
		return 0;
	str_set(&o->values[option], NULL);
	return planner_expand(p, equals + 1, &o->values[option]);
}

/* Returns the index of `value` among the names, 0 if it is NULL, or -EINVAL. */
static int choice_find(const char *what, char *value, const char *const *names, size_t n,
		       struct err *e)
{
	if (!value)
		return 0;
	for (char *c = value; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	for (size_t i = 0; i < n; i++)
		if (strcmp(names[i], value) == 0)
			return (int)i;
	return err_suggest(e, err_set(e, -EINVAL, "unsupported %s \"%.60s\"", what, value),
			   typo_nearest(value, names, n));
}

static int number_parse(const char *text, int base, uint32_t max, uint32_t *ret)
{
	char *end;
	unsigned long long value = strtoull(text, &end, base);

	if (!isdigit((unsigned char)*text) || *end || value > max)
		return -EINVAL;
	*ret = (uint32_t)value;
	return 0;
}

/* Parses the value of an option that is a number or a Boolean. */
static int scalar_parse(enum option option, const char *value, struct plan_mount *m)
{
	bool writable = false;
	int rc;

	switch (option) {
	case OPTION_READONLY:
		return bool_parse(value, &m->read_only);
	case OPTION_READWRITE:
		rc = bool_parse(value, &writable);
		m->read_only = !writable;
		return rc;
	case OPTION_REQUIRED:
		return bool_parse(value, &m->required);
	case OPTION_SIZE:
		return size_parse(value, SIZE_DECIMAL, &m->size);
	case OPTION_MODE:
		return number_parse(value, 8, MODE_MAX, &m->mode);
	case OPTION_UID:
		return number_parse(value, 10, UINT32_MAX, &m->uid);
	case OPTION_GID:
		return number_parse(value, 10, UINT32_MAX, &m->gid);
	default:
		return 0;
	}
}

static int scalars_set(const struct options *o, struct plan_mount *m, struct err *e)
{
	int rc = choice_find("mount type", o->values[OPTION_TYPE], plan_mount_types,
			     ARRAY_LEN(plan_mount_types), e);

	if (rc < 0)
		return rc;
	m->type = (enum plan_mount_type)rc;
	m->mode = default_modes[m->type];
	m->read_only = m->type != PLAN_MOUNT_CACHE && m->type != PLAN_MOUNT_TMPFS;
	for (const struct key *key = keys; key < keys + ARRAY_LEN(keys); key++) {
		const char *value = o->values[key->option];

		if (value && !(key->types & 1u << m->type))
			return err_set(e, -EINVAL, "unexpected key '%s' for mount type '%s'",
				       key->name, plan_mount_types[m->type]);
		if (value && scalar_parse(key->option, value, m) < 0)
			return err_set(e, -EINVAL, "invalid value for the mount option %s: %.60s",
				       key->name, value);
	}
	rc = choice_find("sharing value", o->values[OPTION_SHARING], plan_sharing_modes,
			 ARRAY_LEN(plan_sharing_modes), e);
	if (rc < 0)
		return rc;
	m->sharing = (enum cache_sharing)rc;
	return 0;
}

static const char *value_or(const struct options *o, enum option option, const char *fallback)
{
	return str_is_set(o->values[option]) ? o->values[option] : fallback;
}

static int secret_set(const struct options *o, struct plan_mount *m, struct err *e)
{
	const char *id = value_or(o, OPTION_SOURCE, value_or(o, OPTION_ID, NULL));
	auto_free char *id_path = NULL;

	if (value_or(o, OPTION_SOURCE, NULL) && value_or(o, OPTION_ID, NULL))
		return err_set(e, -EINVAL,
			       "a secret mount takes either id or source, but not both");
	if (!id && !m->target)
		return err_set(e, -EINVAL, "a secret mount needs an id or a target");
	m->id = xstrdup(id ? id : strrchr(m->target, '/') + 1);
	m->env = xstrdup(value_or(o, OPTION_ENV, NULL));
	if (m->env && strchr(m->env, '='))
		return err_set(e, -EINVAL, "invalid variable name for a secret: %.60s", m->env);
	if (m->target || m->env)
		return 0;
	id_path = config_path(NULL, m->id);
	if (!id_path[1])
		return err_set(e, -EINVAL, "the secret %.60s needs a target", m->id);
	m->target = xasprintf("/run/secrets%s", strrchr(id_path, '/'));
	return 0;
}

static void ssh_set(const struct options *o, const struct plan_run *run, struct plan_mount *m)
{
	size_t index = 0;

	m->id = xstrdup(value_or(o, OPTION_ID, "default"));
	for (const struct plan_mount *other = run->mounts.v; other < m; other++)
		index += other->type == PLAN_MOUNT_SSH;
	if (!m->target)
		m->target = xasprintf("/run/buildkit/ssh_agent.%zu", index);
}

/* Sets the input of a bind mount, or the ID and the initial content of a cache. */
static int input_set(struct planner *p, const struct draft *d, const struct options *o,
		     struct plan_mount *m)
{
	const char *from = value_or(o, OPTION_FROM, NULL);
	int rc;

	m->source = config_path(NULL, value_or(o, OPTION_SOURCE, "/"));
	if (m->type == PLAN_MOUNT_CACHE) {
		const char *space = strmap_get(&p->request->args, "BUILDKIT_CACHE_MOUNT_NS");
		const char *written = value_or(o, OPTION_TARGET, ".");
		auto_free char *target = config_path(NULL, written);
		const char *name = target;

		/* As in BuildKit, a relative target names the same cache in every directory. */
		if (*written != '/')
			name = target[1] ? target + 1 : ".";
		m->id = xasprintf("%s%s%s", str_or_empty(space), str_is_set(space) ? "/" : "",
				  value_or(o, OPTION_ID, name));
		if (!from && !m->source[1])
			str_set(&m->source, NULL);
		if (!from)
			return 0;
		m->uid = o->values[OPTION_UID] ? m->uid : PLAN_FROM_SOURCE;
		m->gid = o->values[OPTION_GID] ? m->gid : PLAN_FROM_SOURCE;
		m->mode = o->values[OPTION_MODE] ? m->mode : PLAN_FROM_SOURCE;
	}
	rc = input_find(p, d, from, &m->input);
	if (rc != 0)
		return rc;
	input_read(p, m->input, m->source);
	return 0;
}

int mount_plan(struct planner *p, const struct draft *d, const char *flag, struct plan_run *run)
{
	const char *cwd = d->stage.config.config.working_dir;
	CLEANUP(options_done) struct options o = {0};
	struct plan_mount *m = LIST_ADD(&run->mounts);
	int rc =
		lexer_spend(&p->lexer, sizeof *m + strlen(str_or_empty(cwd)) + run->mounts.n, p->e);

	while (rc == 0 && *flag) {
		auto_free char *field = field_next(&flag);

		rc = field_read(p, field, &o);
	}
	if (rc == 0)
		rc = scalars_set(&o, m, p->e);
	if (rc < 0)
		return rc;
	if (value_or(&o, OPTION_TARGET, NULL))
		m->target = config_path(cwd, o.values[OPTION_TARGET]);
	if (m->target && !m->target[1])
		return err_set(p->e, -EINVAL,
			       "invalid mount target \"/\"; choose a directory below it");
	if (m->type == PLAN_MOUNT_SECRET)
		return secret_set(&o, m, p->e);
	if (m->type == PLAN_MOUNT_SSH) {
		ssh_set(&o, run, m);
		return 0;
	}
	/* Without a target, BuildKit mounts over the working directory. */
	if (!m->target)
		m->target = config_path(cwd, "");
	if (!m->target[1])
		return err_set(p->e, -EINVAL, "the %s mount needs a target; add target=/PATH",
			       plan_mount_types[m->type]);
	return m->type == PLAN_MOUNT_TMPFS ? 0 : input_set(p, d, &o, m);
}
