/*
 * Building, signing and reading DNS messages. See message.h.
 */
#include "agent/dns/message.h"

#include <ctype.h>
#include <resolv.h>

#include <openssl/hmac.h>

#include "base/addr.h"
#include "base/crypt/crypto.h"
#include "base/id.h"
#include "base/str.h"
#include "base/text/base64.h"

/* Offsets in the header. */
enum { AT_FLAGS = 2, AT_QUESTIONS = 4, AT_ANSWERS = 6, AT_AUTHORITIES = 8, AT_EXTRAS = 10 };

#define FLAG_RESPONSE 0x8000
#define FLAG_UPDATE (ns_o_update << 11)
#define FLAG_AUTHORITATIVE 0x0400
#define FLAG_RECURSE 0x0100
#define FLAG_RCODE 0x000f
#define RECORD_TTL_S 1 /* so that no resolver still has the previous challenge's value */
#define TSIG_FUDGE_S 300
#define TSIG_TIME_LEN 6

/* ---- Writing ---- */

static void put(struct buf *b, uint64_t value, unsigned bytes)
{
	while (bytes--)
		(void)buf_addc(b, (char)(value >> 8 * bytes));
}

/* Appends a name in the canonical form: uncompressed and in lower case. */
static void put_name(struct buf *b, const char *name)
{
	uint8_t wire[NS_MAXCDNAME];
	int n = dn_comp(name, wire, sizeof wire, NULL, NULL);

	b->failed |= n < 0;
	for (int i = 0; i < n; i++) /* No label is long enough for its length to be a letter. */
		(void)buf_addc(b, (char)tolower(wire[i]));
}

static void put_head(struct buf *b, const char *name, unsigned type, unsigned class)
{
	put_name(b, name);
	put(b, type, 2);
	put(b, class, 2);
}

static void put_header(struct buf *b, unsigned flags, unsigned answers, unsigned authorities)
{
	put(b, random_u64(), 2);
	put(b, flags, 2);
	put(b, 1, 2);
	put(b, answers, 2);
	put(b, authorities, 2);
	put(b, 0, 2);
}

void dns_request_query(struct dns_request *r, const char *name, enum dns_type type)
{
	put_header(&r->wire, FLAG_RECURSE, 0, 0);
	put_head(&r->wire, name, type, ns_c_in);
}

void dns_request_lookup(struct dns_request *r, const char *name, enum dns_type type)
{
	put_header(&r->wire, 0, 0, 0);
	put_head(&r->wire, name, type, ns_c_in);
}

void dns_update_append_data(struct dns_update *u, enum dns_operation operation, const char *name,
			    enum dns_type type, uint32_t ttl_s, const struct bytes *data)
{
	const bool is_change = operation >= DNS_ADD;
	struct buf *b = is_change ? &u->changes : &u->prerequisites;

	put_head(b, name, operation == DNS_REQUIRE_UNUSED ? (unsigned)ns_t_any : type,
		 operation == DNS_ADD || operation == DNS_REQUIRE_ONLY ? ns_c_in : ns_c_none);
	put(b, ttl_s, 4);
	put(b, data->n, 2);
	if (data->n)
		(void)buf_add(b, data->p, data->n);
	u->n_changes += is_change;
	u->n_prerequisites += !is_change;
}

static void put_value(struct buf *b, enum dns_type type, const char *value)
{
	struct net_ip ip = {0};

	if (type == DNS_TXT) {
		for (size_t n; (n = MIN_OF(strlen(value), UINT8_MAX)); value += n) {
			put(b, n, 1);
			(void)buf_add(b, value, n);
		}
	} else if (type == DNS_CNAME) {
		put_name(b, value);
	} else {
		b->failed |= net_ip_parse(value, &ip) < 0;
		(void)buf_add(b, ip.b, net_ip_size(ip.family));
	}
}

static void update_append_value(struct dns_update *u, enum dns_operation operation,
				const char *name, enum dns_type type, uint32_t ttl_s,
				const char *value)
{
	auto_buf data = BUF_INIT(DNS_MESSAGE_MAX);

	if (operation != DNS_REQUIRE_UNUSED)
		put_value(&data, type, value);
	dns_update_append_data(u, operation, name, type, ttl_s,
			       &(struct bytes){(uint8_t *)data.p, data.len});
	u->changes.failed |= data.failed;
}

void dns_update_append(struct dns_update *u, enum dns_operation operation, const char *name,
		       enum dns_type type, const char *value)
{
	update_append_value(u, operation, name, type, operation == DNS_ADD ? RECORD_TTL_S : 0,
			    value);
}

