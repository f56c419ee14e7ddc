/*
 * Resolving the images that a build starts from or copies from. See base_image.h.
 *
 * A pulled image is a cache record under a key made of its name and platform. The record's text is
 * the digest that the name resolved to, followed by the configuration.
 */
#include "builder/export/base_image.h"

#include <string.h>

#include "builder/export/transfer.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/store/ingest.h"

struct resolving {
	const struct build_job *job;
	struct build_vertex *vertex;
	struct image_ref ref; /* without a path if it is an ID */
	struct image_platform platform;
	char key[DIGEST_TEXT_LEN + 1];
	char *other_platform; /* that of a local image that was passed over */
	bool unpublished;     /* that image was neither pulled nor pushed */
	/* The result. */
	char digest[DIGEST_TEXT_LEN + 1];
	char id[DIGEST_TEXT_LEN + 1];
	struct image_config config;
	struct build_state state;
	const char *config_text; /* while it is being pulled */
};

static struct image_platform platform_of(const struct image_config *config)
{
	return (struct image_platform){config->os, config->architecture, config->variant};
}

static int resolving_score(const struct resolving *r, const struct image_config *config)
{
	const struct image_platform is = platform_of(config);

	return image_platform_score(&r->platform, &is);
}

static bool resolving_suits(const struct resolving *r, const struct image_config *config)
{
	return resolving_score(r, config) > 0;
}

/* ---- From the image store ---- */

/* Uses the digest that the image has in the requested repository, if it has one. */
static void local_digest(struct resolving *r, const struct image *image)
{
	STRS_EACH (name, &image->repo_digests) {
		auto_ref ref = {0};

		if (r->ref.path && image_ref_parse(name, &ref, NULL) == 0 &&
		    strcmp(ref.domain, r->ref.domain) == 0 && strcmp(ref.path, r->ref.path) == 0)
			memcpy(r->digest, ref.digest, sizeof r->digest);
	}
}

/* As in Docker, only a classic build without a platform takes a local image of any platform. */
static bool local_suits(const struct resolving *r, const struct image_config *config)
{
	const struct build_request *request = r->job->request;
	struct image_platform host;
	bool is_host;

	if (resolving_suits(r, config) || !str_is_set(config->architecture))
		return true;
	(void)image_platform_read(NULL, &host, NULL);
	is_host = table_equal(&image_platform_table, &host, &r->platform);
	table_done(&image_platform_table, &host);
	return request->classic && request->platforms.n == 0 && is_host;
}

/* Sets the result's configuration to the best of the item, if that scores above `score`. */
static bool kept_choose(struct resolving *r, const struct outgoing_item *item, int score)
{
	bool found = false;

	LIST_EACH (image, &item->images) {
		struct image_config config = {0};

		if (image_config_read(image->config, strlen(image->config), &config, NULL) == 0 &&
		    resolving_score(r, &config) > score) {
			score = resolving_score(r, &config);
			table_done(&image_config_table, &r->config);
			table_copy(&image_config_table, &r->config, &config);
			digest_of(image->config, strlen(image->config), r->id);
			found = true;
		}
		table_done(&image_config_table, &config);
	}
	return found;
}

/*
 * Looks among the platforms that the name keeps (see store_built.h) for an image that suits better
 * than `visible`. Returns 1 if it has found one, 0 if not, or -errno.
 */
static int kept_find(struct resolving *r, const struct image *visible, struct err *e)
{
	auto_free char *name = r->ref.path && !r->ref.digest ? image_ref_text(&r->ref) : NULL;
	int rc, score = resolving_score(r, &visible->config);
	char chain[DIGEST_TEXT_LEN + 1] = "";
	struct outgoing *o = NULL;
	size_t n;

	if (!name || score >= image_platform_score(&r->platform, &r->platform))
		return 0;
	rc = outgoing_open(r->job->host->store, name, &o, e);
	if (rc < 0)
		return rc == -ENOENT ? 0 : rc; /* the name may be a short ID */
	if (kept_choose(r, outgoing_items(o, &n), score)) {
		STRS_EACH (diff_id, &r->config.rootfs.diff_ids)
			ingest_chain(chain, diff_id);
		rc = *chain ? cache_handle_chain(r->job->handle, chain, &r->state, e) : 1;
		if (rc == 0)
			rc = err_set(e, -EUCLEAN, "the layers of %s are missing; build it again",
				     name);
	}
	outgoing_close(o);
	return rc;
}

