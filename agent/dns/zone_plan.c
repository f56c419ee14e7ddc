/*
 * The rules for a zone's address records. See zone_plan.h.
 */
#include "agent/dns/zone_plan.h"

#include "agent/dns/record_impl.h"
#include "base/addr.h"
#include "base/limits/swarm/dns_sync.h"
#include "base/str.h"
#include "base/strset.h"

#define MARKER_TTL_S 300
#define TTL_AUTOMATIC 1 /* the only TTL of a proxied record at Cloudflare */

#define T struct zone_edit
static const struct field edit_fields[] = {
	FIELD_STR(T, 0, name, NULL, 0),
	FIELD_STR(T, 0, text, NULL, 0),
};
static TABLE_DEFINE(zone_edit, edit_fields);
#undef T

#define T struct name_plan
static const struct field name_plan_fields[] = {
	FIELD_OBJ(T, 0, report, NULL, 0, dns_name),
	FIELD_LIST(T, 0, edits, NULL, 0, zone_edit),
	FIELD_STR(T, 0, marker_id, NULL, 0),
};
static TABLE_DEFINE(name_plan, name_plan_fields);
#undef T

static const struct field plan_fields[] = {
	FIELD_LIST(struct zone_plan, 0, names, NULL, 0, name_plan),
};
TABLE_DEFINE(zone_plan, plan_fields);

struct planner {
	const struct zone *zone;
	const struct dns_sync *sync;
	struct strs wanted;
	bool wants_ip4, wants_ip6;
	size_t n_marked;
	const char *successor;   /* the name of a marker with a higher epoch, or NULL */
	struct strset created;   /* the names that exist once the plans so far are applied */
	struct strset following; /* the names that have the swarm's addresses by then */
};

/* The state of the decision about one name. */
struct subject {
	struct planner *planner;
	struct name_plan *plan;
	const char *name;
	const struct zone_node *node, *markers;
	char *marker_name;
	char *rival;        /* describes a marker that is not the swarm's */
	unsigned n_markers; /* of any swarm, after the edits so far */
	bool marked;        /* by the swarm or a predecessor */
	bool rewritten;     /* an edit has replaced the markers that the zone had */
	bool marker_due;    /* an address has changed since the marker was written */
	char *marker;       /* the text of its only marker after the edits so far, or NULL */
	struct strs owned;  /* its addresses that are the swarm's, after the edits so far */
	bool proxied;
};

/* ---- Names ---- */

bool sync_covers(const struct dns_sync *s, const char *name)
{
	STRS_EACH (other, &s->zones)
		if (strlen(other) > strlen(s->zone) && name_is_in(name, other))
			return false;
	return name_is_in(name, s->zone);
}

/* Returns the epoch of an owner ID, or UINT64_MAX if it is not a number. */
static uint64_t owner_epoch(const char *id)
{
	const char *dot = strchr(id, '.');

	if (!dot)
		return 0;
	return dot[1] && !dot[1 + strspn(dot + 1, "0123456789")] ? strtoull(dot + 1, NULL, 10)
								 : UINT64_MAX;
}

static bool same_lineage(const char *a, const char *b)
{
	const size_t n = strcspn(a, ".");

	return n == strcspn(b, ".") && strncmp(a, b, n) == 0;
}

/* Returns whether the marker is the swarm's, or that of a lower epoch of its lineage. */
static bool marker_is_ours(const struct marker *m, const struct dns_sync *s)
{
	return str_same(m->swarm, s->swarm) ||
	       (same_lineage(m->swarm, s->swarm) && owner_epoch(m->swarm) < owner_epoch(s->swarm));
}

/* Returns the name of a marker that has a higher epoch of the swarm's lineage, or NULL. */
static const char *successor_find(const struct zone *z, const struct dns_sync *s)
{
	LIST_EACH (entry, &z->nodes)
		LIST_EACH (r, &entry->value.records) {
			auto_marker m = {0};

			if (r->type == DNS_TXT && marker_read(r->text, &m) > 0 &&
			    same_lineage(m.swarm, s->swarm) && !marker_is_ours(&m, s))
				return entry->key;
		}
	return NULL;
}

