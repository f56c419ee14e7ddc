/*
 * The transport to external CAs; see external_ca.h. Each request has a thread of its own.
 */
#include "node/external_ca.h"

#include <curl/curl.h>
#include <stdatomic.h>
#include <string.h>

#include "agent/engine/job.h"
#include "base/crypt/secret_memory.h"
#include "base/libcurl.h"
#include "base/limits/swarm/ca.h"
#include "base/mem.h"
#include "node/swarm_impl.h"

struct posting {
	struct job job;
	char *url, *root, *json, *chain;
	struct bytes key;
	struct buf response;
	atomic_bool cancelled;
	ca_posted done;
	void *arg;
};

static _Thread_local unsigned postings; /* in progress on this event loop */

static size_t on_response(char *p, size_t size, size_t n, void *data)
{
	return buf_add(data, p, size * n) == 0 ? size * n : 0;
}

static int on_progress(void *data, curl_off_t down_total, curl_off_t down, curl_off_t up_total,
		       curl_off_t up)
{
	return atomic_load(&((struct posting *)data)->cancelled);
}

static bool blob_set(CURL *c, CURLoption option, void *p, size_t n)
{
	struct curl_blob blob = {p, n, CURL_BLOB_NOCOPY};

	return curl_easy_setopt(c, option, &blob) == CURLE_OK;
}

static bool posting_prepare(struct posting *p, CURL *c)
{
	(void)curl_easy_setopt(c, CURLOPT_PROTOCOLS_STR, "https");
	(void)curl_easy_setopt(c, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
	(void)curl_easy_setopt(c, CURLOPT_PROXY, "");
	(void)curl_easy_setopt(c, CURLOPT_CAINFO, NULL);
	(void)curl_easy_setopt(c, CURLOPT_CAPATH, NULL);
	(void)curl_easy_setopt(c, CURLOPT_USERAGENT, "shoal/" SHOAL_VERSION);
	(void)curl_easy_setopt(c, CURLOPT_NOSIGNAL, 1L);
	(void)curl_easy_setopt(c, CURLOPT_QUICK_EXIT, 1L); /* do not wait for a hung resolver */
	(void)curl_easy_setopt(c, CURLOPT_TIMEOUT_MS, (long)LIMIT_EXTERNAL_CA_MS);
	(void)curl_easy_setopt(c, CURLOPT_POSTFIELDS, p->json);
	(void)curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, on_response);
	(void)curl_easy_setopt(c, CURLOPT_WRITEDATA, &p->response);
	(void)curl_easy_setopt(c, CURLOPT_XFERINFOFUNCTION, on_progress);
	(void)curl_easy_setopt(c, CURLOPT_XFERINFODATA, p);
	(void)curl_easy_setopt(c, CURLOPT_NOPROGRESS, 0L);
	return curl_easy_setopt(c, CURLOPT_URL, p->url) == CURLE_OK &&
	       blob_set(c, CURLOPT_CAINFO_BLOB, p->root, strlen(p->root)) &&
	       blob_set(c, CURLOPT_SSLCERT_BLOB, p->chain, strlen(p->chain)) &&
	       blob_set(c, CURLOPT_SSLKEY_BLOB, p->key.p, p->key.n);
}

static int posting_error(CURLcode code, const char *why, struct err *e)
{
	if (code == CURLE_OPERATION_TIMEDOUT)
		return err_set(e, -ETIMEDOUT, "it did not respond within %d s",
			       LIMIT_EXTERNAL_CA_MS / 1000);
	if (code == CURLE_WRITE_ERROR)
		return err_set(e, -EMSGSIZE, "its response is larger than %u bytes",
			       LIMIT_EXTERNAL_CA_RESPONSE);
	if (code == CURLE_PEER_FAILED_VERIFICATION)
		return err_set(
			e, -EKEYREJECTED,
			"its TLS certificate must be issued for its host by the root that it "
			"signs with (%.120s)",
			why);
	return err_set(e, -EIO, "%.200s", *why ? why : curl_easy_strerror(code));
}

static void posting_run(struct job *j)
{
	struct posting *p = container_of(j, struct posting, job);
	struct curl_slist expect = {.data = (char *)"Expect:"};
	struct curl_slist headers = {(char *)"Content-Type: application/json", &expect};
	char why[CURL_ERROR_SIZE] = "";
	CURLcode code = CURLE_FAILED_INIT;
	long status = 0;
	CURL *c;

	j->status = libcurl_load(&j->err);
	if (j->status < 0)
		return;
	c = curl_easy_init();
	if (c && posting_prepare(p, c)) {
		(void)curl_easy_setopt(c, CURLOPT_HTTPHEADER, &headers);
		(void)curl_easy_setopt(c, CURLOPT_ERRORBUFFER, why);
		code = curl_easy_perform(c);
		(void)curl_easy_getinfo(c, CURLINFO_RESPONSE_CODE, &status);
	}
	curl_easy_cleanup(c);
	j->status = code == CURLE_OK ? (int)status : posting_error(code, why, &j->err);
}

static void posting_done(struct job *j)
{
	struct posting *p = container_of(j, struct posting, job);

	postings--;
	if (!atomic_load(&p->cancelled))
		p->done(p->arg, j->status, &p->response, &j->err);
	secret_free(p->key.p, p->key.n);
	buf_done(&p->response);
	free(p->url);
	free(p->root);
	free(p->json);
	free(p->chain);
	free(p);
}

static void *posting_start(void *arg, const char *url, const char *root, const char *json,
			   ca_posted done, void *done_arg, struct err *e)
{
	const struct swarm *s = arg;
	struct posting *p;

	if (!s->state.key || !s->state.cert) {
		(void)err_set(e, -ENOKEY, "this node is no longer part of a swarm");
		return NULL;
	}
	if (postings >= LIMIT_EXTERNAL_CA_REQUESTS) {
		(void)err_set(e, -EAGAIN, "this manager already has %d requests in progress",
			      LIMIT_EXTERNAL_CA_REQUESTS);
		return NULL;
	}
	p = xcalloc(1, sizeof *p);
	p->job = (struct job){.mode = JOB_THREAD, .run = posting_run, .done = posting_done};
	p->url = xstrdup(url);
	p->root = xstrdup(root);
	p->json = xstrdup(json);
	p->chain = xstrdup(s->state.cert);
	p->key.n = strlen(s->state.key);
	p->key.p = secret_copy(s->state.key, p->key.n);
	p->response = BUF_INIT(LIMIT_EXTERNAL_CA_RESPONSE);
	p->done = done;
	p->arg = done_arg;
	postings++;
	job_start(s->config.loop, &p->job);
	return p;
}

static void posting_cancel(void *handle)
{
	atomic_store(&((struct posting *)handle)->cancelled, true);
}

struct ca_transport external_ca_transport(struct swarm *s)
{
	return (struct ca_transport){.arg = s, .post = posting_start, .cancel = posting_cancel};
}