void dns_update_add(struct dns_update *u, const char *name, enum dns_type type, uint32_t ttl_s,
		    const char *value)
{
	update_append_value(u, DNS_ADD, name, type, ttl_s, value);
}

void dns_update_done(struct dns_update *u)
{
	buf_done(&u->prerequisites);
	buf_done(&u->changes);
}

void dns_request_update(struct dns_request *r, const char *zone, const struct dns_update *u)
{
	put_header(&r->wire, FLAG_UPDATE, u->n_prerequisites, u->n_changes);
	put_head(&r->wire, zone, DNS_SOA, ns_c_in);
	(void)buf_join(&r->wire, &u->prerequisites);
	(void)buf_join(&r->wire, &u->changes);
	r->wire.failed |= u->prerequisites.failed || u->changes.failed;
}

/* ---- Reading ---- */

struct reader {
	const struct buf *message;
	size_t at;
	bool failed; /* a read was out of bounds or invalid */
};

static void skip(struct reader *r, size_t bytes)
{
	r->failed |= r->at + bytes > r->message->len;
	r->at += bytes;
}

static uint64_t get(struct reader *r, unsigned bytes)
{
	uint64_t value = 0;

	skip(r, bytes);
	for (; bytes && !r->failed; bytes--)
		value = value << 8 | (uint8_t)r->message->p[r->at - bytes];
	return value;
}

static void get_name(struct reader *r, char ret[NS_MAXDNAME])
{
	const uint8_t *p = (const uint8_t *)r->message->p;
	int n = r->failed ? -1 : dn_expand(p, p + r->message->len, p + r->at, ret, NS_MAXDNAME);

	r->failed = n < 0;
	r->at += (size_t)MAX_OF(n, 0);
}

static unsigned header_field(const struct buf *message, size_t at)
{
	return (unsigned)get(&(struct reader){message, at, false}, 2);
}

/* Returns a reader at the first record. */
static struct reader records_begin(const struct buf *message)
{
	struct reader r = {message, 0, false};
	char name[NS_MAXDNAME];

	skip(&r, DNS_HEADER);
	for (unsigned i = header_field(message, AT_QUESTIONS); i && !r.failed; i--) {
		get_name(&r, name);
		skip(&r, NS_QFIXEDSZ);
	}
	return r;
}

struct record {
	size_t start;
	char name[NS_MAXDNAME];
	unsigned type;
	uint32_t ttl_s;
	size_t size; /* of its data */
	struct reader data;
};

static bool record_next(struct reader *r, struct record *ret)
{
	ret->start = r->at;
	get_name(r, ret->name);
	ret->type = (unsigned)get(r, 2);
	skip(r, NS_INT16SZ); /* the class */
	ret->ttl_s = (uint32_t)get(r, 4);
	ret->size = get(r, 2);
	ret->data = *r;
	skip(r, ret->size);
	return !r->failed;
}

bool dns_response_is_authoritative(const struct buf *response)
{
	return header_field(response, AT_FLAGS) & FLAG_AUTHORITATIVE;
}

bool dns_response_has_answers(const struct buf *response)
{
	return header_field(response, AT_ANSWERS) > 0;
}

bool dns_response_is_nxdomain(const struct buf *response)
{
	return (header_field(response, AT_FLAGS) & FLAG_RCODE) == DNS_NXDOMAIN;
}

bool dns_response_is_conflict(const struct buf *response)
{
	const unsigned code = header_field(response, AT_FLAGS) & FLAG_RCODE;

	return code == ns_r_yxrrset || code == ns_r_nxrrset;
}

bool dns_response_is_redirected(const struct buf *response)
{
	struct reader r = records_begin(response);
	struct record rr;

	return dns_response_has_answers(response) && record_next(&r, &rr) && rr.type == ns_t_dname;
}

bool dns_response_is_from(const struct buf *response, const char *apex)
{
	unsigned left = header_field(response, AT_ANSWERS) + header_field(response, AT_AUTHORITIES);
	struct reader r = records_begin(response);
	struct record rr;

	for (; left && record_next(&r, &rr); left--)
		if (rr.type == DNS_SOA && strcasecmp(rr.name, apex) != 0)
			return false;
	return dns_response_is_authoritative(response);
}

