/*
 * The control connection, and its calls that do not belong to a build. See buildkit.h.
 */
#include "builder/buildkit/buildkit.h"

#include "base/limits/build/buildkit.h"
#include "base/text/utf8.h"
#include "builder/buildkit/call.h"
#include "builder/buildkit/event.h"
#include "builder/buildkit/gateway.h"
#include "builder/buildkit/solve.h"
#include "builder/buildkit/tunnel.h"
#include "runtime/image/format/platform.h"

static const struct bk_version version = {.package = (char *)"shoal",
					  .version = (char *)SHOAL_VERSION};

static int control_info(struct grpc_call *call, void *table, struct err *e)
{
	return grpc_send(call, &bk_info_table, &(struct bk_info){version}, e);
}

static void worker_describe(struct builder *builder, struct bk_worker *ret)
{
	const char *gateway = builder_host(builder)->host_gateway;
	struct strs platforms = {0};

	ret->id = xstrdup("shoal");
	table_copy(&bk_version_table, &ret->version, &version);
	/* Without this label, buildx refuses several platforms, archives and cache exports. */
	strmap_set(&ret->labels, BK_LABEL_SNAPSHOTTER, "overlayfs");
	if (gateway)
		strmap_set(&ret->labels, BK_LABEL_HOST_GATEWAY, gateway);
	builder_platforms(&platforms);
	STRS_EACH (text, &platforms) {
		struct image_platform p = {0};

		if (image_platform_read(text, &p, NULL) == 0)
			*LIST_ADD(&ret->platforms) = (struct bk_platform){
				.architecture = p.architecture, .os = p.os, .variant = p.variant};
	}
	strs_done(&platforms);
}

static int control_list_workers(struct grpc_call *call, void *table, struct err *e)
{
	const struct solve_table *t = table;
	struct bk_filters request = {0};
	struct bk_workers workers = {0};
	int rc = call_request(call, &bk_filters_table, &request, e);

	if (rc == 0 && request.filters.n > 0) {
		grpc_fail_with(call, GRPC_UNIMPLEMENTED, NULL);
		rc = err_set(e, -ENOSYS, "Shoal has one worker and does not support filtering it");
	}
	if (rc == 0) {
		worker_describe(t->builder, LIST_ADD(&workers.list));
		rc = grpc_send(call, &bk_workers_table, &workers, e);
	}
	table_done(&bk_filters_table, &request);
	table_done(&bk_workers_table, &workers);
	return rc;
}

/* Converts the entries of the cache, and frees `from`. */
static void usages_convert(struct build_usages *from, struct bk_usages *ret)
{
	LIST_EACH (u, &from->list) {
		*LIST_ADD(&ret->list) =
			(struct bk_usage){.id = TAKE_PTR(u->id),
					  .is_mutable = u->is_mutable,
					  .in_use = u->in_use,
					  .size = u->size,
					  .created = bk_time_from_ns(u->created_ns),
					  .last_used = bk_time_from_ns(u->last_used_ns),
					  .usage_count = u->usage_count,
					  .description = utf8_repair(u->description),
					  .type = TAKE_PTR(u->type),
					  .shared = u->shared,
					  .parents = u->parents};
		u->parents = (struct strs){0};
	}
	table_done(&build_usages_table, from);
}

static int control_disk_usage(struct grpc_call *call, void *table, struct err *e)
{
	const struct solve_table *t = table;
	struct bk_filters request = {0};
	struct build_usages found = {0};
	struct bk_usages response = {0};
	int rc = call_request(call, &bk_filters_table, &request, e);
	const struct build_prune which = {.filters = request.filters, .unused_ns = request.age_ns};

	if (rc == 0)
		rc = build_cache_usage(builder_cache(t->builder), &which, &found, e);
	usages_convert(&found, &response);
	if (rc == 0)
		rc = grpc_send(call, &bk_usages_table, &response, e);
	table_done(&bk_filters_table, &request);
	table_done(&bk_usages_table, &response);
	return rc;
}

static int control_prune(struct grpc_call *call, void *table, struct err *e)
{
	const struct solve_table *t = table;
	struct bk_prune_request request = {0};
	struct build_usages removed = {0};
	struct bk_usages response = {0};
	int rc = call_request(call, &bk_prune_request_table, &request, e);
	const struct build_prune which = {.all = request.all,
					  .filters = request.filters,
					  .unused_ns = request.keep_ns,
					  .keep_bytes = request.reserved_bytes,
					  .max_used_bytes = request.max_used_bytes,
					  .min_free_bytes = request.min_free_bytes};

	if (rc == 0)
		rc = build_cache_prune(builder_cache(t->builder), &which, &removed, e);
	if (t->observer)
		t->observer->pruned(t->observer->arg, rc < 0);
	usages_convert(&removed, &response);
	for (size_t i = 0; rc == 0 && i < response.list.n; i++)
		rc = grpc_send(call, &bk_usage_table, &response.list.v[i], e);
	table_done(&bk_prune_request_table, &request);
	table_done(&bk_usages_table, &response);
	return rc;
}

static const struct grpc_method methods[] = {
	{BK_SOLVE, control_solve},
	{BK_STATUS, control_status},
	{BK_SESSION, control_session},
	{BK_LIST_WORKERS, control_list_workers},
	{BK_INFO, control_info},
	{BK_DISK_USAGE, control_disk_usage},
	{BK_PRUNE, control_prune},
	{BK_GATEWAY_PING, gateway_ping},
	{BK_GATEWAY_SOLVE, gateway_solve},
	{BK_GATEWAY_EVALUATE, gateway_evaluate},
	{BK_GATEWAY_RETURN, gateway_return},
	{NULL, NULL},
};

int buildkit_serve(struct builder *builder, const struct buildkit_observer *observer, int fd,
		   const struct buf *early, struct cancel *stopping, struct err *e)
{
	struct solve_table table;
	struct grpc_conn *conn;
	int rc;

	solve_table_init(&table, builder, stopping);
	table.observer = observer;
	rc = grpc_serve(fd, early, methods, &table, &conn, e);
	if (rc == 0) {
		/* Stopping fails the builds, after which a client normally disconnects. */
		if (event_wait(grpc_conn_closed(conn), stopping, EVENT_FOREVER, NULL) < 0)
			(void)cancel_wait(grpc_conn_closed(conn), LIMIT_BUILDKIT_STOP_MS, NULL);
		grpc_conn_free(conn);
	}
	solve_table_done(&table);
	return rc;
}