void zone_marked_names(const struct zone *z, const struct dns_sync *s, struct strs *ret)
{
	LIST_EACH (entry, &z->nodes)
		LIST_EACH (r, &entry->value.records) {
			auto_marker m = {0};
			auto_free char *place = NULL;

			if (r->type != DNS_TXT || marker_read(r->text, &m) <= 0 ||
			    !marker_is_ours(&m, s) || !sync_covers(s, m.name))
				continue;
			place = marker_name(z, m.name);
			if (str_same(place, entry->key))
				strs_add(ret, m.name);
		}
}

void zone_indexed_names(const struct zone *z, const struct dns_sync *s, struct strs *ret)
{
	for (unsigned i = 0; z->indexed && i < INDEX_SETS; i++) {
		auto_free char *set = index_set_name(z, i);

		LIST_EACH (r, &zone_node(z, set)->records)
			if (name_is_host(r->text) && sync_covers(s, r->text))
				strs_add(ret, r->text);
	}
}

static int name_depth(const char *name)
{
	int n = 0;

	for (; *name; name = name_parent(name))
		n++;
	return n;
}

/* "*" sorts before all other characters of a name. */
static int name_order(const void *a, const void *b)
{
	const int by_depth = name_depth(*(char *const *)a) - name_depth(*(char *const *)b);

	return by_depth ? by_depth : str_order(a, b);
}

void names_sort(struct strs *names)
{
	size_t n = 0;

	if (names->n)
		qsort(names->v, names->n, sizeof *names->v, name_order);
	for (size_t i = 0; i < names->n; i++) {
		if (n && str_same(names->v[n - 1], names->v[i]))
			free(names->v[i]);
		else
			names->v[n++] = names->v[i];
	}
	names->n = n;
}

/* ---- Reading a name ---- */

static bool is_address(const struct zone_record *r)
{
	return r->type == DNS_A || r->type == DNS_AAAA;
}

static enum dns_type address_type(const char *address)
{
	return strchr(address, ':') ? DNS_AAAA : DNS_A;
}

static bool node_is_proxied(const struct zone_node *node)
{
	LIST_EACH (r, &node->records)
		if (r->proxied)
			return true;
	return false;
}

static void markers_read(struct subject *n)
{
	LIST_EACH (r, &n->markers->records) {
		auto_marker m = {0};
		const int rc = r->type == DNS_TXT ? marker_read(r->text, &m) : 0;

		if (rc == 0)
			continue;
		str_set(&n->marker, ++n->n_markers == 1 ? r->text : NULL);
		if (rc < 0 || !str_same(m.name, n->name)) {
			str_set(&n->rival, "is damaged, or of a later version");
		} else if (!marker_is_ours(&m, n->planner->sync)) {
			free(n->rival);
			n->rival = xasprintf("belongs to the swarm %.64s%s", m.swarm,
					     same_lineage(m.swarm, n->planner->sync->swarm)
						     ? ", which has replaced this one"
						     : "");
		} else {
			n->marked = true;
			STRS_EACH (address, &m.addresses)
				if (strs_has(&n->plan->report.addresses, address) &&
				    !strs_has(&n->owned, address))
					strs_add(&n->owned, address);
		}
	}
}

static void subject_read(struct subject *n)
{
	const struct zone *z = n->planner->zone;

	n->marker_name = marker_name(z, n->name);
	n->node = zone_node(z, n->name);
	n->markers = zone_node(z, n->marker_name);
	n->proxied = node_is_proxied(n->node);
	LIST_EACH (r, &n->node->records)
		if (is_address(r))
			strs_add(&n->plan->report.addresses, r->text);
	markers_read(n);
}

static void subject_done(struct subject *n)
{
	free(n->marker_name);
	free(n->rival);
	free(n->marker);
	strs_done(&n->owned);
}

