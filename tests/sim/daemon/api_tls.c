/*
 * What the API's TLS server needs from base/crypt/x509.c, which the simulation replaces.
 *
 * The server is linked, because the API's code refers to it, but never runs.
 */
#include <stdlib.h>

#include "base/crypt/x509_impl.h"

int err_openssl(struct err *e, int code, const char *fmt, ...)
{
	(void)e;
	(void)code;
	(void)fmt;
	abort();
}

int cert_wrap(X509 *x, struct cert **ret, struct err *e)
{
	(void)x;
	(void)ret;
	(void)e;
	abort();
}
