/*
 * The tables of requests and responses, and the dispatch to builders.
 */
#include "manager/control/control.h"

#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "manager/control/control_access.h"
#include "manager/control/control_audit.h"
#include "manager/control/control_dns_zone.h"
#include "manager/control/control_encryption.h"
#include "manager/control/control_follow.h"
#include "manager/control/control_protection.h"
#include "manager/control/control_quota.h"
#include "manager/control/control_stack.h"
#include "model/swarm/dns_zone.h"
#include "model/swarm/image_follow.h"
#include "model/swarm/proxy.h"
#include "model/swarm/service.h"
#include "model/swarm/stack_follow.h"
#include "model/value/one_off.h"
#include "model/wire/grants.h"
#include "model/wire/stack_request.h"
#include "model/wire/volume_order.h"

#define T struct control_request
static const struct field control_request_fields[] = {
	FIELD_U32(T, 1, op, NULL, 0),
	FIELD_STR(T, 2, id, NULL, 0),
	FIELD_U64(T, 3, version, NULL, 0),
	FIELD_PTR(T, 4, service, NULL, 0, service_spec),
	FIELD_PTR(T, 5, node, NULL, 0, node_spec),
	FIELD_PTR(T, 6, network, NULL, 0, network_spec),
	FIELD_PTR(T, 7, cluster, NULL, 0, cluster_spec),
	FIELD_BOOL(T, 8, force, NULL, 0),
	FIELD_BOOL(T, 9, rotate_worker_token, NULL, 0),
	FIELD_BOOL(T, 10, rotate_manager_token, NULL, 0),
	FIELD_BOOL(T, 340, clear_labels, NULL, 0),
	FIELD_STR(T, 11, worker_token, NULL, FIELD_SECRET),
	FIELD_STR(T, 12, manager_token, NULL, FIELD_SECRET),
	FIELD_PTR(T, 13, new_node, NULL, 0, node),
	FIELD_LIST(T, 14, reports, NULL, 0, session_report),
	FIELD_PTR(T, 15, description, NULL, 0, node_description),
	FIELD_STR(T, 16, addr, NULL, 0),
	FIELD_STR(T, 17, data_addr, NULL, 0),
	FIELD_STRS(T, 18, ids, NULL, 0),
	FIELD_STR(T, 30, csr, NULL, 0),
	FIELD_U64(T, 31, raft_id, NULL, 0),
	FIELD_U64(T, 32, held_raft_id, NULL, 0),
	FIELD_BOOL(T, 33, rollback, NULL, 0),
	FIELD_PTR(T, 40, secret, NULL, 0, secret_spec),
	FIELD_U32(T, 41, kind, NULL, 0),
	FIELD_U64(T, 42, check, NULL, 0),
	FIELD_BOOL(T, 43, stop, NULL, 0),
	FIELD_LIST(T, 46, loads, NULL, 0, task_load),
	FIELD_STR(T, 50, manager_addr, NULL, 0),
	FIELD_STRS(T, 51, silent, NULL, 0),
	FIELD_STRS(T, 52, present, NULL, 0),
	FIELD_STRS(T, 53, suspected, NULL, 0),
	FIELD_BYTES(T, 54, held_key, NULL, 0),
	FIELD_BOOL(T, 55, no_rerun, NULL, 0),
	FIELD_U64(T, 310, client_run, NULL, 0),
	FIELD_BOOL(T, 56, auth_before, NULL, 0),
	FIELD_PTR(T, 57, one_off, NULL, 0, one_off_request),
	FIELD_OBJ(T, 62, requests, NULL, 0, registration_requests),
	FIELD_U64(T, 80, host, NULL, 0),
	FIELD_PTR(T, 70, image, NULL, 0, image_pin),
	FIELD_PTR(T, 90, caller, NULL, 0, caller),
	FIELD_PTR(T, 91, token, NULL, 0, access_token),
	FIELD_PTR(T, 92, api_ca, NULL, 0, api_ca),
	FIELD_LIST(T, 93, records, NULL, 0, audit_record),
	FIELD_BYTES(T, 94, unlock_key, NULL, FIELD_SECRET),
	FIELD_BOOL(T, 95, rotate_unlock_key, NULL, 0),
	FIELD_PTR(T, 96, token_edit, NULL, 0, token_edit),
	FIELD_PTR(T, 100, webhook, NULL, 0, webhook),
	FIELD_PTR(T, 110, ca, NULL, 0, ca_change),
	FIELD_U64(T, 120, slot, NULL, 0),
	FIELD_STR(T, 121, target, NULL, 0),
	FIELD_U32(T, 122, drain_order, NULL, 0),
	FIELD_U64(T, 150, to_version, NULL, 0),
	FIELD_BOOL(T, 151, to_good, NULL, 0),
	FIELD_BOOL(T, 152, restore_secrets, NULL, 0),
	FIELD_PTR(T, 160, stack, NULL, 0, stack_request),
	FIELD_PTR(T, 170, proxy, NULL, 0, proxy_settings),
	FIELD_PTR(T, 175, quota, NULL, 0, quota_spec),
	FIELD_PTR(T, 200, oidc, NULL, 0, oidc_rule_spec),
	FIELD_STR(T, 210, snapshot, NULL, 0),
	FIELD_I64(T, 211, taken, NULL, 0),
	FIELD_PTR(T, 212, results, NULL, 0, volume_results),
	FIELD_PTR(T, 213, repository, NULL, 0, swarm_repository),
	FIELD_PTR(T, 214, follow, NULL, 0, stack_follow),
	FIELD_STR(T, 215, kept, NULL, 0),
	FIELD_U64(T, 216, sequence, NULL, 0),
	FIELD_PTR(T, 219, image_follow, NULL, 0, image_follow),
	FIELD_PTR(T, 220, follow_update, NULL, 0, follow_update),
	FIELD_PTR(T, 230, source, NULL, 0, restore_source),
	FIELD_BOOL(T, 231, foreign, NULL, 0),
	FIELD_PTR(T, 270, dns_zone, NULL, 0, dns_zone_status),
	FIELD_BOOL(T, 280, overloaded, NULL, 0),
	FIELD_STRS(T, 281, deferred, NULL, 0),
	FIELD_STRS(T, 282, released, NULL, 0),
};
#undef T
TABLE_DEFINE(control_request, control_request_fields, TABLE_REST(control_request));