/* Sets the state, takes over `reason`, and returns true. */
static bool conclude(struct subject *n, enum dns_name_state state, char *reason)
{
	n->plan->report.state = state;
	n->plan->report.reason = reason;
	return true;
}

/* ---- Obstacles. Each function returns whether it has found one, and has set the state. ---- */

static bool read_failed(struct subject *n)
{
	const char *error = n->node->error ? n->node->error : n->markers->error;

	return error && conclude(n, DNS_NAME_FAILED, xasprintf("cannot read it: %s", error));
}

static bool is_taken(struct subject *n)
{
	const size_t n_addresses = n->plan->report.addresses.n;

	if (n->rival)
		return conclude(n, DNS_NAME_OTHER_SWARM,
				xasprintf("its marker %s %s", n->marker_name, n->rival));
	/* An operator who has replaced all of the swarm's addresses has moved the site. */
	if (n_addresses && !n->owned.n)
		return conclude(n, DNS_NAME_FOREIGN,
				xstrdup("it has addresses that this swarm has not written"));
	return false;
}

static bool swarm_is_replaced(struct subject *n)
{
	return !n->marked && n->planner->successor &&
	       conclude(n, DNS_NAME_OTHER_SWARM,
			xasprintf("the marker %s belongs to a swarm that has replaced this one",
				  n->planner->successor));
}

static bool has_placeholder(struct subject *n, const char *name)
{
	const struct zone_record *alias = node_record(zone_node(n->planner->zone, name), DNS_CNAME);

	return alias && is_placeholder_target(alias->text) &&
	       conclude(n, DNS_NAME_WAITING,
			xasprintf("%s has a temporary CNAME record for a certificate", name));
}

static bool leads_elsewhere(struct subject *n)
{
	const struct zone *z = n->planner->zone;
	const struct zone_record *alias = node_record(n->node, DNS_CNAME);
	const char *cut = NULL;

	for (const char *at = n->name; !str_same(at, z->apex); at = name_parent(at))
		if (node_record(zone_node(z, at), DNS_NS))
			cut = at;
	if (cut)
		return conclude(n, DNS_NAME_DELEGATED, xasprintf("%s is a zone of its own", cut));
	if (n->node->redirected)
		return conclude(n, DNS_NAME_ALIAS, xstrdup("a name above it has a DNAME record"));
	return alias && (has_placeholder(n, n->name) ||
			 conclude(n, DNS_NAME_ALIAS,
				  xasprintf("it has a CNAME record to %.255s", alias->text)));
}

static bool name_exists(const struct planner *p, const char *name)
{
	return zone_node(p->zone, name)->exists || strset_has(&p->created, name, strlen(name)) ||
	       str_same(name, p->zone->apex);
}

static bool name_has_records(const struct planner *p, const char *name)
{
	return zone_node(p->zone, name)->records.n || strset_has(&p->following, name, strlen(name));
}

/* Returns the parent of the wildcard that can serve `name`, or `name` if none can. */
static const char *wildcard_parent(const struct planner *p, const char *name, const char *encloser)
{
	for (const char *at = encloser;; at = name_parent(at)) {
		auto_free char *wildcard = xasprintf("*.%s", at);

		if (!p->zone->wildcards_pass || str_same(at, p->zone->apex) ||
		    name_has_records(p, at) || (at != name && name_has_records(p, wildcard)))
			return at;
	}
}

/* Returns whether the wildcard has a type for which the wanted addresses are no substitute. */
static bool has_other_types(const struct planner *p, const struct zone_node *node)
{
	const bool only_ip6 = p->wants_ip6 && !p->wants_ip4;

	LIST_EACH (r, &node->records)
		if (r->type == DNS_A || r->type == DNS_CNAME ? only_ip6 : r->type != DNS_AAAA)
			return true;
	return false;
}

/* Returns whether the wildcard sends visitors to other servers than the swarm's. */
static bool wildcard_leads_elsewhere(const struct planner *p, const char *name,
				     const struct zone_node *node)
{
	if (!p->wanted.n || strset_has(&p->following, name, strlen(name)))
		return false;
	LIST_EACH (r, &node->records)
		if (r->type == DNS_CNAME ? !strset_has(&p->following, r->text, strlen(r->text))
					 : is_address(r) && !strs_has(&p->wanted, r->text))
			return true;
	return false;
}

