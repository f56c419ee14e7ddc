/*
 * Parsing and accounting of generic resources. See generic.h.
 */
#include "model/value/generic.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits/swarm/resources.h"
#include "base/mem.h"

#define T struct generic_named
static const struct field generic_named_fields[] = {
	FIELD_STR(T, 1, kind, "Kind", FIELD_OMIT),
	FIELD_STR(T, 2, value, "Value", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(generic_named, generic_named_fields, TABLE_REST(generic_named));

#define T struct generic_discrete
static const struct field generic_discrete_fields[] = {
	FIELD_STR(T, 1, kind, "Kind", FIELD_OMIT),
	FIELD_I64(T, 2, value, "Value", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(generic_discrete, generic_discrete_fields, TABLE_REST(generic_discrete));

#define T struct generic_resource
static const struct field generic_resource_fields[] = {
	FIELD_PTR(T, 1, named, "NamedResourceSpec", FIELD_OMIT, generic_named),
	FIELD_PTR(T, 2, discrete, "DiscreteResourceSpec", FIELD_OMIT, generic_discrete),
};
#undef T
TABLE_DEFINE(generic_resource, generic_resource_fields, TABLE_REST(generic_resource));

static const char *generic_kind_of(const struct generic_resource *r)
{
	return r->named      ? str_or_empty(r->named->kind)
	       : r->discrete ? str_or_empty(r->discrete->kind)
			     : "";
}

static int64_t count_of(const struct generics *g, const char *kind)
{
	int64_t n = 0;

	LIST_EACH (r, g)
		if (strcmp(generic_kind_of(r), kind) == 0)
			n += r->named ? 1 : r->discrete ? r->discrete->value : 0;
	return n;
}

static void generic_drop(struct generics *g, size_t i)
{
	table_done(&generic_resource_table, &g->v[i]);
	g->n--;
	memmove(&g->v[i], &g->v[i + 1], (g->n - i) * sizeof *g->v);
}

void generics_done(struct generics *g)
{
	LIST_EACH (r, g)
		table_done(&generic_resource_table, r);
	free(g->v);
	*g = (struct generics){0};
}

static void named_add(struct generics *g, const char *kind, const char *value)
{
	struct generic_resource *r = LIST_ADD(g);

	r->named = xcalloc(1, sizeof *r->named);
	r->named->kind = xstrdup(kind);
	r->named->value = xstrdup(value);
}

/* Counts of the same kind are merged into one entry. */
static void number_add(struct generics *g, const char *kind, int64_t value)
{
	struct generic_resource *r;

	LIST_EACH (have, g)
		if (have->discrete && strcmp(str_or_empty(have->discrete->kind), kind) == 0) {
			have->discrete->value += value;
			return;
		}
	r = LIST_ADD(g);
	r->discrete = xcalloc(1, sizeof *r->discrete);
	r->discrete->kind = xstrdup(kind);
	r->discrete->value = value;
}

static bool generic_is_word(const char *s, const char *more)
{
	size_t n = strlen(s);

	for (size_t i = 0; i < n; i++)
		if (!isalnum((unsigned char)s[i]) && !strchr(more, s[i]))
			return false;
	return n > 0 && n <= LIMIT_GENERIC_NAME;
}

static bool generic_has_name(const struct generics *g, const char *kind, const char *value)
{
	LIST_EACH (r, g)
		if (r->named && strcmp(str_or_empty(r->named->kind), kind) == 0 &&
		    strcmp(str_or_empty(r->named->value), value) == 0)
			return true;
	return false;
}

static bool has_kind(const struct generics *g, const char *kind, bool named)
{
	LIST_EACH (r, g)
		if (!!r->named == named && strcmp(generic_kind_of(r), kind) == 0)
			return true;
	return false;
}

/* Characters that are allowed in addition to letters and digits. */
#define KIND_MORE "_-."
#define VALUE_MORE "_-.:/"

static int one_parse(const char *term, struct generics *ret, struct err *e)
{
	const char *value = strchr(term, '=');
	auto_free char *kind = value ? xstrndup(term, (size_t)(value - term)) : NULL;
	char *end = NULL;
	int64_t n;
	bool number;

	if (!value || !generic_is_word(kind, KIND_MORE) || !generic_is_word(value + 1, VALUE_MORE))
		return err_set(e, -EINVAL,
			       "invalid generic resource \"%.128s\": expected KIND=VALUE, using "
			       "only letters, digits and _-.",
			       term);
	value++;
	errno = 0;
	n = strtoll(value, &end, 10);
	number = *end == '\0';
	if (number && (errno || n < 0 || n > LIMIT_GENERIC_NUMBER))
		return err_set(e, -EINVAL, "generic resource %s: %s is not between 0 and %lld",
			       kind, value, (long long)LIMIT_GENERIC_NUMBER);
	if (has_kind(ret, kind, number))
		return err_set(e, -EINVAL, "generic resource %s cannot have both names and a count",
			       kind);
	if (number ? has_kind(ret, kind, false) : generic_has_name(ret, kind, value))
		return err_set(e, -EINVAL, "generic resource %s is given twice", term);
	if (number)
		number_add(ret, kind, n);
	else
		named_add(ret, kind, value);
	return 0;
}

int generics_parse(const struct strs *texts, struct generics *ret, struct err *e)
{
	STRS_EACH (term, texts) {
		int rc = ret->n < LIMIT_GENERICS
				 ? one_parse(term, ret, e)
				 : err_set(e, -EINVAL, "more than %u generic resources",
					   LIMIT_GENERICS);
		if (rc < 0)
			return rc;
	}
	return 0;
}

static bool may_be_added(const struct generics *to, const struct generic_resource *r)
{
	const char *kind = generic_kind_of(r),
		   *name = r->named ? str_or_empty(r->named->value) : NULL;

	if (!r->named == !r->discrete || !generic_is_word(kind, KIND_MORE) ||
	    has_kind(to, kind, !name))
		return false;
	if (name)
		return generic_is_word(name, VALUE_MORE) && !generic_has_name(to, kind, name);
	return r->discrete->value >= 0 && r->discrete->value <= LIMIT_GENERIC_NUMBER &&
	       !has_kind(to, kind, false);
}

void generics_add_valid(const struct generics *reported, struct generics *ret)
{
	for (size_t i = 0; i < reported->n && ret->n < LIMIT_GENERICS; i++) {
		const struct generic_resource *r = &reported->v[i];

		if (!may_be_added(ret, r))
			continue;
		if (r->named)
			named_add(ret, generic_kind_of(r), r->named->value);
		else
			number_add(ret, generic_kind_of(r), r->discrete->value);
	}
}

static int name_request_check(const struct generic_named *n, struct err *e)
{
	if (generic_is_word(str_or_empty(n->kind), KIND_MORE) &&
	    generic_is_word(str_or_empty(n->value), VALUE_MORE))
		return 0;
	return err_set(e, -EINVAL,
		       "invalid generic resource \"%.64s\"=\"%.64s\": the kind and the name may "
		       "contain only letters, digits and _-.",
		       str_or_empty(n->kind), str_or_empty(n->value));
}

static int number_request_check(const struct generic_resource *r, struct err *e)
{
	int64_t n = r->discrete ? r->discrete->value : 0;

	if (generic_is_word(generic_kind_of(r), KIND_MORE) && n >= 1 && n <= LIMIT_GENERIC_NUMBER)
		return 0;
	return err_set(e, -EINVAL,
		       "invalid generic resource \"%.64s\"=%" PRId64
		       ": the number must be from 1 to %lld",
		       generic_kind_of(r), n, (long long)LIMIT_GENERIC_NUMBER);
}

int generics_request_check(const struct generics *wants, struct err *e)
{
	if (wants->n > LIMIT_GENERICS)
		return err_set(e, -EINVAL, "more than %u generic resources", LIMIT_GENERICS);
	LIST_EACH (r, wants) {
		int rc = r->named ? name_request_check(r->named, e) : number_request_check(r, e);

		if (rc < 0)
			return rc;
		for (const struct generic_resource *other = wants->v; other < r; other++)
			if (strcmp(generic_kind_of(other), generic_kind_of(r)) == 0 &&
			    !other->named == !r->named &&
			    (!r->named || strcmp(other->named->value, r->named->value) == 0))
				return err_set(e, -EINVAL, "generic resource %s is requested twice",
					       generic_kind_of(r));
	}
	return 0;
}

/* A resource that is requested by name cannot also satisfy a count of the same kind. */
bool generics_enough(const struct generics *has, const struct generics *wants)
{
	LIST_EACH (w, wants) {
		int64_t need = w->discrete ? w->discrete->value : 0;

		if (w->named &&
		    !generic_has_name(has, generic_kind_of(w), str_or_empty(w->named->value)))
			return false;
		LIST_EACH (other, wants)
			need += other->named &&
				strcmp(generic_kind_of(other), generic_kind_of(w)) == 0;
		if (count_of(has, generic_kind_of(w)) < need)
			return false;
	}
	return true;
}

void generics_choose(const struct generics *has, const struct generics *wants, struct generics *ret)
{
	LIST_EACH (w, wants)
		if (w->named &&
		    generic_has_name(has, generic_kind_of(w), str_or_empty(w->named->value)))
			named_add(ret, generic_kind_of(w), w->named->value);
	LIST_EACH (w, wants) {
		int64_t left = w->discrete ? w->discrete->value : 0;

		for (size_t i = 0; i < has->n && left > 0; i++) {
			const struct generic_resource *r = &has->v[i];

			if (strcmp(generic_kind_of(r), generic_kind_of(w)) != 0 ||
			    (r->named && generic_has_name(ret, generic_kind_of(r),
							  str_or_empty(r->named->value))))
				continue;
			if (r->named) {
				named_add(ret, str_or_empty(r->named->kind),
					  str_or_empty(r->named->value));
				left--;
			} else if (r->discrete) {
				int64_t n = MIN_OF(left, r->discrete->value);

				number_add(ret, generic_kind_of(w), n);
				left -= n;
			}
		}
	}
}

void generics_add(struct generics *to, const struct generics *what)
{
	LIST_EACH (r, what) {
		if (r->named)
			named_add(to, str_or_empty(r->named->kind), str_or_empty(r->named->value));
		else if (r->discrete)
			number_add(to, generic_kind_of(r), r->discrete->value);
	}
}

static bool generic_take_one(struct generics *from, const struct generic_resource *what)
{
	for (size_t i = 0; i < from->n; i++) {
		struct generic_resource *r = &from->v[i];

		if (!r->named != !what->named ||
		    strcmp(generic_kind_of(r), generic_kind_of(what)) != 0)
			continue;
		if (r->named) {
			if (strcmp(str_or_empty(r->named->value),
				   str_or_empty(what->named->value)) != 0)
				continue;
			generic_drop(from, i);
			return true;
		}
		if (r->discrete && what->discrete) {
			bool enough = r->discrete->value >= what->discrete->value;

			r->discrete->value -= what->discrete->value;
			if (r->discrete->value <= 0)
				generic_drop(from, i);
			return enough;
		}
	}
	return !what->named && (!what->discrete || what->discrete->value == 0);
}

bool generics_take(struct generics *from, const struct generics *what)
{
	bool all = true;

	LIST_EACH (r, what)
		all &= generic_take_one(from, r);
	return all;
}

void generics_env(const struct generics *given, struct strs *env)
{
	LIST_EACH (r, given) {
		auto_buf line = BUF_INIT(LIMIT_GENERICS * (LIMIT_GENERIC_NAME + 1ul) + 512);
		bool first = true;

		for (const struct generic_resource *before = given->v; before < r; before++)
			first = first && strcmp(generic_kind_of(before), generic_kind_of(r)) != 0;
		if (!first)
			continue;
		buf_adds(&line, "DOCKER_RESOURCE_");
		for (const char *p = generic_kind_of(r); *p; p++)
			buf_addc(&line, (char)toupper((unsigned char)*p));
		for (const struct generic_resource *one = r; one < given->v + given->n; one++) {
			if (strcmp(generic_kind_of(one), generic_kind_of(r)) != 0)
				continue;
			buf_addc(&line, one == r ? '=' : ',');
			if (one->named)
				buf_adds(&line, str_or_empty(one->named->value));
			else if (one->discrete)
				buf_addf(&line, "%" PRId64, one->discrete->value);
		}
		strs_add(env, buf_text(&line));
	}
}
