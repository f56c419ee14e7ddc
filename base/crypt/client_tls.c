/*
 * TLS for the command-line client: loading libssl and the certificates, and starting relays. See
 * client_tls.h.
 */
#include "base/crypt/client_tls_impl.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "base/crypt/x509_impl.h"
#include "base/mem.h"

#define LIBSSL_NAME "libssl.so." OPENSSL_MSTR(OPENSSL_SHLIB_VERSION)

/* The library is never unloaded, because it registers exit handlers with libcrypto. */
static int libssl_load(struct libssl *lib, struct err *e)
{
	void *handle = dlopen(LIBSSL_NAME, RTLD_LAZY | RTLD_LOCAL);
	bool complete = handle != NULL;

#define LIBSSL_FIND(name) complete = complete && (*(void **)&lib->name = dlsym(handle, #name));
	LIBSSL_FUNCTIONS(LIBSSL_FIND)
#undef LIBSSL_FIND
	return complete ? 0
			: err_set(e, -ELIBACC, "cannot use TLS: %s; install " LIBSSL_NAME,
				  dlerror());
}

static int client_tls_readable(const char *what, const char *path, struct err *e)
{
	return access(path, R_OK) < 0 ? err_sys(e, "cannot read the %s %s", what, path) : 0;
}

static int client_tls_load_store(struct client_tls *t, struct err *e)
{
	ca_store_find(&t->store);
	if (t->store.file && t->lib.SSL_CTX_load_verify_file(t->ctx, t->store.file) != 1)
		return err_openssl(e, -EINVAL, "cannot load the system's CA certificates from %s",
				   t->store.file);
	(void)t->lib.SSL_CTX_load_verify_dir(t->ctx, t->store.dirs);
	return 0;
}

static int client_tls_load_ca(struct client_tls *t, struct err *e)
{
	t->lib.SSL_CTX_set_verify(t->ctx, SSL_VERIFY_PEER, NULL);
	if (!t->ca)
		return client_tls_load_store(t, e);
	if (access(t->ca, R_OK) < 0)
		return err_set(
			e, -errno,
			"cannot read the CA certificate %s: %s; put the output of 'shoal token ca' "
			"there, or choose another file with DOCKER_CERT_PATH or --tlscacert",
			t->ca, strerror(errno));
	if (t->lib.SSL_CTX_load_verify_file(t->ctx, t->ca) != 1)
		return err_openssl(e, -EINVAL, "cannot load %s as CA certificates in PEM format",
				   t->ca);
	return 0;
}

/* Keeps OpenSSL from prompting for the passphrase of an encrypted key. */
// NOLINTNEXTLINE(readability-non-const-parameter): OpenSSL defines the signature
static int client_tls_no_passphrase(char *passphrase, int size, int writing, void *arg)
{
	return -1;
}

static int client_tls_load_identity(struct client_tls *t, const char *cert, const char *key,
				    struct err *e)
{
	if (!cert || !key)
		return err_set(e, -EINVAL,
			       "cannot use %s without its %s; provide both files or neither",
			       cert ? cert : key, cert ? "key" : "certificate");
	if (client_tls_readable("client certificate", cert, e) < 0 ||
	    client_tls_readable("client key", key, e) < 0)
		return e->code;
	t->lib.SSL_CTX_set_default_passwd_cb(t->ctx, client_tls_no_passphrase);
	if (t->lib.SSL_CTX_use_PrivateKey_file(t->ctx, key, SSL_FILETYPE_PEM) != 1) {
		ERR_clear_error();
		return err_set(e, -EINVAL,
			       "cannot load %s: it must be an unencrypted key in PEM format", key);
	}
	if (t->lib.SSL_CTX_use_certificate_chain_file(t->ctx, cert) != 1)
		return err_openssl(e, -EINVAL, "cannot load %s as a certificate in PEM format",
				   cert);
	if (t->lib.SSL_CTX_check_private_key(t->ctx) != 1) {
		ERR_clear_error();
		return err_set(e, -EINVAL, "the key %s does not belong to the certificate %s", key,
			       cert);
	}
	return 0;
}

static int client_tls_init(struct client_tls *t, const struct client_tls_config *config,
			   struct err *e)
{
	t->ca = xstrdup(config->ca);
	t->stop = eventfd(0, EFD_CLOEXEC);
	if (t->stop < 0)
		return err_sys(e, "cannot set up TLS");
	crypto_init();
	if (libssl_load(&t->lib, e) < 0)
		return e->code;
	t->ctx = t->lib.SSL_CTX_new(t->lib.TLS_client_method());
	if (!t->ctx ||
	    !t->lib.SSL_CTX_ctrl(t->ctx, SSL_CTRL_SET_MIN_PROTO_VERSION, TLS1_2_VERSION, NULL))
		return err_openssl(e, -EIO, "cannot set up TLS");
	(void)t->lib.SSL_CTX_ctrl(t->ctx, SSL_CTRL_SET_READ_AHEAD, 1, NULL);
	if (config->verify && client_tls_load_ca(t, e) < 0)
		return e->code;
	return config->cert || config->key
		       ? client_tls_load_identity(t, config->cert, config->key, e)
		       : 0;
}