#define T struct control_answer
static const struct field control_answer_fields[] = {
	FIELD_STR(T, 1, id, "ID", 0),
	FIELD_U64(T, 2, version, NULL, 0),
	FIELD_STRS(T, 3, warnings, "Warnings", FIELD_OMIT),
	FIELD_PTR(T, 46, autoscale, NULL, 0, autoscale_view),
	FIELD_BOOL(T, 90, recorded, NULL, 0),
	FIELD_PTR(T, 160, stack, NULL, 0, stack_result),
	FIELD_LIST(T, 214, polls, NULL, 0, follow_poll),
};
#undef T
TABLE_DEFINE(control_answer, control_answer_fields, TABLE_REST(control_answer));

static control_builder *const builders[CONTROL_OP_MAX] = {
	[CONTROL_SERVICE_CREATE] = control_service_create,
	[CONTROL_SERVICE_UPDATE] = control_service_update,
	[CONTROL_SERVICE_REMOVE] = control_service_remove,
	[CONTROL_IMAGE_PIN] = control_image_pin,
	[CONTROL_IMAGE_FOLLOW] = control_image_follow,
	[CONTROL_AUDIT_APPEND] = control_audit_append,
	[CONTROL_PLAN_CHECK] = control_plan_check,
	[CONTROL_SERVICE_REBALANCE] = control_service_rebalance,
	[CONTROL_SERVICE_PROMOTE] = control_service_promote,
	[CONTROL_SERVICE_BIND] = control_service_bind,
	[CONTROL_SERVICE_RUN] = control_service_run,
	[CONTROL_SLOT_MOVE] = control_slot_move,
	[CONTROL_SLOT_RESTORE] = control_slot_restore,
	[CONTROL_SLOT_FAILOVER] = control_slot_failover,
	[CONTROL_SLOT_BACKUP] = control_slot_backup,
	[CONTROL_SLOT_CANCEL] = control_slot_cancel,
	[CONTROL_SLOT_VERIFY] = control_slot_verify,
	[CONTROL_VOLUME_RESULTS] = control_volume_results,
	[CONTROL_REPOSITORY_SET] = control_repository_set,
	[CONTROL_REPOSITORY_PASSWORD] = control_repository_password,
	[CONTROL_REPOSITORY_REMOVE] = control_repository_remove,
	[CONTROL_REPOSITORY_RESULT] = control_repository_result,
	[CONTROL_DNS_ZONE_RESULT] = control_dns_zone_result,
	[CONTROL_DNS_ZONE_SYNC] = control_dns_zone_sync,
	[CONTROL_NODE_UPDATE] = control_node_update,
	[CONTROL_NODE_REMOVE] = control_node_remove,
	[CONTROL_NETWORK_CREATE] = control_network_create,
	[CONTROL_NETWORK_REMOVE] = control_network_remove,
	[CONTROL_CLUSTER_UPDATE] = control_cluster_update,
	[CONTROL_ENCRYPTION_TEST] = control_encryption_test,
	[CONTROL_ENCRYPTION_ABORT] = control_encryption_abort,
	[CONTROL_ENCRYPTION_ON] = control_encryption_on,
	[CONTROL_ENCRYPTION_OFF] = control_encryption_off,
	[CONTROL_NODE_JOIN] = control_node_join,
	[CONTROL_TASK_STATUS] = control_task_status,
	[CONTROL_NODE_SEEN] = control_node_seen,
	[CONTROL_NODES_LOST] = control_nodes_lost,
	[CONTROL_TASKS_ORPHANED] = control_tasks_orphaned,
	[CONTROL_NODE_LEAVE] = control_node_leave,
	[CONTROL_NODES_SUSPECTED] = control_nodes_suspected,
	[CONTROL_NODE_REGISTRATIONS] = control_node_registrations,
	[CONTROL_NODE_LEFT] = control_node_left,
	[CONTROL_NODE_CERTIFY] = control_node_certify,
	[CONTROL_SECRET_CREATE] = control_secret_create,
	[CONTROL_SECRET_UPDATE] = control_secret_update,
	[CONTROL_SECRET_REMOVE] = control_secret_remove,
	[CONTROL_TOKEN_CREATE] = control_token_create,
	[CONTROL_TOKEN_UPDATE] = control_token_update,
	[CONTROL_TOKENS_USED] = control_tokens_used,
	[CONTROL_TOKEN_REMOVE] = control_token_remove,
	[CONTROL_API_CA_CREATE] = control_api_ca_create,
	[CONTROL_OIDC_SET] = control_oidc_set,
	[CONTROL_OIDC_REMOVE] = control_oidc_remove,
	[CONTROL_OIDC_EXCHANGE] = control_oidc_exchange,
	[CONTROL_OIDC_COLLECT] = control_oidc_collect,
	[CONTROL_PERSON_REMOVE] = control_person_remove,
	[CONTROL_PERSON_READMIT] = control_person_readmit,
	[CONTROL_TOKENS_CONFIRM] = control_tokens_confirm,
	[CONTROL_WEBHOOK_SET] = control_webhook_set,
	[CONTROL_WEBHOOK_REMOVE] = control_webhook_remove,
	[CONTROL_WEBHOOK_RESULT] = control_webhook_result,
	[CONTROL_QUOTA_SET] = control_quota_set,
	[CONTROL_QUOTA_REMOVE] = control_quota_remove,
	[CONTROL_PROXY_SET] = control_proxy_set,
	[CONTROL_STACK_APPLY] = control_stack_build,
	[CONTROL_STACK_ROLLBACK] = control_stack_build,
	[CONTROL_STACK_REMOVE] = control_stack_build,
	[CONTROL_STACK_DISARM] = control_stack_disarm,
	[CONTROL_TAGS_CHECK] = control_tags_check,
	[CONTROL_FOLLOW_SET] = control_follow_set,
	[CONTROL_FOLLOW_UPDATE] = control_follow_update,
	[CONTROL_FOLLOW_RETRY] = control_follow_retry,
	[CONTROL_FOLLOW_REMOVE] = control_follow_remove,
	[CONTROL_FOLLOW_RESUME] = control_follow_resume,
	[CONTROL_FOLLOW_RESULT] = control_follow_result,
};

int control_build(struct control *c, const struct control_request *r, struct err *e)
{
	size_t before = c->out->n;
	int rc;

	if (r->op >= CONTROL_OP_MAX || !builders[r->op])
		return err_set(e, -ENOSYS,
			       "this manager does not support request type %" PRIu32
			       ": it may run an older version than the manager that sent it",
			       r->op);
	strs_done(&c->answer->warnings); /* the builder may have run before */
	c->raised = NULL;
	rc = control_build_authorised(c, r, builders[r->op], e);
	if (rc == 0)
		rc = control_quota_admit(c, r, before, e);
	if (rc < 0)
		changes_truncate(c->out, before);
	else if (!c->stack && !control_is_for_stack(r->op))
		control_stack_collect(c, before);
	return rc;
}
