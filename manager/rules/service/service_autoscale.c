/*
 * Reconciling a user's replica count with the autoscaler's.
 */
#include "manager/rules/service/service_autoscale.h"

#include <inttypes.h>

#include "base/mem.h"
#include "model/value/labels.h"

/* Returns true if the spec is autoscaled. If not, clears the service's autoscaling status. */
static bool scaled(struct service *s, const struct service_spec *spec, struct autoscale *ret)
{
	if (spec->mode.replicated && autoscale_is_set(&spec->labels) &&
	    autoscale_read(&spec->labels, ret, NULL) == 0)
		return true;
	table_free(&autoscale_status_table, TAKE_PTR(s->autoscale));
	return false;
}

static void replicas_set(struct service_spec *spec, uint64_t n)
{
	struct replicated_mode *m = spec->mode.replicated;

	if (!m->replicas)
		m->replicas = xcalloc(1, sizeof *m->replicas);
	*m->replicas = n;
}

static void requested_set(struct service *s, uint64_t requested)
{
	if (!s->autoscale)
		s->autoscale = xcalloc(1, sizeof *s->autoscale);
	s->autoscale->requested = requested;
}

static void autoscale_warn(struct strs *warnings, char *text)
{
	strs_add(warnings, text);
	free(text);
}

void service_autoscale_fit(struct service *s, bool is_new, struct service_spec *spec,
			   struct strs *warnings)
{
	uint64_t requested = service_replicas(spec),
		 now = is_new ? requested : service_replicas(&s->spec);
	uint64_t n = requested;
	CLEANUP(strs_done) struct strs dropped = {0};
	struct autoscale a;

	if (!scaled(s, spec, &a))
		return;
	if (!spec->mode.replicated->replicas) /* nobody has requested the default of 1 */
		warnings = &dropped;
	if (s->autoscale && requested != now && requested && now &&
	    requested == s->autoscale->requested) {
		n = now;
		autoscale_warn(warnings, xasprintf("service %s is not reset to %" PRIu64
						   " replicas, because that request is unchanged; "
						   "the autoscaler had chosen %" PRIu64,
						   spec->name, requested, now));
	} else if (!s->autoscale || requested != now) {
		requested_set(s, requested);
	}
	if (autoscale_clamp(&a, n) != n)
		autoscale_warn(warnings,
			       xasprintf("service %s gets %" PRIu64 " replicas, not %" PRIu64
					 ": " AUTOSCALE_LABEL
					 ".min and .max limit it to between %" PRIu64
					 " and %" PRIu64,
					 spec->name, autoscale_clamp(&a, n), n, a.min, a.max));
	replicas_set(spec, autoscale_clamp(&a, n));
}

void service_scale_keep(struct service *s, struct service_spec *to)
{
	uint64_t n = service_replicas(&s->spec);
	struct autoscale a;

	if ((to->mode.replicated && s->spec.mode.replicated) ||
	    (to->mode.replicated_job && s->spec.mode.replicated_job)) {
		table_done(&service_mode_table, &to->mode);
		table_copy(&service_mode_table, &to->mode, &s->spec.mode);
	}
	if (!scaled(s, to, &a))
		return;
	if (!s->autoscale)
		requested_set(s, n); /* the rollback turns autoscaling back on */
	replicas_set(to, autoscale_clamp(&a, n));
}