/* Appends the record's data as text. That of other types than addresses, CNAME and TXT is empty. */
static void record_text(struct record *rr, struct buf *ret)
{
	const char *data = rr->data.message->p + rr->data.at;
	struct net_ip ip = {.family = rr->type == DNS_A ? AF_INET : AF_INET6};
	char text[NS_MAXDNAME];

	if (rr->type == DNS_TXT) {
		for (size_t at = 0, n; at < rr->size; at += 1 + n) {
			n = MIN_OF((uint8_t)data[at], rr->size - at - 1);
			(void)buf_add(ret, data + at + 1, n);
		}
	} else if (rr->type == DNS_CNAME) {
		get_name(&rr->data, text);
		(void)buf_adds(ret, rr->data.failed ? "" : text);
	} else if ((rr->type == DNS_A || rr->type == DNS_AAAA) &&
		   rr->size == net_ip_size(ip.family)) {
		memcpy(ip.b, data, rr->size);
		(void)buf_adds(ret, net_ip_format(&ip, text));
	}
}

void dns_response_records(const struct buf *response, const char *name, enum dns_type type,
			  struct zone *z)
{
	struct reader r = records_begin(response);
	struct record rr;

	for (unsigned i = header_field(response, AT_ANSWERS); i && record_next(&r, &rr); i--) {
		auto_buf text = BUF_INIT(DNS_MESSAGE_MAX);
		const char *data = response->p + rr.data.at;
		struct zone_record *record;

		if (rr.type != type || strcasecmp(rr.name, name) != 0)
			continue;
		record_text(&rr, &text);
		record = zone_add(z, name, type, buf_text(&text));
		record->ttl_s = rr.ttl_s;
		record->data = (struct bytes){memcpy(xmalloc(rr.size + 1), data, rr.size), rr.size};
	}
}

void dns_response_answers(const struct buf *response, const char *name, enum dns_type type,
			  struct strs *ret)
{
	struct reader r = records_begin(response);
	char text[NS_MAXDNAME];
	struct record rr;

	for (unsigned i = header_field(response, AT_ANSWERS); i && record_next(&r, &rr); i--) {
		size_t n = type == DNS_TXT ? get(&rr.data, 1) : 0;

		if (rr.type != type || strcasecmp(rr.name, name) != 0)
			continue;
		if (type == DNS_TXT)
			skip(&rr.data, n);
		else
			get_name(&rr.data, text);
		if (!rr.data.failed)
			*LIST_ADD(ret) = type == DNS_TXT ? xstrndup(response->p + rr.data.at - n, n)
							 : xstrdup(text);
	}
}

/* ---- Signatures (RFC 8945) ---- */

struct tsig {
	size_t start; /* of the record in its message */
	uint64_t time_s, fudge_s, error;
	size_t mac_at, mac_len;
};

/* Appends the variables of section 4.3.3 to `text`, and returns the length of its MAC, or 0. */
static unsigned tsig_mac(struct buf *text, const struct dns_credentials *key, const struct tsig *t,
			 uint8_t ret[TSIG_MAC_MAX])
{
	const EVP_MD *digest = EVP_get_digestbyname(key->algorithm + strlen("hmac-"));
	unsigned len = 0;
	size_t n = 0;
	char *secret = base64_decode(key->secret, &n);

	put_name(text, key->user);
	put(text, ns_c_any, 2);
	put(text, 0, 4);
	put_name(text, key->algorithm);
	put(text, t->time_s, TSIG_TIME_LEN);
	put(text, t->fudge_s, 2);
	put(text, 0, 4); /* no error and no other data */
	if (secret && digest && buf_status(text) == 0)
		(void)HMAC(digest, secret, (int)n, (uint8_t *)text->p, text->len, ret, &len);
	mem_burn(secret, n);
	return len;
}

void dns_request_sign(struct dns_request *r, const struct dns_credentials *key, int64_t now_s)
{
	const struct tsig t = {.time_s = (uint64_t)now_s, .fudge_s = TSIG_FUDGE_S};
	auto_buf text = BUF_INIT(DNS_MESSAGE_MAX), data = BUF_INIT(DNS_MESSAGE_MAX);

	(void)buf_join(&text, &r->wire);
	r->mac_len = tsig_mac(&text, key, &t, r->mac);
	put_name(&data, key->algorithm);
	put(&data, t.time_s, TSIG_TIME_LEN);
	put(&data, t.fudge_s, 2);
	put(&data, r->mac_len, 2);
	(void)buf_add(&data, r->mac, r->mac_len);
	put(&data, header_field(&r->wire, 0), 2);
	put(&data, 0, 4);
	put_head(&r->wire, key->user, ns_t_tsig, ns_c_any);
	put(&r->wire, 0, 4);
	put(&r->wire, data.len, 2);
	(void)buf_join(&r->wire, &data);
	r->wire.p[AT_EXTRAS + 1] = 1;
}

