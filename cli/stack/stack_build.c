/*
 * Building the images of a stack's services.
 *
 * The images stay on the manager, which shares them with the other nodes. A build that uses another
 * service's image as a context runs in a later round than that service's. Another deployment can
 * move the same tags at any time, so later rounds and the deployment name each image by its ID.
 */
#include <fcntl.h>
#include <string.h>

#include "base/file.h"
#include "base/fs/below.h"
#include "base/limits/compose.h"
#include "base/mem.h"
#include "base/path/path_pattern.h"
#include "base/str.h"
#include "cli/build/solve.h"
#include "cli/call.h"
#include "cli/stack/stack.h"

static int context_add(const struct stack *s, const struct strmap_entry *context,
		       struct build_spec *spec, struct err *e)
{
	const char *service = compose_context_service(context->value);
	auto_free char *image = NULL;

	if (!service)
		return build_spec_context(spec, context->key, context->value, e);
	LIST_EACH (b, &s->builds)
		if (!image && strcmp(b->service, service) == 0)
			image = xasprintf("docker-image://%s", b->tags.v[0]);
	if (!image)
		return err_set(e, -EINVAL,
			       "the context %s names the service %s, which has no build section, "
			       "or needs --build",
			       context->key, service);
	return build_spec_context(spec, context->key, image, e);
}

int stack_build_spec(const struct stack *s, const struct stack_build *b, struct build_spec *spec,
		     struct err *e)
{
	int rc = 0;

	*spec = (struct build_spec){.name = xstrdup(b->service),
				    .context = xstrdup(b->context),
				    .dockerfile = xstrdup(b->dockerfile),
				    .dockerfile_text = xstrdup(b->dockerfile_inline)};
	STRS_EACH (tag, &b->tags)
		if (!strs_has(&spec->tags, tag))
			strs_add(&spec->tags, tag);
	stack_build_options(b, &spec->request);
	LIST_EACH (secret, &b->secrets)
		rc = rc < 0 ? rc
			    : build_spec_secret_put(spec, secret->name, secret->data.p,
						    secret->data.n, e);
	LIST_EACH (context, &b->contexts)
		rc = rc < 0 ? rc : context_add(s, context, spec, e);
	STRS_EACH (agent, &b->ssh)
		rc = rc < 0 ? rc : build_spec_ssh(spec, agent, e);
	STRS_EACH (cache, &b->cache_from)
		rc = rc < 0 ? rc : build_spec_cache_from(spec, cache, e);
	STRS_EACH (cache, &b->cache_to)
		rc = rc < 0 ? rc : build_spec_cache_to(spec, cache, e);
	STRS_EACH (host, &b->hosts)
		rc = rc < 0 ? rc : build_spec_add_host(spec, host, e);
	if (rc == 0)
		rc = build_spec_finish(spec, false, false, e);
	return rc < 0 ? err_wrap(e, "cannot build the service %s", b->service) : 0;
}

/* Returns whether the build's ignore file excludes a path of its context. */
static bool build_ignores(const struct stack_build *b, const char *path)
{
	auto_free char *own = b->dockerfile ? xasprintf("%s.dockerignore", b->dockerfile)
					    : xasprintf("%s/Dockerfile.dockerignore", b->context);
	auto_free char *usual = xasprintf("%s/.dockerignore", b->context);
	CLEANUP(strs_done) struct strs lines = {0};
	auto_buf text = BUF_INIT(LIMIT_COMPOSE_FILE);
	auto_path_patterns *patterns = NULL;
	struct err e = ERR_INIT;

	return ((!b->dockerfile_inline && file_read_at(AT_FDCWD, own, &text) == 0) ||
		file_read_at(AT_FDCWD, usual, &text) == 0) &&
	       ignore_file_parse(usual, buf_text(&text), text.len, &lines, &e) == 0 &&
	       path_patterns_new(&lines, &patterns, &e) == 0 && path_patterns_match(patterns, path);
}

int stack_builds_env_check(const struct stack *s, const char *path, struct err *e)
{
	LIST_EACH (b, &s->builds) {
		const char *below = b->context ? clean_path_below(b->context, path) : NULL;

		if (below && !build_ignores(b, below))
			return err_set(e, -EINVAL,
				       "cannot build the service %s: its image could get another "
				       "environment's passwords; list %.150s and all other env "
				       "files in the .dockerignore of its context",
				       b->service, below);
	}
	return 0;
}

/* The specs in the order in which they run. Each round ends before one of `ends`. */
struct build_rounds {
	LIST_OF(struct build_spec) specs;
	LIST_OF(size_t) ends;
	struct strs earlier; /* the services of all rounds but the one being filled */
};

