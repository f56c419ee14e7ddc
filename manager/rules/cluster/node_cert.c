/*
 * Tracking a node's latest certificate key.
 */
#include "manager/rules/cluster/node_cert.h"

#include <string.h>

#include "base/crypt/x509.h"
#include "base/mem.h"

static void bytes_take(struct bytes *to, const void *p, size_t n)
{
	free(to->p);
	*to = (struct bytes){n ? xmemdup(p, n) : NULL, n};
}

/* A node that has never renewed its certificate has only one, so any key matches. */
static bool cert_is_last(const struct node *n, const uint8_t key_sha256[SHA256_LEN])
{
	auto_csr *csr = NULL;

	return n->csr.n == 0 || (csr_read((const char *)n->csr.p, n->csr.n, &csr, NULL) == 0 &&
				 csr_has_key(csr, key_sha256));
}

void node_cert_next(struct node *n, const char *csr, const struct bytes *held)
{
	bytes_take(&n->csr, csr, strlen(csr));
	if (held->n == SHA256_LEN)
		bytes_take(&n->held_key, held->p, held->n);
}

void node_cert_shown(struct node *n, const struct bytes *key)
{
	if (n->held_key.n && key->n == SHA256_LEN && cert_is_last(n, key->p))
		bytes_take(&n->held_key, NULL, 0);
}

void node_cert_forget(struct node *n)
{
	bytes_take(&n->csr, NULL, 0);
	bytes_take(&n->held_key, NULL, 0);
}

bool node_cert_counts(const struct node *n, const uint8_t key_sha256[SHA256_LEN])
{
	return cert_is_last(n, key_sha256) ||
	       (n->held_key.n == SHA256_LEN && memcmp(n->held_key.p, key_sha256, SHA256_LEN) == 0);
}
