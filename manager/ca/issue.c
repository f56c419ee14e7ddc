/*
 * Issuing node certificates, locally or through an external CA; see issue.h.
 */
#include "manager/ca/issue.h"

#include <string.h>

#include "base/mem.h"
#include "manager/ca/ca.h"
#include "manager/ca/cfssl.h"
#include "model/swarm/trust.h"

struct issuing {
	struct world_work work;
	struct world world;
	struct ca_transport transport;
	struct cluster *cluster; /* a copy */
	char *csr_pem, *node;
	struct cert_request what;
	struct csr *csr; /* set if an external CA signs */
	struct cfssl_call *call;
	char *chain;
	struct err err;
	void (*done)(void *arg, const struct cluster *cluster, const char *chain,
		     const struct err *e); /* NULL once cancelled */
	void *arg;
};

static void issuing_end(struct issuing *i)
{
	if (i->done)
		i->done(i->arg, i->cluster, i->chain, &i->err);
	object_free(&i->cluster->o);
	csr_free(i->csr);
	free(i->csr_pem);
	free(i->node);
	free(i->chain);
	free(i);
}

static int external_check(void *arg, struct cert *cert, struct err *e)
{
	const struct cert_info *info = cert_info(cert);
	struct issuing *i = arg;

	if (!csr_has_key(i->csr, info->key_sha256))
		return err_set(e, -EKEYREJECTED, "it is for another key than the request");
	if (strcmp(info->common_name, i->node) != 0 || info->role != i->what.role ||
	    strcmp(info->organization, i->what.cluster_id) != 0)
		return err_set(e, -EKEYREJECTED, "its subject is not CN=%s, OU=%s, O=%s", i->node,
			       cert_role_text(i->what.role), i->what.cluster_id);
	if (ca_leaf_check(i->cluster, cert, e) < 0)
		return e->code;
	return cert_timely(info, world_wall_ns(&i->world), e);
}

static void external_done(void *arg, const char *cert, const struct err *e)
{
	struct issuing *i = arg;

	if (cert)
		i->chain = ca_chain(i->cluster, cert);
	else
		i->err = *e;
	issuing_end(i);
}

static void issuing_run(struct world_work *w)
{
	struct issuing *i = container_of(w, struct issuing, work);
	auto_external_cas cas = {0};

	trust_externals(i->cluster, trust_issuer(i->cluster), &cas);
	if (cas.list.n)
		(void)csr_read(i->csr_pem, strlen(i->csr_pem), &i->csr, &i->err);
	else
		(void)ca_cluster_issue(i->cluster, i->csr_pem, &i->what, &i->chain, &i->err);
}

static void issuing_ran(struct world_work *w)
{
	struct issuing *i = container_of(w, struct issuing, work);
	const struct cfssl_request request = {.transport = &i->transport,
					      .cluster = i->cluster,
					      .root = trust_issuer(i->cluster),
					      .csr = i->csr_pem,
					      .node = &i->what,
					      .arg = i,
					      .check = external_check,
					      .done = external_done};

	if (i->done && i->csr)
		i->call = cfssl_sign(&request, &i->err);
	if (!i->call)
		issuing_end(i);
}

struct issuing *issue_begin(const struct issue_request *r)
{
	struct issuing *i = xcalloc(1, sizeof *i);

	*i = (struct issuing){.work = {.run = issuing_run, .done = issuing_ran},
			      .world = *r->world,
			      .transport = *r->transport,
			      .cluster = object_clone(&r->cluster->o),
			      .csr_pem = xstrdup(r->csr),
			      .node = xstrdup(r->node),
			      .done = r->done,
			      .arg = r->arg};
	i->what = (struct cert_request){.node_id = i->node,
					.role = r->role,
					.cluster_id = i->cluster->o.id,
					.now_ns = world_wall_ns(r->world),
					.life_ns = i->cluster->spec.ca.node_cert_expiry};
	world_work(r->world, &i->work);
	return i;
}

void issue_cancel(struct issuing *i)
{
	if (!i)
		return;
	i->done = NULL;
	if (!i->call) /* the thread pool still has it */
		return;
	cfssl_cancel(i->call);
	issuing_end(i);
}
