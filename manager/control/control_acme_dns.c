/*
 * Validation of the zones that use the DNS-01 challenge, and of their secrets.
 */
#include "base/limits/swarm/acme.h"
#include "base/str.h"
#include "manager/control/control_route.h"
#include "manager/rules/proxy_routes.h"
#include "manager/store/store_index.h"
#include "model/proxy/acme_dns.h"
#include "model/value/features.h"
#include "model/value/http_name.h"

int control_dns_secret_check(const struct secret_spec *s, struct err *e)
{
	auto_dns_credentials credentials = {0};

	if (dns_credentials_read(&s->data, &credentials, e) < 0)
		return err_wrap(e, "secret %s does not hold the credentials of a DNS provider",
				s->name);
	return 0;
}

static bool secret_has_service(const struct store *view, const struct object *o)
{
	struct store_search w;

	store_search_start(&w, view, store_range_text(KIND_SERVICE, INDEX_FILE, o->id));
	return store_search_next(&w) != NULL;
}

/* A service that has one version of a secret would also get each later one. */
static bool secret_is_mounted(const struct store *view, const struct secret *s)
{
	auto_free char *earlier = xasprintf("%s@", s->spec.name);
	const struct object *o = &s->o;
	struct store_search w;

	store_search_start(&w, view, store_range_prefix(KIND_SECRET, INDEX_NAME, earlier));
	while (o && !secret_has_service(view, o))
		o = store_search_next(&w);
	return o != NULL;
}

static int zone_secret_check(const struct control *c, const char *name, struct err *e)
{
	const struct secret *s = (const void *)store_named(c->view, KIND_SECRET, name);
	const struct swarm_proxy *old = store_proxy(c->view);

	if (!s || secret_is_superseded(&s->o))
		return err_set(e, -EINVAL,
			       "secret %.80s not found; create it with the credentials of the "
			       "zone's DNS provider",
			       name);
	if (old && acme_dns_uses(&old->spec.acme, name))
		return 0;
	if (secret_is_mounted(c->view, s))
		return err_set(e, -EINVAL,
			       "a service uses secret %s; give the DNS provider's credentials a "
			       "secret of their own",
			       name);
	return control_dns_secret_check(&s->spec, e);
}

int control_acme_dns_prepare(struct control *c, struct acme_settings *a, struct err *e)
{
	if (!a->dns.n)
		return 0;
	if (a->dns.n > LIMIT_ACME_DNS_ZONES)
		return err_set(e, -EINVAL, "--acme-dns can name at most %d zones",
			       LIMIT_ACME_DNS_ZONES);
	if (!a->email && str_same(a->directory, ACME_DIRECTORY_DEFAULT))
		return err_set(e, -EINVAL,
			       "--acme-dns needs a CA: add --acme-email or --acme-directory");
	LIST_EACH (entry, &a->dns) {
		auto_free char *given = xstrdup(*entry), *zone = NULL;
		char *secret = given;

		if (http_host_parse(strsep(&secret, "="), &zone, NULL) < 0 || *zone == '*' ||
		    !secret)
			return err_set(e, -EINVAL,
				       "--acme-dns takes ZONE=SECRET, such as example.com=dns; the "
				       "zone includes its wildcards");
		if (zone_secret_check(c, secret, e) < 0)
			return e->code;
		free(*entry);
		*entry = xasprintf("%s=%s", zone, secret);
		for (char **other = a->dns.v; other < entry; other++)
			if (strncmp(*other, *entry, strlen(zone) + 1) == 0)
				return err_set(e, -EINVAL, "--acme-dns names zone %s twice", zone);
	}
	return control_feature_need(c, FEATURE_DNS_CHALLENGE, ACME_DNS_FEATURE, e);
}