/*
 * A new name ends the wildcard's effect on all of its own types, and on the names above it that it
 * brings into existence (RFC 4592, section 2.2.2). A marker is the operator's consent to that.
 * This function also passes the wildcard's proxy setting on to the name.
 */
static bool hides_wildcard(struct subject *n)
{
	const struct planner *p = n->planner;
	const char *encloser = n->name, *parent;
	const struct zone_node *source;
	auto_free char *wildcard = NULL;
	bool hides_parent;

	while (!name_exists(p, encloser))
		encloser = name_parent(encloser);
	parent = wildcard_parent(p, n->name, encloser);
	if (parent == n->name)
		return false;
	wildcard = xasprintf("*.%s", parent);
	source = zone_node(p->zone, wildcard);
	hides_parent = parent == encloser && encloser != name_parent(n->name);
	n->proxied = node_is_proxied(source);
	if (n->marked || p->sync->mode == DNS_SYNC_HAND_OVER)
		return false;
	if (has_placeholder(n, encloser))
		return true;
	if (source->error)
		return conclude(n, DNS_NAME_FAILED,
				xasprintf("cannot read %s: %s", wildcard, source->error));
	if (!hides_parent && !has_other_types(p, source))
		return wildcard_leads_elsewhere(p, wildcard, source) &&
		       conclude(n, DNS_NAME_WILDCARD,
				xasprintf("%s sends its visitors to other servers", wildcard));
	/* Only some of Cloudflare's name servers let a wildcard pass the closest encloser. */
	if (parent == encloser && strset_has(&p->following, wildcard, strlen(wildcard)))
		return conclude(n, DNS_NAME_CURRENT, NULL);
	return source->records.n &&
	       conclude(n, DNS_NAME_WILDCARD,
			hides_parent ? xasprintf("a record for it would hide %s from %s", wildcard,
						 name_parent(n->name))
				     : xasprintf("a record for it would hide the records of other "
						 "types that it has from %s",
						 wildcard));
}

static bool zone_is_full(struct subject *n)
{
	return !n->marked && n->planner->n_marked >= LIMIT_DNS_SYNC_NAMES &&
	       conclude(n, DNS_NAME_FAILED,
			xasprintf("the swarm already has %u names in this zone, which is the limit",
				  LIMIT_DNS_SYNC_NAMES));
}

/* ---- Edits ---- */

static struct zone_edit *edit_add(struct subject *n, enum plan_step step, enum edit_kind kind,
				  const char *name, unsigned type, const char *text)
{
	struct zone_edit *edit = LIST_ADD(&n->plan->edits);

	*edit = (struct zone_edit){.step = n->planner->zone->atomic ? STEP_ADD : step,
				   .kind = kind,
				   .name = xstrdup(name),
				   .text = xstrdup(text),
				   .type = type,
				   .ttl_s = MARKER_TTL_S};
	return edit;
}

static void record_delete(struct subject *n, enum plan_step step, const char *name,
			  const struct zone_record *r)
{
	edit_add(n, step, EDIT_DELETE, name, r->type, r->text)->record = r;
}

static void markers_delete(struct subject *n, enum plan_step step)
{
	LIST_EACH (r, &n->markers->records) {
		auto_marker m = {0};

		if (!n->rewritten && r->type == DNS_TXT && marker_read(r->text, &m) != 0)
			record_delete(n, step, n->marker_name, r);
	}
	if (n->rewritten)
		(void)edit_add(n, step, EDIT_UNMARK, n->marker_name, DNS_TXT, n->marker);
	n->rewritten = true;
	n->n_markers = 0;
}

/*
 * The marker is replaced and not changed in place. Deleting a record that is gone fails at
 * Cloudflare, so of two writers who have read the same marker only one succeeds.
 */
