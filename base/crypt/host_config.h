/*
 * Ignoring the host's OpenSSL configuration.
 *
 * It is written for the host's OpenSSL. Another one would reject its settings, or load the
 * providers and engines that it names.
 */
#pragma once

/*
 * Keeps OpenSSL from reading openssl.cnf or OPENSSL_CONF, also on behalf of libcurl. Call it before
 * any other use of OpenSSL.
 */
void crypto_ignore_host_config(void);
