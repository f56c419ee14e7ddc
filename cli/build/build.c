/*
 * `build`: its flags, and the files that describe the result.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/parse.h"
#include "base/text/base64.h"
#include "cli/build/solve.h"
#include "cli/spec/spec_parse.h"
#include "cli/text.h"

/* ---- Flags ---- */

/* A name without a value takes it from the environment, if it is set there. */
static int take_build_arg(struct build_spec *s, const char *text, struct err *e)
{
	size_t n = strcspn(text, "=");
	auto_free char *name = xstrndup(text, n);

	if (n == 0)
		return err_set(e, -EINVAL, "invalid build argument \"%s\": it has no name", text);
	bk_attr_set(&s->request, "build-arg:", name, text[n] ? text + n + 1 : getenv(name));
	return 0;
}

static int take_label(struct build_spec *s, const char *text, struct err *e)
{
	size_t n = strcspn(text, "=");
	auto_free char *name = xstrndup(text, n);

	if (n == 0)
		return err_set(e, -EINVAL, "invalid label \"%s\": it has no name", text);
	bk_attr_set(&s->request, "label:", name, text[n] ? text + n + 1 : "");
	return 0;
}

static int take_context(struct build_spec *s, const char *text, struct err *e)
{
	size_t n = strcspn(text, "=");
	auto_free char *name = xstrndup(text, n);

	if (n == 0 || !text[n])
		return err_set(e, -EINVAL, "invalid build context \"%s\": it must be NAME=SOURCE",
			       text);
	return build_spec_context(s, name, text + n + 1, e);
}

static int take_ulimit(struct build_spec *s, const char *text, struct err *e)
{
	struct ulimit u = {0};

	if (ulimit_parse(text, &u, e) < 0)
		return e->code;
	bk_ulimit_add(&s->request, u.name, u.soft, u.hard);
	free(u.name);
	return 0;
}

static int take_allow(struct build_spec *s, const char *text, struct err *e)
{
	auto_free char *copy = xstrdup(text);

	for (char *rest = copy; rest;)
		bk_entitlement_add(&s->request, strsep(&rest, ","));
	return 0;
}

static const struct {
	const char *flag;
	int (*take)(struct build_spec *s, const char *text, struct err *e);
} list_flags[] = {
	{"add-host", build_spec_add_host},
	{"allow", take_allow},
	{"build-arg", take_build_arg},
	{"build-context", take_context},
	{"cache-from", build_spec_cache_from},
	{"cache-to", build_spec_cache_to},
	{"label", take_label},
	{"output", build_spec_output},
	{"secret", build_spec_secret},
	{"ssh", build_spec_ssh},
	{"ulimit", take_ulimit},
};

/* Like flag_text(), but an empty value counts as none. */
static const char *flag_given(const struct flags *f, const char *name)
{
	return str_is_set(flag_text(f, name)) ? flag_text(f, name) : NULL;
}

static int flags_check(const struct flags *f, struct err *e)
{
	static const char *const attestations[] = {"provenance", "sbom"};
	const char *progress = flag_given(f, "progress");

	for (size_t i = 0; i < ARRAY_LEN(attestations); i++) {
		const char *text = flag_given(f, attestations[i]);
		bool on = false;

		if (text && (bool_parse(text, &on) < 0 || on))
			return err_set(e, -ENOSYS,
				       "--%s is not supported: Shoal creates no attestations",
				       attestations[i]);
	}
	if (flag_true(f, "no-cache") && flag_list(f, "no-cache-filter")->n)
		return err_set(e, -EINVAL,
			       "--no-cache and --no-cache-filter cannot be used together");
	if (flag_true(f, "quiet") && progress && strcmp(progress, "auto") != 0 &&
	    strcmp(progress, "quiet") != 0)
		return err_set(e, -EINVAL, "--progress=%s and --quiet cannot be used together",
			       progress);
	return 0;
}

