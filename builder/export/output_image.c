/*
 * The outputs that deliver a build's result as an image. See output.h.
 */
#include <string.h>

#include "base/limits/image.h"
#include "base/text/base64.h"
#include "builder/export/cache_index.h"
#include "builder/export/output.h"
#include "builder/export/transfer.h"
#include "runtime/image/export/layout.h"
#include "runtime/image/format/digest.h"

/* The result in the form that the store and the registry client take. */
struct prepared {
	struct built_images images;
	struct strmap annotations; /* of the descriptor of the index, or of the only manifest */
};

static void prepared_done(struct prepared *p)
{
	table_done(&built_images_table, &p->images);
	strmap_done(&p->annotations);
}

static int config_write(const struct exporting *x, const struct build_image *image, char **ret,
			struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_IMAGE_CONFIG);
	int rc = 0;

	if (json_write(&image_config_table, &image->config, &text) == 0 && x->inline_cache) {
		buf_cut(&text, text.len - 1); /* the closing brace */
		(void)buf_adds(&text, ",\"" CACHE_INLINE_KEY "\":");
		rc = cache_export_inline(x->job, x->result, image, &text, e);
		(void)buf_addc(&text, '}');
	}
	if (buf_status(&text) < 0)
		return err_set(e, -EMSGSIZE, "the image configuration is larger than %u bytes",
			       LIMIT_IMAGE_CONFIG);
	*ret = buf_take(&text);
	return rc;
}

static bool annotation_applies(const struct annotation *a, const struct build_image *image)
{
	auto_free char *normal = NULL;
	struct image_platform platform;

	if (!a->platform)
		return true;
	if (image_platform_read(image->platform, &platform, NULL) < 0)
		return false;
	normal = image_platform_text(&platform);
	table_done(&image_platform_table, &platform);
	return strcmp(normal, a->platform) == 0;
}

static int prepared_annotate(const struct exporting *x, const struct annotation *a,
			     struct prepared *p, struct err *e)
{
	bool applied = false;

	if (a->level >= ANNOTATE_INDEX && !x->indexed)
		return err_set(e, -EINVAL,
			       "index annotations not supported for single platform export");
	for (size_t i = 0; i < p->images.list.n; i++) {
		struct image_style *style = &p->images.list.v[i].style;
		struct strmap *const maps[] = {
			[ANNOTATE_MANIFEST] = &style->manifest,
			[ANNOTATE_MANIFEST_DESCRIPTOR] =
				x->indexed ? &style->descriptor : &p->annotations,
			[ANNOTATE_INDEX] = &style->index,
			[ANNOTATE_INDEX_DESCRIPTOR] = &p->annotations,
		};

		if (annotation_applies(a, &x->result->images.v[i])) {
			strmap_set(maps[a->level], a->key, a->value);
			applied = true;
		}
	}
	if (!applied)
		return err_set(
			e, -EINVAL,
			"the annotation %.100s is for the platform %.60s, which was not built",
			a->key, a->platform);
	return 0;
}

static int prepare(const struct exporting *x, struct prepared *ret, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < x->result->images.n; i++) {
		const struct build_image *image = &x->result->images.v[i];
		struct built_image *built = LIST_ADD(&ret->images.list);
		struct build_state exported;

		table_copy(&image_style_table, &built->style, &x->output->style);
		built->style.indexed = x->indexed;
		rc = cache_handle_export(x->job->handle, &image->state, x->job->cancel, &exported,
					 e);
		if (rc == 0)
			rc = config_write(x, image, &built->config, e);
	}
	/* The attributes are sorted, so one for a platform overrides one for all platforms. */
	for (size_t i = 0; rc == 0 && i < x->output->annotations.n; i++)
		rc = prepared_annotate(x, &x->output->annotations.v[i], ret, e);
	if (rc == 0)
		progress_note(x->job->progress, x->vertex, "exporting layers");
	if (rc == 0 && x->inline_cache)
		progress_note(x->job->progress, x->vertex, "preparing layers for inline cache");
	return rc;
}

/* ---- The response ---- */

static void respond_image(const struct exporting *x, const struct prepared *p)
{
	const char *config = p->images.list.v[built_images_visible(&p->images)].config;
	auto_buf names = BUF_INIT(SIZE_MAX);
	char id[DIGEST_TEXT_LEN + 1];

	digest_of(config, strlen(config), id);
	strmap_set(x->response, "containerimage.config.digest", id);
	strmap_set(x->response, "containerimage.digest", id);
	strmap_remove(x->response, "containerimage.descriptor");
	STRS_EACH (name, &x->output->names)
		(void)buf_addf(&names, "%s%s", names.len ? "," : "", name);
	if (names.len)
		strmap_set(x->response, "image.name", buf_text(&names));
}

