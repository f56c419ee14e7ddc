/*
 * Results in gateway mode. See result.h.
 */
#include "builder/buildkit/result.h"

#include <string.h>

#include "base/limits/grpc.h"
#include "runtime/image/format/digest.h"

#define SCHEME "shoal-layers://"

static void op_digest(const struct bk_op *op, char ret[DIGEST_TEXT_LEN + 1])
{
	auto_buf encoded = BUF_INIT(LIMIT_GRPC_MESSAGE);

	(void)tlv_write(&bk_op_table, op, &encoded);
	digest_of(encoded.p, encoded.len, ret);
}

/* A graph ends with an operation that only names its result. */
static void ref_describe(const struct build_image *image, struct bk_ref *ret)
{
	struct bk_definition *graph = &ret->definition;
	struct bk_op *op = LIST_ADD(&graph->ops);
	char digest[DIGEST_TEXT_LEN + 1];

	ret->id = xstrdup(image->platform);
	op->source = xcalloc(1, sizeof *op->source);
	op->source->identifier =
		xasprintf(SCHEME "%s%s%s%s", image->state.chain, *image->state.origin ? "@" : "",
			  image->state.origin, image->state.forced ? BUILD_FORCED_SUFFIX : "");
	op_digest(op, digest);
	MAP_PUT(&graph->metadata, digest);
	op = LIST_ADD(&graph->ops);
	LIST_ADD(&op->inputs)->digest = xstrdup(digest);
	op_digest(op, digest);
	MAP_PUT(&graph->metadata, digest);
}

void result_describe(const struct build_result *result, struct bk_result *ret)
{
	if (result->images.n > 1)
		ret->refs = xcalloc(1, sizeof *ret->refs);
	else
		ret->ref = xcalloc(1, sizeof *ret->ref);
	LIST_EACH (image, &result->images) {
		struct bk_metadata *config = LIST_ADD(&ret->metadata);
		auto_buf json = BUF_INIT(LIMIT_GRPC_MESSAGE);

		ref_describe(image, ret->refs ? MAP_PUT(&ret->refs->by_platform, image->platform)
					      : ret->ref);
		config->key = ret->refs ? xasprintf(BK_IMAGE_CONFIG "/%s", image->platform)
					: xstrdup(BK_IMAGE_CONFIG);
		(void)json_write(&image_config_table, &image->config, &json);
		config->value.n = json.len;
		config->value.p = (uint8_t *)buf_take(&json);
	}
}

const char *result_chain(const struct bk_definition *definition)
{
	const char *id;

	if (definition->ops.n == 0)
		return "";
	if (definition->ops.n != 2 || !definition->ops.v[0].source)
		return NULL;
	id = str_or_empty(definition->ops.v[0].source->identifier);
	if (strncmp(id, SCHEME, strlen(SCHEME)) != 0)
		return NULL;
	return id + strlen(SCHEME);
}

static bool metadata_has(const struct bk_result *result, const struct bk_metadata *wanted)
{
	LIST_EACH (item, &result->metadata)
		if (table_equal(&bk_metadata_table, item, wanted))
			return true;
	return false;
}

bool result_is_unchanged(const struct bk_result *sent, const struct bk_result *returned)
{
	/* Metadata is a map, so its order may change. A client may also add to it. */
	struct bk_result rest = *returned;

	LIST_EACH (item, &sent->metadata)
		if (!metadata_has(returned, item))
			return false;
	rest.metadata = sent->metadata;
	return table_equal(&bk_result_table, sent, &rest);
}
