/*
 * Compares sysctls, links and addresses with their desired state. See drift.h.
 */
#include "net/kernel/drift.h"

#include <linux/if_link.h>
#include <linux/rtnetlink.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "net/kernel/netns.h"

#define STATEMENT_MAX 256 /* bytes of what drift_found() says about an object */

void drift_done(struct net_drift *d)
{
	LIST_EACH (f, &d->found)
		free(f->text);
	free(d->found.v);
	free(d->watched.v);
	strs_done(&d->held);
	*d = (struct net_drift){0};
}

bool drift_found(struct net_drift *d, const char *object, const char *format, ...)
{
	struct drift_finding *f = LIST_ADD(&d->found);
	char statement[STATEMENT_MAX];
	va_list args;

	va_start(args, format);
	(void)vsnprintf(statement, sizeof statement, format, args);
	va_end(args);
	f->text = xasprintf("%s %s", object, statement);
	f->repaired = d->repair && !strs_has(&d->held, f->text);
	return f->repaired;
}

void drift_watch(struct net_drift *d, int index)
{
	*LIST_ADD(&d->watched) = index;
}

int drift_sysctl(struct net_drift *d, const char *path, int want, struct err *e)
{
	auto_free char *object = NULL, *value = NULL;
	int now = sysctl_read(path), rc;

	if (now == want || now == -ENOENT)
		return 0;
	if (now < 0)
		return err_code(e, now, "cannot read the sysctl net/%s", path);
	/* Use the notation of sysctl(8), in which dots and slashes are swapped. */
	object = xasprintf("sysctl net/%s", path);
	for (char *c = object; *c; c++)
		if (*c == '/' || *c == '.')
			*c = *c == '/' ? '.' : '/';
	if (!drift_found(d, object, "is %d instead of %d", now, want))
		return 0;
	value = xasprintf("%d", want);
	rc = sysctl_write(path, value, e);
	return rc == -ENOENT ? 0 : rc;
}

struct search {
	const char *alias;
	struct link found;
};

static int take_by_alias(void *arg, const struct link *l)
{
	struct search *s = arg;

	if (l && strcmp(l->alias, s->alias) == 0)
		s->found = *l;
	return 0;
}

static int link_find(int nl, const struct link_want *want, struct link *ret, struct err *e)
{
	struct search s = {.alias = want->alias};
	struct link named = {0};
	int rc = link_get(nl, want->name, &named, e);

	if (rc < 0 && rc != -ENODEV)
		return rc;
	if (want->alias && strcmp(named.alias, want->alias) != 0)
		rc = link_each(nl, take_by_alias, &s, e);
	if (rc < 0)
		return rc;
	/* A link that only has the name belongs to another program. */
	*ret = want->alias && strcmp(named.alias, want->alias) != 0 ? s.found : named;
	return ret->index ? 0 : -ENODEV;
}

/* Describes the first difference. Returns NULL if there is none; the caller frees the text. */
static char *link_difference(const struct link_want *want, const struct link *l)
{
	if (strcmp(l->name, want->name) != 0)
		return xstrdup("was renamed");
	if (!(l->flags & IFF_UP))
		return xstrdup("is down");
	if (want->master && l->master != want->master)
		return xstrdup("is detached from its bridge");
	if (want->mtu && l->mtu != want->mtu)
		return xasprintf("has the MTU %u instead of %u", l->mtu, want->mtu);
	if (!net_mac_is_zero(&want->mac) && memcmp(&l->mac, &want->mac, sizeof l->mac) != 0)
		return xstrdup("has another MAC address");
	if ((l->flags & want->flags) != want->flags)
		return xstrdup("has other flags");
	if (want->group && l->group != want->group)
		return xstrdup("is in another device group");
	if (want->alias && strcmp(l->alias, want->alias) != 0)
		return xstrdup("has another alias");
	return NULL;
}

static int link_repair(int nl, const struct link_want *want, struct link *l, struct err *e)
{
	auto_batch b = NL_BATCH_INIT;
	int rc;

	if (strcmp(l->name, want->name) != 0) {
		/* Before Linux 6.2, only a link that is down can be renamed. */
		struct ifinfomsg down = {.ifi_index = l->index, .ifi_change = IFF_UP};

		nl_begin(&b, "take down an interface", 0, RTM_NEWLINK, 0, &down, sizeof down);
		nl_end(&b);
		link_set_begin(&b, "rename an interface", l->index, NULL, 0);
		nl_attr_str(&b, IFLA_IFNAME, want->name);
		nl_end(&b);
	}
	link_set_begin(&b, "restore an interface", l->index, NULL, IFF_UP | want->flags);
	if (want->master)
		nl_attr_u32(&b, IFLA_MASTER, (uint32_t)want->master);
	if (want->mtu)
		nl_attr_u32(&b, IFLA_MTU, want->mtu);
	if (want->group)
		nl_attr_u32(&b, IFLA_GROUP, want->group);
	if (want->alias)
		nl_attr(&b, IFLA_IFALIAS, want->alias, strlen(want->alias));
	/* Setting the address flushes the link's neighbours, even if it stays the same. */
	if (!net_mac_is_zero(&want->mac) && memcmp(&l->mac, &want->mac, sizeof l->mac) != 0)
		nl_attr(&b, IFLA_ADDRESS, &want->mac, sizeof want->mac);
	nl_end(&b);
	rc = nl_send(nl, &b, e);
	if (rc == 0)
		rc = link_get_index(nl, l->index, l, e);
	return rc < 0 ? rc : 1;
}

int drift_link_compare(struct net_drift *d, int nl, const struct link_want *want, struct link *l,
		       struct err *e)
{
	auto_free char *difference = link_difference(want, l), *object = NULL;

	if (!difference)
		return 0;
	object = want->label ? xstrdup(want->label) : xasprintf("interface %s", want->name);
	return drift_found(d, object, "%s", difference) ? link_repair(nl, want, l, e) : 0;
}

int drift_link(struct net_drift *d, int nl, const struct link_want *want, struct link *ret,
	       struct err *e)
{
	int rc = link_find(nl, want, ret, e);

	return rc < 0 ? rc : drift_link_compare(d, nl, want, ret, e);
}

int drift_address(struct net_drift *d, int nl, const struct link *l, const struct net_prefix *p,
		  struct err *e)
{
	int rc = p->ip.family ? link_addr_has(nl, l->index, p, e) : 1;
	auto_free char *object = NULL;
	char text[NET_PREFIX_TEXT];
	auto_batch b = NL_BATCH_INIT;

	if (rc != 0)
		return MIN_OF(rc, 0);
	object = xasprintf("address %s of %s", net_prefix_format(p, text), l->name);
	if (!drift_found(d, object, "is missing"))
		return 0;
	link_addr_add(&b, l->index, p);
	return nl_send(nl, &b, e);
}
