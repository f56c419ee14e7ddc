/*
 * The options of a tmpfs mount. See tmpfs.h, mount(8) and tmpfs(5).
 */
#include "model/service/tmpfs.h"

#include <jansson.h>
#include <string.h>

#include "base/mem.h"
#include "base/parse.h"
#include "base/str.h"

#define DIGITS "0123456789"
#define QUANTITY DIGITS ".%kKmMgGtTpPeEiIbB"

static const struct tmpfs_option {
	const char *names;
	const char *characters; /* of its value; NULL for a flag, and "" if the kernel decides */
	bool privileged;
} known[] = {
	{"defaults ro rw exec noexec nosuid nodev sync async dirsync atime noatime diratime "
	 "nodiratime relatime norelatime strictatime nostrictatime lazytime nolazytime symfollow "
	 "nosymfollow private rprivate inode32 inode64",
	 NULL, false},
	{"uid gid", DIGITS, false},
	{"mode", "01234567", false},
	{"size nr_blocks nr_inodes", QUANTITY, false},
	{"suid dev mand nomand shared rshared slave rslave unbindable runbindable tmpcopyup noswap",
	 NULL, true},
	{"huge mpol", "", true},
};

/* Returns the row for "NAME" or "NAME=VALUE", or NULL. */
static const struct tmpfs_option *option_find(const char *option)
{
	const size_t n = strcspn(option, "=");

	for (size_t i = 0; i < ARRAY_LEN(known); i++)
		for (const char *p = known[i].names; *p; p += strcspn(p, " "), p += *p == ' ')
			if (strcspn(p, " ") == n && strncmp(p, option, n) == 0)
				return &known[i];
	return NULL;
}

static int option_check(const char *option, struct err *e)
{
	const struct tmpfs_option *o = option_find(option);
	const char *sign = strchr(option, '='), *value = sign ? sign + 1 : "";

	if (!o)
		return err_set(e, -EINVAL,
			       "invalid tmpfs option \"%.64s\": use one such as size, mode, uid, "
			       "gid or exec",
			       option);
	if (!o->characters && sign)
		return err_set(e, -EINVAL, "invalid tmpfs option \"%.64s\": it takes no value",
			       option);
	if (o->characters && (!*value || strchr(value, ',') ||
			      (*o->characters && value[strspn(value, o->characters)])))
		return err_set(e, -EINVAL,
			       "invalid tmpfs option \"%.64s\": its value is missing or malformed",
			       option);
	return 0;
}

bool tmpfs_option_is_privileged(const char *option)
{
	const struct tmpfs_option *o = option_find(option);

	return !o || o->privileged;
}

/* Returns false if the valid option has no member of its own, and is no default. */
static bool option_set(const char *option, struct mount *m)
{
	if (str_has_prefix(option, "size="))
		return size_parse(option + strlen("size="), SIZE_DECIMAL, &m->tmpfs->size_bytes) ==
		       0;
	if (str_has_prefix(option, "mode=")) {
		unsigned long mode = strtoul(option + strlen("mode="), NULL, 8);

		m->tmpfs->mode = mode <= 07777 ? (uint32_t)mode : 0;
		return m->tmpfs->mode != 0;
	}
	if (strcmp(option, "ro") == 0 || strcmp(option, "rw") == 0) {
		m->read_only = strcmp(option, "ro") == 0;
		return true;
	}
	return false;
}

/* Appends the option to TmpfsOptions.Options. A default only cancels its opposite. */
static void option_list(char *option, json_t *list)
{
	static const char *const defaults[] = {"nosuid", "nodev", "noexec", NULL};
	const char *name = strsep(&option, "=");

	if (!str_is_one_of(name, defaults)) {
		(void)json_array_append_new(list, json_pack("[ss*]", name, option));
		return;
	}
	for (size_t i = json_array_size(list); i-- > 0;)
		if (str_same(json_string_value(json_array_get(json_array_get(list, i), 0)),
			     name + strlen("no")))
			(void)json_array_remove(list, i);
}

int mount_tmpfs_parse(const char *text, struct mount *m, struct err *e)
{
	auto_free char *copy = xstrdup(text);
	json_t *list = json_array();
	char *save = NULL;
	int rc = 0;

	m->tmpfs = xcalloc(1, sizeof *m->tmpfs);
	for (char *o = strtok_r(copy, ",", &save); o && rc == 0; o = strtok_r(NULL, ",", &save)) {
		rc = option_check(o, e);
		if (rc == 0 && !option_set(o, m))
			option_list(o, list);
	}
	if (json_array_size(list)) {
		size_t n = json_dumpb(list, NULL, 0, JSON_COMPACT);

		m->tmpfs->options = xcalloc(n + 1, 1);
		(void)json_dumpb(list, m->tmpfs->options, n, JSON_COMPACT);
	}
	json_decref(list);
	return rc;
}

static int option_add(json_t *words, struct strs *ret, struct err *e)
{
	const char *name = NULL, *value = NULL;
	auto_free char *option = NULL;

	if (json_unpack(words, "[s!]", &name) < 0 && json_unpack(words, "[ss!]", &name, &value) < 0)
		return err_set(e, -EINVAL,
			       "invalid option: it must be a list of a name and an optional value");
	option = value ? xasprintf("%s=%s", name, value) : xstrdup(name);
	if (option_check(option, e) < 0)
		return -EINVAL;
	strs_add(ret, option);
	return 0;
}

int mount_tmpfs_options(const struct mount_tmpfs *t, struct strs *ret, struct err *e)
{
	json_t *root, *words;
	size_t i;
	int rc = 0;

	if (!str_is_set(t->options) || strcmp(t->options, "null") == 0)
		return 0;
	root = json_loads(t->options, 0, NULL);
	if (!json_is_array(root))
		rc = err_set(e, -EINVAL, "TmpfsOptions.Options must be a list of lists");
	else
		json_array_foreach (root, i, words)
			if (rc == 0)
				rc = option_add(words, ret, e);
	json_decref(root);
	return rc;
}

bool mounts_have_tmpfs_options(const struct task_spec *spec)
{
	CLEANUP(strs_done) struct strs options = {0};

	for (size_t i = 0; spec->container && i < spec->container->mounts.n; i++)
		if (spec->container->mounts.v[i].tmpfs)
			(void)mount_tmpfs_options(spec->container->mounts.v[i].tmpfs, &options,
						  NULL);
	STRS_EACH (option, &options)
		if (strcmp(option, "exec") != 0 && strcmp(option, "noexec") != 0)
			return true;
	return false;
}