/* Returns 1 if the store has a suitable image, 0 if it must be pulled, or -errno. */
static int local_find(struct resolving *r, const char *given, struct err *e)
{
	struct err why = ERR_INIT;
	struct image image;
	int rc = image_get(r->job->host->store, given, &image, &why);
	bool must = !r->ref.path; /* no registry has an image by its ID */

	if (rc == 0)
		rc = kept_find(r, &image, &why);
	if (rc == 0 && (must || local_suits(r, &image.config))) {
		rc = cache_handle_image(r->job->handle, image.id, &r->state, &why);
		if (rc == 0) {
			local_digest(r, &image);
			memcpy(r->id, image.id, DIGEST_TEXT_LEN);
			table_copy(&image_config_table, &r->config, &image.config);
			rc = 1;
		}
	} else if (rc == 0) {
		const struct image_platform is = platform_of(&image.config);

		r->other_platform = image_platform_text(&is);
		r->unpublished = image.repo_digests.n == 0;
	}
	table_done(&image_table, &image);
	if (rc == -ENOENT && !must)
		return 0;
	return rc < 0 ? err_set(e, rc, "%s", err_text(&why)) : rc;
}

/* ---- From the cache or a registry ---- */

/* Returns 1 if an earlier build has pulled the image, 0 if not, or -errno. */
static int pulled_find(struct resolving *r, struct err *e)
{
	auto_free char *text = NULL;
	int rc = cache_handle_lookup_text(r->job->handle, r->key, &r->state, &text, e);

	if (rc <= 0)
		return rc;
	if (!text || strlen(text) < DIGEST_TEXT_LEN ||
	    image_config_read(text + DIGEST_TEXT_LEN, strlen(text) - DIGEST_TEXT_LEN, &r->config,
			      NULL) < 0)
		return 0;
	memcpy(r->digest, text, DIGEST_TEXT_LEN);
	digest_of(text + DIGEST_TEXT_LEN, strlen(text) - DIGEST_TEXT_LEN, r->id);
	return 1;
}

static int pulled_keep(void *arg, const char *chain, struct err *e)
{
	struct resolving *r = arg;
	auto_free char *name = image_ref_text(&r->ref);
	auto_free char *description = xasprintf(CACHE_PULLED_PREFIX "%s", name);
	auto_free char *text = xasprintf("%s%s", r->digest, r->config_text);
	int rc = 0;

	r->state = (struct build_state){0};
	if (*chain)
		rc = cache_handle_chain(r->job->handle, chain, &r->state, e);
	if (rc < 0)
		return rc;
	return cache_handle_record_text(r->job->handle, r->key, &r->state, description, text, e);
}

static int pulled_download(struct resolving *r, struct build_pull *p,
			   const struct image_offer *offer, struct err *e)
{
	const struct pull_chain chain = {&r->config.rootfs.diff_ids, offer->layers.v, pulled_keep,
					 r};
	int rc;

	table_done(&image_config_table, &r->config);
	rc = offer_config(offer, &r->config, e);
	if (rc < 0)
		return rc;
	r->config_text = offer->config;
	digest_of(offer->config, strlen(offer->config), r->id);
	return build_pull_layers(p, &chain, r->vertex, e);
}

/* Returns whether an earlier pull can be used although its tag could not be checked. */
static bool pulled_suffices(const struct resolving *r, const struct err *why)
{
	auto_free char *message = NULL;

	if (r->job->request->pull || why->code == -ENOENT || why->code == -EACCES ||
	    why->code == -ECANCELED)
		return false;
	message = xasprintf("using the image that an earlier build pulled: %s", err_text(why));
	progress_warn(r->job->progress, r->vertex, &(struct build_warning){.message = message});
	return true;
}

static int pulled_resolve(struct resolving *r, struct err *e)
{
	const struct build_request *request = r->job->request;
	auto_free char *name = image_ref_text(&r->ref);
	auto_free char *platform = image_platform_text(&r->platform);
	auto_free char *key = xasprintf("image %s %s", name, platform);
	/*
	 * Docker's classic builder asks the registry only once, and BuildKit in every build. A
	 * local image for another platform may have been pulled since then.
	 */
	bool once = request->classic && !request->pull && !r->other_platform;
	char digest[DIGEST_TEXT_LEN + 1];
	struct image_offer offer = {0};
	struct err why = ERR_INIT;
	auto_build_pull p = {0};
	int found, rc;

	digest_of(key, strlen(key), r->key);
	found = pulled_find(r, e);
	if (found < 0 || (found && (r->ref.digest || once)))
		return found;
	rc = build_pull_open(r->job, name, platform, &p, e);
	if (rc < 0)
		return rc;
	memcpy(digest, r->digest, sizeof digest);
	rc = pull_resolve(p.pull, digest, &offer, &why);
	if (rc == 0) {
		memcpy(r->digest, digest, sizeof digest);
		rc = pulled_download(r, &p, &offer, e);
	} else if (rc < 0) {
		rc = found && pulled_suffices(r, &why) ? 1 : err_set(e, rc, "%s", err_text(&why));
	}
	table_done(&image_offer_table, &offer);
	return rc;
}

