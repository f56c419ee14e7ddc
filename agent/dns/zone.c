/*
 * A zone's records, markers and index. See zone.h.
 */
#include "agent/dns/zone.h"

#include "base/addr.h"
#include "base/crypt/crypto.h"
#include "base/id.h"
#include "base/str.h"

#define LABEL_MAX 63
#define HASH_BYTES 16
#define LOWER_ALNUM "abcdefghijklmnopqrstuvwxyz0123456789"

#define T struct zone_record
static const struct field record_fields[] = {
	FIELD_U32(T, 0, type, NULL, 0),     FIELD_U32(T, 0, ttl_s, NULL, 0),
	FIELD_STR(T, 0, text, NULL, 0),     FIELD_STR(T, 0, id, NULL, 0),
	FIELD_BOOL(T, 0, proxied, NULL, 0), FIELD_BYTES(T, 0, data, NULL, 0),
};
static TABLE_DEFINE(zone_record, record_fields);
#undef T

#define T struct zone_node
static const struct field node_fields[] = {
	FIELD_LIST(T, 0, records, NULL, 0, zone_record),
	FIELD_BOOL(T, 0, exists, NULL, 0),
	FIELD_BOOL(T, 0, redirected, NULL, 0),
	FIELD_STR(T, 0, error, NULL, 0),
};
static TABLE_DEFINE(zone_node, node_fields);
#undef T

#define T struct zone
static const struct field zone_fields[] = {
	FIELD_STR(T, 0, apex, NULL, 0),
	FIELD_MAP(T, 0, nodes, NULL, 0, zone_node),
	FIELD_BOOL(T, 0, indexed, NULL, 0),
	FIELD_BOOL(T, 0, atomic, NULL, 0),
	FIELD_BOOL(T, 0, wildcards_pass, NULL, 0),
	FIELD_U32(T, 0, least_ttl_s, NULL, 0),
};
TABLE_DEFINE(zone, zone_fields);
#undef T

const struct zone_node *zone_node(const struct zone *z, const char *name)
{
	static const struct zone_node empty;
	const struct zone_node *node = MAP_GET(&z->nodes, name);

	return node ? node : &empty;
}

const struct zone_record *node_record(const struct zone_node *node, enum dns_type type)
{
	LIST_EACH (r, &node->records)
		if (r->type == type)
			return r;
	return NULL;
}

struct zone_record *zone_add(struct zone *z, const char *name, unsigned type, const char *text)
{
	struct zone_node *node;
	struct zone_record *r;
	char address[NET_IP_TEXT];
	struct net_ip ip;

	/* The names above a challenge's record exist only for minutes. */
	if (!str_has_prefix(name, "_acme-"))
		for (const char *at = name; name_is_in(at, z->apex); at = name_parent(at))
			MAP_PUT(&z->nodes, at)->exists = true;
	if ((type == DNS_A || type == DNS_AAAA) && net_ip_parse(text, &ip) == 0)
		text = net_ip_format(&ip, address);
	node = MAP_PUT(&z->nodes, name);
	r = LIST_ADD(&node->records);
	r->type = type;
	r->text = xstrdup(text);
	for (char *p = r->text; *p; p++)
		if (*p < ' ' || *p > '~')
			*p = '?';
	return r;
}

bool name_is_in(const char *name, const char *domain)
{
	const size_t n = strlen(name), m = strlen(domain);

	return str_has_suffix(name, domain) && (n == m || name[n - m - 1] == '.');
}

bool name_is_host(const char *name)
{
	if (strlen(name) > DNS_NAME_MAX)
		return false;
	for (const char *label = str_has_prefix(name, "*.") ? name + 2 : name;;) {
		const size_t n = strspn(label, LOWER_ALNUM "-_");

		if (!n || n > LABEL_MAX || *label == '_')
			return false;
		if (label[n] != '.')
			return !label[n];
		label += n + 1;
	}
}

bool name_is_ascii(const char *name)
{
	while (*name && !(*name & 0x80))
		name++;
	return !*name;
}

static bool addresses_read(char *list, struct strs *ret)
{
	for (char *rest = *list ? list : NULL; rest;) {
		char text[NET_IP_TEXT];
		struct net_ip ip;

		if (net_ip_parse(strsep(&rest, ","), &ip) < 0)
			return false;
		strs_add(ret, net_ip_format(&ip, text));
	}
	return true;
}

/* Unknown keys are ignored, so that a later release can add some without a new version. */
int marker_read(const char *text, struct marker *ret)
{
	auto_free char *copy = xstrdup(text);
	char *rest = copy;
	bool valid;

	if (!str_has_prefix(text, "shoal="))
		return 0;
	valid = str_same(strsep(&rest, " "), "shoal=1");
	while (valid && rest) {
		char *value = strsep(&rest, " ");
		const char *key = strsep(&value, "=");

		if (value && str_same(key, "swarm"))
			str_set(&ret->swarm, value);
		else if (value && str_same(key, "name"))
			str_set(&ret->name, value);
		else if (value && str_same(key, "addresses"))
			valid = addresses_read(value, &ret->addresses);
	}
	valid = valid && ret->name && name_is_host(ret->name) && ret->swarm && *ret->swarm;
	return valid ? 1 : -EINVAL;
}

void marker_done(struct marker *m)
{
	free(m->swarm);
	free(m->name);
	strs_done(&m->addresses);
}

char *marker_text(const char *swarm, const char *name, const struct strs *addresses)
{
	auto_buf text = BUF_INIT(SIZE_MAX / 2);

	(void)buf_addf(&text, "shoal=1 swarm=%s name=%s addresses=", swarm, name);
	for (size_t i = 0; i < addresses->n; i++)
		(void)buf_addf(&text, "%s%s", i ? "," : "", addresses->v[i]);
	return buf_take(&text);
}

char *marker_name(const struct zone *z, const char *name)
{
	const bool wildcard = *name == '*';
	const int n = (int)(strlen(name) - strlen(z->apex)) - wildcard;
	char *plain = xasprintf("%s%.*s_shoal.%s",
				wildcard ? "_wildcard"
				: n      ? ""
					 : "_apex.",
				n, name + wildcard, z->apex);
	uint8_t hash[SHA256_LEN];
	char hex[2 * HASH_BYTES + 1];

	if (strlen(plain) <= DNS_NAME_MAX)
		return plain;
	free(plain);
	crypto_sha256(name, strlen(name), hash);
	hex_encode(hash, HASH_BYTES, hex);
	return xasprintf("_%s._shoal.%s", hex, z->apex);
}

char *index_set_name(const struct zone *z, unsigned set)
{
	return xasprintf("_list-%02x._shoal.%s", set, z->apex);
}

char *index_name(const struct zone *z, const char *name)
{
	uint8_t hash[SHA256_LEN];

	crypto_sha256(name, strlen(name), hash);
	return index_set_name(z, hash[0] % INDEX_SETS);
}