static void marker_write(struct subject *n, enum plan_step step)
{
	auto_free char *text = NULL;

	if (n->owned.n)
		qsort(n->owned.v, n->owned.n, sizeof *n->owned.v, str_order);
	text = marker_text(n->planner->sync->swarm, n->name, &n->owned);
	if (!n->marker_due && str_same(text, n->marker))
		return;
	n->marker_due = false;
	markers_delete(n, step);
	(void)edit_add(n, step, EDIT_ADD, n->marker_name, DNS_TXT, text);
	str_set(&n->marker, text);
	n->n_markers = 1;
}

static void addresses_drop(struct strs *addresses, const char *address)
{
	size_t n = 0;

	for (size_t i = 0; i < addresses->n; i++) {
		if (str_same(addresses->v[i], address))
			free(addresses->v[i]);
		else
			addresses->v[n++] = addresses->v[i];
	}
	addresses->n = n;
}

static void address_delete(struct subject *n, enum plan_step step, const struct zone_record *r)
{
	addresses_drop(&n->owned, r->text);
	record_delete(n, step, n->name, r);
	strs_add(&n->plan->report.removed, r->text);
	n->marker_due = true;
}

static bool is_owned(const struct subject *n, const struct zone_record *r)
{
	return is_address(r) && strs_has(&n->owned, r->text);
}

/* Returns whether the name has a wanted address of this type after the edits so far. */
static bool has_wanted(const struct subject *n, enum dns_type type)
{
	LIST_EACH (r, &n->node->records)
		if (r->type == type && strs_has(&n->planner->wanted, r->text))
			return true;
	STRS_EACH (address, &n->plan->report.added)
		if (address_type(address) == type)
			return true;
	return false;
}

/* Returns the type that takes over the visitors of an unwanted address, or 0 if there is none. */
static unsigned successor_type(const struct planner *p, enum dns_type type)
{
	return type == DNS_AAAA && p->wants_ip6 ? DNS_AAAA : p->wants_ip4 ? DNS_A : 0;
}

/* Deletes the unwanted addresses that this step may delete, and returns whether there were any. */
static bool unwanted_delete(struct subject *n, enum plan_step step)
{
	const size_t before = n->owned.n;

	LIST_EACH (r, &n->node->records) {
		const unsigned successor = successor_type(n->planner, r->type);

		if (is_owned(n, r) && !strs_has(&n->planner->wanted, r->text) && successor &&
		    (step == STEP_RETIRE || has_wanted(n, successor)))
			address_delete(n, step, r);
	}
	return n->owned.n != before;
}

/* The records of a set share their TTL (RFC 2181, section 5.2), so an unmarked one decides it. */
static uint32_t set_ttl(const struct subject *n, enum dns_type type)
{
	LIST_EACH (r, &n->node->records)
		if (r->type == type && !is_owned(n, r) &&
		    !strs_has(&n->plan->report.removed, r->text))
			return r->ttl_s;
	return MAX_OF(n->planner->sync->ttl_s, n->planner->zone->least_ttl_s);
}

/* Adds the address, as a new record or else in place of `old`. */
static void address_add(struct subject *n, const char *address, const struct zone_record *old)
{
	struct zone_edit *edit =
		edit_add(n, old ? STEP_WITHDRAW : STEP_ADD, old ? EDIT_REPLACE : EDIT_ADD, n->name,
			 address_type(address), address);

	if (old) {
		addresses_drop(&n->owned, old->text);
		strs_add(&n->plan->report.removed, old->text);
	}
	edit->record = old;
	edit->proxied = n->proxied;
	edit->ttl_s = n->proxied ? TTL_AUTOMATIC : set_ttl(n, edit->type);
	strs_add(&n->owned, address);
	strs_add(&n->plan->report.added, address);
	n->marker_due = true;
}

/* Changes one record of each type that has no wanted address, which a full zone still allows. */
static void unwanted_replace(struct subject *n)
{
	STRS_EACH (address, &n->planner->wanted)
		LIST_EACH (r, &n->node->records)
			if (r->type == address_type(address) && is_owned(n, r) &&
			    !has_wanted(n, r->type))
				address_add(n, address, r);
}