static void respond_documents(const struct exporting *x, const struct prepared *p,
			      const struct documents *documents)
{
	struct oci_descriptor descriptor = documents_top(documents)->descriptor;
	auto_buf text = BUF_INIT(SIZE_MAX);
	auto_free char *encoded = NULL;

	descriptor.annotations = p->annotations;
	(void)json_write(&oci_descriptor_table, &descriptor, &text);
	encoded = base64_encode(text.p, text.len);
	strmap_set(x->response, "containerimage.digest", descriptor.digest);
	strmap_set(x->response, "containerimage.descriptor", encoded);
}

/* ---- The store and registries ---- */

static int image_store(const struct exporting *x, const struct prepared *p, struct err *e)
{
	static const struct strs none;
	const struct strs *tags = x->output->by_digest ? &none : &x->output->names;
	const struct build_host *host = x->job->host;
	char id[DIGEST_TEXT_LEN + 1];
	int rc = image_add_built(host->store, &p->images, tags, id, e);

	if (rc < 0)
		return rc;
	progress_note(x->job->progress, x->vertex, "writing image %s", id);
	host->image_event(host->arg, "create", id, id);
	STRS_EACH (name, tags) {
		auto_free char *familiar = NULL;
		auto_ref ref = {0};

		(void)image_ref_parse(name, &ref, NULL);
		familiar = image_ref_familiar(&ref);
		progress_note(x->job->progress, x->vertex, "naming to %s", name);
		host->image_event(host->arg, "tag", id, familiar);
	}
	return 0;
}

static int image_push(const struct exporting *x, const struct prepared *p, const char *name,
		      struct err *e)
{
	CLEANUP(documents_done) struct documents documents = {0};
	struct outgoing *o = NULL;
	int rc = outgoing_open_built(x->job->host->store, &p->images, &o, e);

	if (rc < 0)
		return rc;
	rc = build_push(x->job, o, name, x->vertex, &documents, e);
	if (rc == 0)
		respond_documents(x, p, &documents);
	outgoing_close(o);
	return rc;
}

int output_image(const struct exporting *x, struct err *e)
{
	const struct output *output = x->output;
	CLEANUP(prepared_done) struct prepared p = {0};
	int rc = prepare(x, &p, e);

	if (rc == 0 && output->store)
		rc = image_store(x, &p, e);
	if (rc == 0)
		respond_image(x, &p);
	for (size_t i = 0; rc == 0 && output->push && i < output->names.n; i++)
		rc = image_push(x, &p, output->names.v[i], e);
	return rc;
}

/* ---- An OCI layout ---- */

static int layout_send(const struct exporting *x, const struct prepared *p, struct outgoing *o,
		       struct documents *ret, struct err *e)
{
	struct output_file f;
	const struct layout_options options = {.names = &x->output->names,
					       .annotations = &p->annotations,
					       .docker = x->output->type == OUTPUT_DOCKER,
					       .cancel = x->job->cancel,
					       .write = output_file_write,
					       .arg = &f};
	int rc = output_file_open(x, &f, e);

	return rc < 0 ? rc : output_file_close(&f, layout_write(o, &options, ret, e), e);
}

int output_layout(const struct exporting *x, struct err *e)
{
	CLEANUP(documents_done) struct documents documents = {0};
	CLEANUP(prepared_done) struct prepared p = {0};
	struct outgoing *o = NULL;
	int rc;

	if (x->output->type == OUTPUT_DOCKER && x->indexed)
		return err_set(
			e, -EINVAL,
			"docker exporter does not currently support exporting manifest lists; "
			"use type=oci, or build one platform");
	rc = prepare(x, &p, e);
	if (rc == 0)
		rc = outgoing_open_built(x->job->host->store, &p.images, &o, e);
	if (rc < 0)
		return rc;
	rc = layout_send(x, &p, o, &documents, e);
	outgoing_close(o);
	if (rc < 0)
		return rc;
	LIST_EACH (manifest, &documents.manifests)
		progress_note(x->job->progress, x->vertex, "exporting manifest %s",
			      manifest->descriptor.digest);
	if (documents.index.text)
		progress_note(x->job->progress, x->vertex, "exporting manifest list %s",
			      documents.index.descriptor.digest);
	respond_image(x, &p);
	respond_documents(x, &p, &documents);
	return 0;
}
