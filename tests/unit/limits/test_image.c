/*
 * Tests of the limits of layers, image archives and pulls.
 */
#include "unit/limits/rig.h"
#include "unit/runtime/image/layers.h"

#include "base/limits/image.h"
#include "base/limits/swarm/share.h"
#include "base/tar/tar_reader.h"
#include "runtime/image/archive/archive.h"
#include "runtime/registry/pull/pull_impl.h"

WRAP(pthread_create);
WRAP(pull_image);
WRAP(tar_reader_next);

static unsigned threads;       /* that were started */
static unsigned extra_members; /* that precede the next tar's own; they would take 2 GB */

int wrap_pthread_create(pthread_t *ret, const pthread_attr_t *attr, void *(*run)(void *), void *arg)
{
	threads++;
	return real_pthread_create(ret, attr, run, arg);
}

int wrap_tar_reader_next(struct tar_reader *r, const struct tar_member **ret, struct err *e)
{
	static const struct tar_member root = {.name = "./", .type = TAR_DIRECTORY};

	if (!extra_members)
		return real_tar_reader_next(r, ret, e);
	extra_members--;
	*ret = &root;
	return 1;
}

static void a_layer_with_too_many_members_is_refused(void **state)
{
	struct err e = ERR_INIT;

	skip_unless_privileged();
	for (unsigned over = 0; over <= 1; over++) {
		auto_place p;
		auto_tar t;

		place_init(&p);
		tar_init(&t);
		tar_text(&t, "last", "content");
		extra_members = LIMIT_LAYER_ENTRIES - 1 + over;
		assert_int_equal(unpack(&p, &t, &e), over ? -EMSGSIZE : 0);
		assert_int_equal(exists(&p, "l/diff/last"), !over);
	}
	extra_members = 0;
	assert_contains(e.msg, "more than 4000000 members");
}

static void a_path_through_too_many_links_is_refused(void **state)
{
	struct err e = ERR_INIT;

	skip_unless_privileged();
	for (int over = 0; over <= 1; over++) {
		auto_free char *path = xasprintf("%d/file", LIMIT_LAYER_STEPS + over);
		auto_place p;
		auto_tar t;

		place_init(&p);
		tar_init(&t);
		tar_dir(&t, "1", 0755);
		for (int i = 1; i <= LIMIT_LAYER_STEPS; i++) {
			auto_free char *name = xasprintf("%d", i + 1), *target = xasprintf("%d", i);

			tar_symlink(&t, name, target);
		}
		tar_text(&t, path, "content");
		assert_int_equal(unpack(&p, &t, &e), over ? -EINVAL : 0);
		assert_int_equal(exists(&p, "l/diff/1/file"), !over);
	}
	assert_contains(e.msg, "more than 512 directories and symbolic links");
}

static void a_few_threads_hash_all_members_of_an_archive(void **state)
{
	struct image_archive archive;
	struct err e = ERR_INIT;
	auto_close int fd = -1;
	auto_place p;
	auto_tar t;

	place_init(&p);
	tar_init(&t);
	for (int i = 0; i < 8 * LIMIT_ARCHIVE_HASHERS; i++) {
		auto_free char *name = xasprintf("member%d", i);

		tar_text(&t, name, name);
	}
	tar_end(&t);
	fd = bytes_fd(t.bytes.p, t.bytes.len);
	threads = 1; /* the caller takes part */
	assert_ok(image_archive_read(fd, p.fd, &archive, &e), &e);
	assert_int_equal(threads, LIMIT_ARCHIVE_HASHERS);
	assert_int_equal(archive.members.n, 8 * LIMIT_ARCHIVE_HASHERS);
	LIST_EACH (m, &archive.members) {
		char digest[DIGEST_TEXT_LEN + 1];

		digest_of(m->name, strlen(m->name), digest);
		assert_string_equal(m->digest, digest);
	}
	image_archive_done(&archive);
}

static int failures_left;

int wrap_pull_image(struct pull *p, const struct pending_image *b, struct err *e)
{
	return failures_left-- > 0 ? err_set(e, -ENODATA, "a layer has another format") : 0;
}

static int offer_give(struct supply *s, struct cancel *cancel, struct image_offer *ret,
		      struct err *e)
{
	return SUPPLY_GIVEN;
}

static void a_pull_turns_to_the_registry_after_failed_offers(void **state)
{
	struct supply supply = {.offer = offer_give};
	struct err e = ERR_INIT;

	failures_left = LIMIT_SHARE_OFFERS - 1;
	assert_int_equal(pull_from_nodes(&(struct pull){.supply = &supply}, "1", &e), 0);
	failures_left = LIMIT_SHARE_OFFERS;
	assert_int_equal(pull_from_nodes(&(struct pull){.supply = &supply}, "1", &e),
			 SUPPLY_REGISTRY);
	assert_int_equal(e.code, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_layer_with_too_many_members_is_refused),
		TEST(a_path_through_too_many_links_is_refused),
		TEST(a_few_threads_hash_all_members_of_an_archive),
		TEST(a_pull_turns_to_the_registry_after_failed_offers),
	};

	return RUN_TESTS(tests);
}