/* Returns the signature, which is the last record. It is zeroed if there is none. */
static struct tsig tsig_find(const struct buf *m)
{
	unsigned left = header_field(m, AT_ANSWERS) + header_field(m, AT_AUTHORITIES) +
			header_field(m, AT_EXTRAS);
	struct reader r = records_begin(m);
	struct record rr = {0};
	struct tsig t;

	while (left && record_next(&r, &rr))
		left--;
	if (left || rr.type != ns_t_tsig || !header_field(m, AT_EXTRAS))
		return (struct tsig){0};
	get_name(&rr.data, rr.name); /* The MAC covers the algorithm and the key's name. */
	t.start = rr.start;
	t.time_s = get(&rr.data, TSIG_TIME_LEN);
	t.fudge_s = get(&rr.data, 2);
	t.mac_len = get(&rr.data, 2);
	t.mac_at = rr.data.at;
	skip(&rr.data, t.mac_len + NS_INT16SZ);
	t.error = get(&rr.data, 2);
	return rr.data.failed ? (struct tsig){0} : t;
}

/* The MAC covers that of the request, and the response without its signature (section 4.3). */
static bool tsig_is_valid(const struct buf *response, const struct tsig *t,
			  const struct dns_request *request, const struct dns_credentials *key)
{
	auto_buf text = BUF_INIT(2 * DNS_MESSAGE_MAX);
	uint8_t mac[TSIG_MAC_MAX];

	if (!t->mac_len || t->error)
		return false;
	put(&text, request->mac_len, 2);
	(void)buf_add(&text, request->mac, request->mac_len);
	(void)buf_add(&text, response->p, AT_EXTRAS);
	put(&text, header_field(response, AT_EXTRAS) - 1, 2);
	(void)buf_add(&text, response->p + DNS_HEADER, t->start - DNS_HEADER);
	return tsig_mac(&text, key, t, mac) == t->mac_len &&
	       secret_equal(mac, response->p + t->mac_at, t->mac_len);
}

int dns_response_check(const struct buf *response, const struct dns_request *request,
		       const struct dns_credentials *key, int64_t now_s, struct err *e)
{
	static const char *const reasons[] = {
		[ns_r_formerr] = "FORMERR",
		[ns_r_servfail] = "SERVFAIL",
		[ns_r_notimpl] = "NOTIMP",
		[ns_r_refused] =
			"REFUSED: it does not serve the zone, or the key may not change it",
		[ns_r_yxrrset] = "YXRRSET: the records have changed since they were read",
		[ns_r_nxrrset] = "NXRRSET: the records have changed since they were read",
		[ns_r_notauth] =
			"NOTAUTH: it does not serve the zone, or the key may not change it",
		[ns_r_notzone] = "NOTZONE",
		[ns_r_badsig] = "BADSIG: the key's secret is wrong",
		[ns_r_badkey] = "BADKEY: it has no key with this name and algorithm, or the key "
				"may not change these records",
		[ns_r_badtime] = "BADTIME: its clock differs from the leader's",
	};
	const unsigned flags = header_field(response, AT_FLAGS);
	const struct tsig t = tsig_find(response);
	const size_t code = t.error ? t.error : flags & FLAG_RCODE;
	const bool is_update = header_field(&request->wire, AT_FLAGS) == FLAG_UPDATE;

	if (!(flags & FLAG_RESPONSE) ||
	    header_field(response, 0) != header_field(&request->wire, 0))
		return err_set(e, -EPROTO, "the response does not belong to the request");
	if (code < ARRAY_LEN(reasons) && reasons[code])
		return err_set(e, -EPROTO, "it reports %s", reasons[code]);
	if (code != DNS_NOERROR && (code != DNS_NXDOMAIN || is_update))
		return err_set(e, -EPROTO, "it reports error %zu", code);
	if (key && !tsig_is_valid(response, &t, request, key))
		return err_set(e, -EPROTO, "the response lacks a valid TSIG signature");
	if (key && llabs(now_s - (int64_t)t.time_s) > (int64_t)t.fudge_s)
		return err_set(e, -EPROTO, "the response's TSIG signature has expired");
	return 0;
}