/* Explains why no further build can start. */
static int rounds_stuck(const struct stack *s, struct build_rounds *r, struct err *e)
{
	LIST_EACH (b, &s->builds)
		if (stack_build_spec(s, b, LIST_ADD(&r->specs), e) < 0)
			return e->code;
	return err_set(
		e, -ELOOP,
		"cannot build the stack: the additional_contexts of its services form a cycle");
}

static int rounds_fill(const struct stack *s, struct build_rounds *r, struct err *e)
{
	while (r->specs.n < s->builds.n) {
		size_t first = r->specs.n;

		LIST_EACH (b, &s->builds)
			if (stack_build_is_ready(b, &r->earlier) &&
			    stack_build_spec(s, b, LIST_ADD(&r->specs), e) < 0)
				return e->code;
		if (r->specs.n == first)
			return rounds_stuck(s, r, e);
		for (size_t i = first; i < r->specs.n; i++)
			strs_add(&r->earlier, r->specs.v[i].name);
		*LIST_ADD(&r->ends) = r->specs.n;
	}
	return 0;
}

static void rounds_done(struct build_rounds *r)
{
	LIST_EACH (spec, &r->specs)
		table_done(&build_spec_table, spec);
	free(r->specs.v);
	free(r->ends.v);
	strs_done(&r->earlier);
}

int stack_builds_check(const struct stack *s, struct err *e)
{
	CLEANUP(rounds_done) struct build_rounds r = {0};

	return rounds_fill(s, &r, e);
}

/* Returns the ID of the image, or NULL if it has not been built or the daemon has not named it. */
static const char *built_id(const struct build_spec *spec)
{
	return strmap_get(&spec->result, "containerimage.config.digest");
}

/* Makes the specs from `next` on use the earlier builds by ID. An ID has only one platform. */
static void contexts_pin(struct cli *c, struct build_rounds *r, size_t next)
{
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;

	/* Docker's builder, whose daemon lacks this route, takes no ID as a context. */
	path_add(&path, "/stacks");
	if (next == r->specs.n || call_do(c, "GET", buf_text(&path), NULL, &e) < 0)
		return;
	LIST_EACH (base, &r->specs) {
		const char *platforms = strmap_get(&base->request.frontend_attrs, "platform");
		auto_free char *tag = xasprintf("docker-image://%s", base->tags.v[0]);
		auto_free char *id = NULL;

		if (!built_id(base) || strchr(str_or_empty(platforms), ','))
			continue;
		id = xasprintf("docker-image://%s", built_id(base));
		for (size_t i = next; i < r->specs.n; i++)
			LIST_EACH (attr, &r->specs.v[i].request.frontend_attrs)
				if (str_has_prefix(attr->key, "context:") &&
				    strcmp(attr->value, tag) == 0)
					str_set(&attr->value, id);
	}
}

/* Adds the build's ID for each of its tags that a service names. */
static void ids_add(const struct stack *s, const struct build_spec *spec, struct strmap *ret)
{
	const struct stack only = {
		.builds = {.v = &(struct stack_build){.tags = spec->tags}, .n = 1}};

	LIST_EACH (service, &s->services)
		if (built_id(spec) && stack_builds_image(&only, service->task.container->image))
			strmap_set(ret, service->task.container->image, built_id(spec));
}

int stack_build_images(struct cli *c, const struct stack *s, bool quiet, struct strmap *ret_ids)
{
	enum display_mode mode = DISPLAY_PLAIN;
	struct list_service_view services = {0};
	CLEANUP(rounds_done) struct build_rounds r = {0};
	struct err e = ERR_INIT;
	size_t first = 0;
	int status = 0;

	/* Listing the services fails early on a node that is not a manager. */
	if (display_mode_parse(quiet ? "quiet" : NULL, c->err, &mode, &e) < 0 ||
	    rounds_fill(s, &r, &e) < 0 ||
	    stack_get(c, "services", s->name, &list_service_view_table, &services, &e) < 0)
		status = cli_fail(c, &e);
	for (size_t i = 0; status == 0 && i < r.ends.n; first = r.ends.v[i++]) {
		status =
			build_specs_run_for_caller(c, r.specs.v + first, r.ends.v[i] - first, mode);
		if (status == 0)
			contexts_pin(c, &r, r.ends.v[i]);
	}
	LIST_EACH (spec, &r.specs)
		ids_add(s, spec, ret_ids);
	table_done(&list_service_view_table, &services);
	return status;
}
