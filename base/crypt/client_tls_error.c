/*
 * Explanations of the client's TLS failures, with what to do about each.
 */
#include "base/crypt/client_tls_impl.h"

#include <arpa/inet.h>

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "base/crypt/x509_impl.h"

#define NAMES_SHOWN_BYTES 160

static void name_append(const GENERAL_NAME *name, struct buf *ret)
{
	const char *comma = ret->len ? ", " : "";
	char text[INET6_ADDRSTRLEN];

	if (name->type == GEN_DNS) {
		buf_addf(ret, "%s%.*s", comma, name->d.dNSName->length, name->d.dNSName->data);
	} else if (name->type == GEN_IPADD) {
		int n = name->d.iPAddress->length;

		if ((n == 4 || n == 16) && inet_ntop(n == 4 ? AF_INET : AF_INET6,
						     name->d.iPAddress->data, text, sizeof text))
			buf_addf(ret, "%s%s", comma, text);
	}
}

static int explain_name(struct client_relay *r)
{
	STACK_OF(X509) *chain = r->tls->lib.SSL_get_peer_cert_chain(r->ssl);
	X509 *leaf = sk_X509_value(chain, 0);
	GENERAL_NAMES *names =
		leaf ? X509_get_ext_d2i(leaf, NID_subject_alt_name, NULL, NULL) : NULL;
	auto_buf text = BUF_INIT(NAMES_SHOWN_BYTES);

	for (int i = 0; i < sk_GENERAL_NAME_num(names); i++)
		name_append(sk_GENERAL_NAME_value(names, i), &text);
	GENERAL_NAMES_free(names);
	return err_set(&r->why, -EKEYREJECTED,
		       "the server's certificate is valid for %s%s, not for %s; connect with a "
		       "name that it "
		       "has, or add this one to it (shoald --tls-san)",
		       text.len ? buf_text(&text) : "no name", text.failed ? " and others" : "",
		       r->name);
}

static int explain_certificate(struct client_relay *r, long result)
{
	const char *reason = X509_verify_cert_error_string(result);

	switch (result) {
	case X509_V_ERR_HOSTNAME_MISMATCH:
	case X509_V_ERR_IP_ADDRESS_MISMATCH:
		return explain_name(r);
	case X509_V_ERR_CERT_HAS_EXPIRED:
	case X509_V_ERR_CERT_NOT_YET_VALID:
		return err_set(
			&r->why, -EKEYEXPIRED,
			"cannot verify the server: %s; check both clocks, or renew the certificate",
			reason);
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
	case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
	case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
	case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
	case X509_V_ERR_CERT_SIGNATURE_FAILURE:
		(void)err_set(&r->why, -EKEYREJECTED,
			      "the server's certificate is signed by an unknown authority, which "
			      "is not in %s; "
			      "'shoal token ca' on the server prints the right ca.pem",
			      r->tls->ca ? r->tls->ca : "the system's store");
		return ca_store_explain(&r->tls->store, -EKEYREJECTED, &r->why);
	default:
		return err_set(&r->why, -EKEYREJECTED, "cannot verify the server's certificate: %s",
			       reason);
	}
}

int client_relay_explain(struct client_relay *r)
{
	int reason = ERR_GET_REASON(ERR_peek_error());

	switch (reason) {
	case SSL_R_CERTIFICATE_VERIFY_FAILED:
		return explain_certificate(r, r->tls->lib.SSL_get_verify_result(r->ssl));
	case SSL_R_WRONG_VERSION_NUMBER:
	case SSL_R_PACKET_LENGTH_TOO_LONG:
		return err_set(&r->why, -EPROTO,
			       "the server does not speak TLS; use its TLS port, or drop --tls, "
			       "--tlsverify, "
			       "DOCKER_TLS and DOCKER_TLS_VERIFY");
	case 0:
	case SSL_R_UNEXPECTED_EOF_WHILE_READING:
		return err_set(&r->why, -ECONNRESET,
			       "the server closed the connection during the TLS handshake; check "
			       "that it serves "
			       "TLS on this port, and see its log");
	case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
	case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
	case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
	case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
	case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
		return err_openssl(&r->why, -EKEYREJECTED,
				   "the server requires a valid client certificate; check cert.pem "
				   "and key.pem in "
				   "DOCKER_CERT_PATH, or --tlscert and --tlskey");
	case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
		return err_set(&r->why, -EPROTO,
			       "the server refused the TLS handshake; it may require a client "
			       "certificate");
	default:
		return err_openssl(&r->why, -EPROTO, "TLS failed");
	}
}