int client_tls_new(const struct client_tls_config *config, struct client_tls **ret, struct err *e)
{
	struct client_tls *t = xcalloc(1, sizeof *t);
	struct err why = ERR_INIT;

	if (client_tls_init(t, config, &why) < 0) {
		client_tls_free(t);
		return err_set(e, why.code, "%s", why.msg);
	}
	*ret = t;
	return 0;
}

/*
 * Frees the relays that are done, or waits for all of them. A truncated one stays for
 * client_tls_is_truncated() until its caller's descriptor is reused.
 */
static void client_relays_reap(struct client_tls *t, bool all)
{
	for (struct client_relay **at = &t->relays; *at;) {
		struct client_relay *r = *at;

		if (!all && (!r->done || (r->truncated && r->caller >= 0))) {
			at = &r->next;
			continue;
		}
		(void)pthread_join(r->thread, NULL);
		*at = r->next;
		free(r->name);
		free(r);
	}
}

void client_tls_free(struct client_tls *t)
{
	if (!t)
		return;
	if (t->relays)
		(void)eventfd_write(t->stop, 1);
	client_relays_reap(t, true);
	if (t->ctx)
		t->lib.SSL_CTX_free(t->ctx);
	fd_close_at(&t->stop);
	free(t->ca);
	free(t);
}

/* Like Go, accepts only a subject alternative name, and any certificate of the CA file as root. */
static bool client_tls_expect(const struct client_tls *t, SSL *ssl, const char *name)
{
	X509_VERIFY_PARAM *param = t->lib.SSL_get0_param(ssl);
	auto_free char *host = xstrndup(name, strcspn(name, "%")); /* without an IPv6 zone */
	size_t n = strlen(host);

	X509_VERIFY_PARAM_set_flags(param, X509_V_FLAG_PARTIAL_CHAIN);
	X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT |
						       X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
	if (X509_VERIFY_PARAM_set1_ip_asc(param, host) == 1)
		return true;
	if (n && host[n - 1] == '.')
		host[--n] = '\0';
	/* An empty name would turn the check off, and a leading dot would match any subdomain. */
	return n && *host != '.' && X509_VERIFY_PARAM_set1_host(param, host, n) == 1 &&
	       t->lib.SSL_ctrl(ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name,
			       host) == 1;
}

/* Starts the thread with all signals blocked: they are the command's, and SIGPIPE is unwanted. */
static int client_relay_spawn(struct client_relay *r)
{
	sigset_t all, before;
	int rc;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	rc = -pthread_create(&r->thread, NULL, client_relay_run, r);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return rc;
}

/* Adds a running relay to `t`, which then owns both sockets. */
static int client_relay_add(struct client_tls *t, int remote, int local, const char *name,
			    unsigned timeout_ms, struct err *e)
{
	struct client_relay *r = xcalloc(1, sizeof *r);
	int rc;

	*r = (struct client_relay){.next = t->relays,
				   .tls = t,
				   .ssl = t->lib.SSL_new(t->ctx),
				   .name = xstrdup(name),
				   .remote = remote,
				   .local = local,
				   .timeout_ms = timeout_ms};
	if (!r->ssl || t->lib.SSL_set_fd(r->ssl, remote) != 1 ||
	    !client_tls_expect(t, r->ssl, name))
		rc = err_openssl(e, -EINVAL, "cannot set up TLS for the host \"%s\"", name);
	else if ((rc = client_relay_spawn(r)) < 0)
		(void)err_code(e, rc, "cannot start a thread for TLS");
	if (rc == 0) {
		t->relays = r;
		return 0;
	}
	t->lib.SSL_free(r->ssl);
	free(r->name);
	free(r);
	return rc;
}

int client_tls_start(struct client_tls *t, int fd, const char *name, unsigned timeout_ms,
		     struct err *e)
{
	auto_close int remote = fd, ours = -1, theirs = -1;
	int pair[2], rc;
	char ready;
	ssize_t n;

	if (fcntl(remote, F_SETFL, O_NONBLOCK) < 0 ||
	    socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return err_sys(e, "cannot create a socket for TLS");
	ours = pair[0];
	theirs = pair[1];
	for (struct client_relay *r = t->relays; r; r = r->next)
		if (r->caller == ours)
			r->caller = -1;
	client_relays_reap(t, false);
	rc = client_relay_add(t, remote, theirs, name, timeout_ms, e);
	if (rc < 0)
		return rc;
	t->relays->caller = ours;
	(void)TAKE_FD(remote);
	(void)TAKE_FD(theirs);
	do
		n = read(ours, &ready, 1);
	while (n < 0 && errno == EINTR);
	if (n == 1)
		return TAKE_FD(ours);
	rc = client_tls_failure(t, e);
	return rc < 0 ? rc : err_set(e, -EPROTO, "the TLS handshake failed");
}

int client_tls_failure(const struct client_tls *t, struct err *e)
{
	const struct client_relay *r = t->relays;

	return r && r->done && r->why.code ? err_set(e, r->why.code, "%s", r->why.msg) : 0;
}

bool client_tls_is_truncated(const struct client_tls *t, int fd)
{
	for (const struct client_relay *r = t->relays; r; r = r->next)
		if (r->caller == fd)
			return r->done && r->truncated;
	return false;
}