static void wanted_add(struct subject *n)
{
	struct dns_name *report = &n->plan->report;
	struct zone_edit *edit;

	LIST_EACH (r, &n->node->records) {
		if (!is_owned(n, r) || r->proxied || r->ttl_s == set_ttl(n, r->type) ||
		    !strs_has(&n->planner->wanted, r->text))
			continue;
		edit = edit_add(n, STEP_ADD, EDIT_TTL, n->name, r->type, r->text);
		edit->record = r;
		edit->ttl_s = set_ttl(n, r->type);
	}
	STRS_EACH (address, &n->planner->wanted)
		if (!strs_has(&report->addresses, address) && !strs_has(&report->added, address))
			address_add(n, address, NULL);
}

/* Returns the name's first address that is unmarked, or else NULL. */
static const char *unmarked_address(const struct subject *n)
{
	STRS_EACH (address, &n->plan->report.addresses)
		if (!strs_has(&n->owned, address) && !strs_has(&n->plan->report.removed, address))
			return address;
	return NULL;
}

static void follow_conclude(struct subject *n)
{
	const struct planner *p = n->planner;
	const char *unmarked = unmarked_address(n);
	bool held = !p->wanted.n;

	STRS_EACH (address, &n->owned)
		held |= !strs_has(&p->wanted, address);
	if (unmarked)
		(void)conclude(n, DNS_NAME_SHARED,
			       xasprintf("it also has the address %.64s, which this swarm has not "
					 "written",
					 unmarked));
	else if (held && (p->wanted.n || p->sync->mode == DNS_SYNC_FOLLOW))
		(void)conclude(n, DNS_NAME_HELD,
			       xasprintf("no healthy node has a public %saddress",
					 p->wanted.n ? "IPv4 " : ""));
}

static void name_follow(struct subject *n)
{
	struct planner *p = n->planner;
	const bool in_steps = !p->zone->atomic;

	if (in_steps)
		unwanted_replace(n);
	(void)unwanted_delete(n, STEP_WITHDRAW);
	if (in_steps && n->marker_due)
		marker_write(n, STEP_WITHDRAW);
	wanted_add(n);
	if (!in_steps)
		(void)unwanted_delete(n, STEP_RETIRE);
	if (n->owned.n || n->marked || p->sync->mode == DNS_SYNC_HAND_OVER)
		marker_write(n, STEP_ADD);
	if (unwanted_delete(n, STEP_RETIRE))
		marker_write(n, STEP_RETIRE);
	follow_conclude(n);
	p->n_marked += !n->marked && n->n_markers;
	if (!n->owned.n)
		return;
	(void)strset_add(&p->following, n->name, strlen(n->name));
	for (const char *at = n->name; !name_exists(p, at); at = name_parent(at))
		(void)strset_add(&p->created, at, strlen(at));
}

static void name_remove(struct subject *n)
{
	LIST_EACH (r, &n->node->records)
		if (is_owned(n, r))
			address_delete(n, STEP_RETIRE, r);
	markers_delete(n, STEP_RETIRE);
}

/* The index lists a name while it has any swarm's marker. */
static void index_update(struct subject *n)
{
	const struct zone *z = n->planner->zone;
	auto_free char *set = index_name(z, n->name);
	const struct zone_record *entry = NULL;

	LIST_EACH (r, &zone_node(z, set)->records)
		if (str_same(r->text, n->name))
			entry = r;
	if (entry && !n->n_markers)
		record_delete(n, STEP_ADD, set, entry);
	else if (!entry && n->n_markers && (n->marked || n->rewritten))
		(void)edit_add(n, STEP_ADD, EDIT_ADD, set, DNS_TXT, n->name);
}

/* ---- The decision ---- */