static int spec_of_flags(const struct flags *f, struct build_spec *s, struct err *e)
{
	int64_t shm_bytes = flag_get(f, "shm-size")->number;
	auto_free char *shm = shm_bytes > 0 ? xasprintf("%" PRId64, shm_bytes) : NULL;

	s->context = xstrdup(f->args[0]);
	s->dockerfile = xstrdup(flag_given(f, "file"));
	for (size_t i = 0; i < ARRAY_LEN(list_flags); i++)
		STRS_EACH (text, flag_list(f, list_flags[i].flag))
			if (list_flags[i].take(s, text, e) < 0)
				return e->code;
	STRS_EACH (tag, flag_list(f, "tag"))
		strs_add(&s->tags, tag);
	STRS_EACH (platform, flag_list(f, "platform"))
		if (*platform)
			bk_attr_append(&s->request, "platform", platform);
	STRS_EACH (stage, flag_list(f, "no-cache-filter"))
		if (*stage)
			bk_attr_append(&s->request, "no-cache", stage);
	bk_attr_set(&s->request, "", "no-cache", flag_true(f, "no-cache") ? "" : NULL);
	bk_attr_set(&s->request, "", "image-resolve-mode", flag_true(f, "pull") ? "pull" : NULL);
	bk_attr_set(&s->request, "", "target", flag_given(f, "target"));
	bk_attr_set(&s->request, "", "cgroup-parent", flag_given(f, "cgroup-parent"));
	bk_attr_set(&s->request, "", "shm-size", shm);
	bk_network_set(&s->request, flag_text(f, "network"));
	if (build_spec_finish(s, flag_true(f, "load"), flag_true(f, "push"), e) < 0)
		return e->code;
	STRS_EACH (text, flag_list(f, "annotation"))
		if (build_spec_annotation(s, text, e) < 0)
			return e->code;
	return 0;
}

/* ---- The result ---- */

/* Removes the ID of an earlier build, which a script could mistake for this one's. */
static int iidfile_prepare(const char *path, const struct build_spec *s, struct err *e)
{
	bool has_image = false;
	struct stat st;

	if (!path)
		return 0;
	LIST_EACH (output, &s->request.exporters)
		has_image |= build_output_is_image(output);
	if (!has_image)
		return err_set(e, -EINVAL, "--iidfile needs an output that is an image");
	if (lstat(path, &st) == 0 && S_ISREG(st.st_mode) && unlink(path) < 0)
		return err_sys(e, "cannot remove %s", path);
	return 0;
}

static int text_write(const char *path, const char *text, struct err *e)
{
	auto_close int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
	int rc = fd < 0 ? -errno : file_write_fd(fd, text, strlen(text));

	return rc < 0 ? err_code(e, rc, "cannot write %s", path) : 0;
}

/* Values that are JSON objects in base64, such as the descriptor, are written decoded. */
static int metadata_write(const char *path, const struct strmap *result, struct err *e)
{
	json_t *all = json_object();
	auto_free char *text = NULL;

	LIST_EACH (entry, result) {
		size_t n = 0;
		auto_free char *decoded = base64_decode(entry->value, &n);
		json_t *value = decoded ? json_loadb(decoded, n, 0, NULL) : NULL;

		(void)json_object_set_new(all, entry->key,
					  value ? value : json_string(entry->value));
	}
	text = json_dumps(all, JSON_INDENT(2));
	json_decref(all);
	return text_write(path, str_or_empty(text), e);
}

static int result_report(struct cli *c, const struct flags *f, const struct build_spec *s,
			 bool quiet, struct err *e)
{
	const char *config = strmap_get(&s->result, "containerimage.config.digest");
	const char *digest = config ? config : strmap_get(&s->result, "containerimage.digest");
	const char *iidfile = flag_given(f, "iidfile"), *metadata = flag_given(f, "metadata-file");
	auto_free char *id = text_plain(str_or_empty(digest), "");

	if (quiet && *id && !strs_has(&s->destinations, "-"))
		(void)fprintf(c->out, "%s\n", id);
	if (iidfile && text_write(iidfile, id, e) < 0)
		return e->code;
	return metadata ? metadata_write(metadata, &s->result, e) : 0;
}

int cli_build(struct cli *c, const struct flags *f)
{
	const char *progress = flag_true(f, "quiet") ? "quiet" : flag_text(f, "progress");
	enum display_mode mode = DISPLAY_PLAIN;
	struct build_spec spec = {0};
	struct err e = ERR_INIT;
	int status;

	if (flags_check(f, &e) < 0 || display_mode_parse(progress, c->err, &mode, &e) < 0 ||
	    spec_of_flags(f, &spec, &e) < 0 ||
	    iidfile_prepare(flag_given(f, "iidfile"), &spec, &e) < 0)
		status = build_error_print(c, err_text(&e));
	else
		status = build_specs_run(c, &spec, 1, mode);
	if (status == 0 && result_report(c, f, &spec, mode == DISPLAY_QUIET, &e) < 0)
		status = build_error_print(c, err_text(&e));
	table_done(&build_spec_table, &spec);
	return status;
}