/*
 * Moves the store's tag to the image that a classic build has pulled, if the next build would
 * otherwise go back to the older one.
 */
static int pulled_retag(const struct resolving *r, struct err *e)
{
	const struct build_host *host = r->job->host;
	auto_free char *name = image_ref_familiar(&r->ref),
		       *repository = image_ref_familiar_name(&r->ref);
	auto_free char *platform = image_platform_text(&r->platform);
	auto_build_pull p = {0};
	struct image image;
	bool outdated = image_get(host->store, name, &image, NULL) == 0 &&
			local_suits(r, &image.config) &&
			!table_equal(&image_config_table, &image.config, &r->config);
	int rc;

	table_done(&image_table, &image);
	if (!outdated)
		return 0;
	rc = build_pull_open(r->job, name, platform, &p, e);
	if (rc == 0)
		rc = pull_run(p.pull, e);
	if (rc == 0)
		host->image_event(host->arg, "pull", name, repository);
	return rc;
}

/* ---- The result ---- */

/* The platforms of a result may otherwise have different versions of their base unnoticed. */
static void resolving_warn_mixed(const struct resolving *r, const char *given)
{
	auto_free char *platform = image_platform_text(&r->platform);
	auto_free char *message = xasprintf("the local image %s is for %s, so the image for %s "
					    "comes from the registry and may be another version",
					    given, r->other_platform, platform);

	progress_warn(r->job->progress, r->vertex, &(struct build_warning){.message = message});
}

/* As in BuildKit, an image that exists for only one platform is used whatever that is. */
static void resolving_warn(const struct resolving *r, const char *given)
{
	const struct image_platform is = platform_of(&r->config);
	auto_free char *actual = image_platform_text(&is);
	auto_free char *expected = image_platform_text(&r->platform);
	auto_free char *message = xasprintf(
		"InvalidBaseImagePlatform: Base image %s was pulled with platform \"%s\", "
		"expected \"%s\" for current build",
		given, actual, expected);

	progress_warn(r->job->progress, r->vertex, &(struct build_warning){.message = message});
}

static char *resolving_name(struct resolving *r)
{
	if (!r->ref.path)
		return xstrdup(r->ref.digest);
	if (!r->ref.digest && *r->digest)
		r->ref.digest = xstrdup(r->digest);
	return image_ref_text(&r->ref);
}

static int resolving_run(struct resolving *r, const char *given, const char *platform,
			 struct err *e)
{
	int rc = image_ref_parse_any(given, &r->ref, e);

	if (rc == 0)
		rc = image_platform_read(platform, &r->platform, e);
	if (rc < 0)
		return rc;
	if (r->ref.path)
		image_ref_default_tag(&r->ref);
	/* Only a tag can refer to something else in the registry. */
	if (!r->job->request->pull || r->ref.digest)
		rc = local_find(r, given, e);
	if (rc == 0)
		rc = pulled_resolve(r, e);
	if (rc >= 0 && r->job->request->classic && r->job->request->pull && !r->ref.digest)
		rc = pulled_retag(r, e);
	if (rc < 0 && r->other_platform)
		return err_wrap(e, "the local image is for %s, and the pull for %s failed",
				r->other_platform, platform ? platform : "this host");
	return rc;
}

int base_image_resolve(const struct build_job *job, const char *ref, const char *platform,
		       struct build_vertex *vertex, struct image_config *ret_config,
		       struct build_state *ret_state, char **ret_name, struct err *e)
{
	struct resolving r = {.job = job, .vertex = vertex};
	int rc = resolving_run(&r, ref, platform, e);

	if (rc < 0) {
		table_done(&image_config_table, &r.config);
	} else {
		if (!resolving_suits(&r, &r.config))
			resolving_warn(&r, ref);
		else if (r.unpublished)
			resolving_warn_mixed(&r, ref);
		str_set(&r.config.parent, r.id); /* as in an image that is built on this one */
		*ret_config = r.config;
		*ret_state = r.state;
		ret_state->created_ns = 0;
		*ret_name = resolving_name(&r);
	}
	table_done(&image_platform_table, &r.platform);
	image_ref_done(&r.ref);
	free(r.other_platform);
	return rc < 0 ? rc : 0;
}