static void name_decide(struct subject *n)
{
	const enum dns_sync_mode mode = n->planner->sync->mode;
	/* The operator has deleted the addresses of a name without a route, and left its marker. */
	const bool abandoned = n->plan->report.unused && !n->owned.n;

	if (mode == DNS_SYNC_REMOVE || abandoned) {
		if (n->marked && !n->rival)
			name_remove(n);
		else
			(void)is_taken(n);
		return;
	}
	if (leads_elsewhere(n) ||
	    (mode == DNS_SYNC_FOLLOW && (is_taken(n) || swarm_is_replaced(n))) ||
	    hides_wildcard(n) || zone_is_full(n))
		return;
	if (mode == DNS_SYNC_HAND_OVER)
		STRS_EACH (address, &n->plan->report.addresses)
			if (!strs_has(&n->owned, address))
				strs_add(&n->owned, address);
	name_follow(n);
}

static void name_plan_make(struct planner *p, struct name_plan *plan)
{
	CLEANUP(subject_done) struct subject n = {p, plan, .name = plan->report.name};

	if (!name_is_host(n.name)) {
		(void)conclude(&n, DNS_NAME_FAILED, xstrdup("it is not a valid host name"));
		return;
	}
	subject_read(&n);
	if (read_failed(&n))
		return;
	if (!plan->index_only)
		name_decide(&n);
	if (p->zone->indexed)
		index_update(&n);
	if (plan->report.state == DNS_NAME_CURRENT && plan->edits.n)
		plan->report.state = DNS_NAME_CHANGED;
}

static void wanted_select(struct planner *p)
{
	unsigned counts[2] = {0};

	STRS_EACH (address, &p->sync->addresses) {
		char text[NET_IP_TEXT];
		struct net_ip ip;

		if (net_ip_parse(address, &ip) == 0 &&
		    !strs_has(&p->wanted, net_ip_format(&ip, text)) &&
		    counts[ip.family == AF_INET6]++ < LIMIT_DNS_SYNC_ADDRESSES)
			strs_add(&p->wanted, text);
	}
	p->wants_ip4 = counts[0];
	p->wants_ip6 = counts[1];
}

static int plan_order(const void *a, const void *b)
{
	return strcmp(((const struct name_plan *)a)->report.name,
		      ((const struct name_plan *)b)->report.name);
}

void zone_plan_make(const struct zone *z, const struct dns_sync *s, struct zone_plan *ret)
{
	struct planner p = {.zone = z, .sync = s, .successor = successor_find(z, s)};
	auto_strset requested = {0}, ours = {0};
	auto_strs names = {0}, marked = {0};

	wanted_select(&p);
	zone_marked_names(z, s, &marked);
	STRS_EACH (name, &marked)
		p.n_marked += strset_add(&ours, name, strlen(name));
	STRS_EACH (name, &s->names)
		if (sync_covers(s, name) && strset_add(&requested, name, strlen(name)))
			strs_add(&names, name);
	if (s->mode == DNS_SYNC_FOLLOW) {
		STRS_EACH (name, &marked)
			strs_add(&names, name);
		zone_indexed_names(z, s, &names);
	}
	names_sort(&names);
	STRS_EACH (name, &names) {
		struct name_plan *plan = LIST_ADD(&ret->names);

		plan->report.name = xstrdup(name);
		plan->report.unused = !strset_has(&requested, name, strlen(name));
		plan->index_only = plan->report.unused && !strset_has(&ours, name, strlen(name));
		name_plan_make(&p, plan);
	}
	if (ret->names.n)
		qsort(ret->names.v, ret->names.n, sizeof *ret->names.v, plan_order);
	strs_done(&p.wanted);
	strset_done(&p.created);
	strset_done(&p.following);
}

void name_plan_fail(struct name_plan *plan, enum plan_step step, const char *reason)
{
	plan->report.state = DNS_NAME_FAILED;
	str_set(&plan->report.reason, reason);
	LIST_EACH (edit, &plan->edits)
		if (edit->step >= step) {
			addresses_drop(&plan->report.added, edit->text);
			addresses_drop(&plan->report.removed,
				       edit->record ? edit->record->text : edit->text);
		}
}
