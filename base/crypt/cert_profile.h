/*
 * Issuing for the CAs of the API and of the proxy. This header is private to base/crypt.
 */
#pragma once

#include "base/crypt/api_cert.h"
#include "base/crypt/x509_impl.h"

/* The contents of a certificate. Optional members may be NULL. */
struct profile {
	const char *organization, *unit, *common_name;
	EVP_PKEY *key;
	time_t from, to;
	const char *purpose; /* the extended key usage; NULL for the CA */
	const char *names;   /* the SANs, in the syntax of x509v3_config(5) */
};

/* Issues a certificate, which is self-signed if `ca` has none yet. */
int profile_sign(const struct api_signer *ca, const struct profile *p, struct cert **ret,
		 struct err *e);
/* Like api_signer_new(), with another common name. */
int signer_new_named(const char *cluster_id, const char *name, struct api_signer *ret,
		     struct err *e);
bool name_is_address(const char *name);
