/*
 * Tests of which expired certificates still identify a node.
 *
 * Its latest certificate always does. The previous one does until the node is known to have
 * received the latest.
 */
#include "unit/test.h"

#include "base/limits/crypt.h"
#include "base/mem.h"
#include "manager/rules/cluster/node_cert.h"
#include "manager/ca/ca.h"

/* A node's key, as a certificate request and as the digest that the node presents. */
struct key {
	struct buf csr;
	struct bytes shown;
};

static struct key key_make(void)
{
	struct key k = {.csr = BUF_INIT(LIMIT_PEM)};
	struct err e = ERR_INIT;
	auto_ca ca = {0}; /* a simple way to get a key with a certificate */

	assert_ok(ca_new(1, &ca, &e), &e);
	assert_ok(csr_new(ca.key, &k.csr, &e), &e);
	k.shown = (struct bytes){xmemdup(cert_info(ca.root)->key_sha256, SHA256_LEN), SHA256_LEN};
	return k;
}

static void key_done(struct key *k)
{
	buf_done(&k->csr);
	free(k->shown.p);
}

static void the_one_before_counts_until_the_last_was_seen(void **state)
{
	struct key first = key_make(), lost = key_make(), next = key_make();
	struct node n = {0};

	node_cert_next(&n, buf_text(&first.csr), &(struct bytes){0});
	assert_true(node_cert_counts(&n, first.shown.p));
	assert_false(node_cert_counts(&n, lost.shown.p));

	node_cert_next(&n, buf_text(&lost.csr), &first.shown);
	assert_true(node_cert_counts(&n, first.shown.p));
	node_cert_shown(&n, &first.shown); /* it has not received the new one */
	assert_true(node_cert_counts(&n, first.shown.p));

	node_cert_next(&n, buf_text(&next.csr), &first.shown);
	assert_true(node_cert_counts(&n, first.shown.p));
	assert_false(node_cert_counts(&n, lost.shown.p));
	node_cert_shown(&n, &next.shown);
	assert_true(node_cert_counts(&n, next.shown.p));
	assert_false(node_cert_counts(&n, first.shown.p));

	node_cert_forget(&n);
	assert_true(node_cert_counts(&n, first.shown.p));
	key_done(&first);
	key_done(&lost);
	key_done(&next);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_one_before_counts_until_the_last_was_seen),
	};

	return RUN_TESTS(tests);
}
