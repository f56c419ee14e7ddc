/*
 * Tests for runtime/image/export/offer.h: verification detects any substituted part of an offer.
 */
#include "unit/test.h"

#include <string.h>

#include "runtime/image/format/digest.h"
#include "runtime/image/export/offer.h"

struct made {
	struct image_offer offer;
	char config[DIGEST_TEXT_LEN + 1], manifest[DIGEST_TEXT_LEN + 1], index[DIGEST_TEXT_LEN + 1];
};

static void make(struct made *m, const char *author)
{
	struct image_offer *o = &m->offer;

	*m = (struct made){0};
	o->config = xasprintf("{\"author\":\"%s\"}", author);
	digest_of(o->config, strlen(o->config), m->config);
	o->manifest = xasprintf("{\"config\":{\"digest\":\"%s\"}}", m->config);
	digest_of(o->manifest, strlen(o->manifest), m->manifest);
	o->index = xasprintf("{\"manifests\":[{\"digest\":\"%s\",\"mediaType\":"
			     "\"application/vnd.oci.image.manifest.v1+json\",\"platform\":"
			     "{\"os\":\"linux\",\"architecture\":\"amd64\"}}]}",
			     m->manifest);
	digest_of(o->index, strlen(o->index), m->index);
}

static bool proves(const struct image_offer *o, const char *digest, const char *platform)
{
	return offer_prove(o, &(struct offer_request){"app", digest, platform}, NULL) == 0;
}

/* Each part is correct (0), from another image (1), missing (2) or not JSON (3). */
static void test_only_the_whole_chain_proves_it(void **state)
{
	struct made good, bad;
	char junk[] = "<html>";

	make(&good, "good");
	make(&bad, "bad");
	for (unsigned all = 0; all < 64; all++) {
		char *configs[] = {good.offer.config, bad.offer.config, NULL, junk};
		char *manifests[] = {good.offer.manifest, bad.offer.manifest, NULL, junk};
		char *indexes[] = {good.offer.index, bad.offer.index, NULL, junk};
		unsigned c = all % 4, m = all / 4 % 4, i = all / 16;
		const struct image_offer o = {
			.config = configs[c], .manifest = manifests[m], .index = indexes[i]};

		assert_int_equal(proves(&o, good.index, "linux/amd64"), all == 0);
		assert_int_equal(proves(&o, good.manifest, "linux/amd64"), !c && !m && i == 2);
		assert_int_equal(proves(&o, good.config, "linux/amd64"),
				 !c && m % 2 == 0 && i == 2);
		assert_false(proves(&o, good.index, "linux/arm64"));
		assert_false(proves(&o, "", "linux/amd64"));
	}
	table_done(&image_offer_table, &good.offer);
	table_done(&image_offer_table, &bad.offer);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_only_the_whole_chain_proves_it),
	};

	return RUN_TESTS(tests);
}
