/*
 * Field tables for the session protocol. See session.h.
 */
#include "model/netpolicy/netpolicy.h"
#include "model/wire/session.h"

#define T struct session_known
static const struct field session_known_fields[] = {
	FIELD_STR(T, 1, network, NULL, 0),
	FIELD_U64(T, 2, version, NULL, 0),
};
#undef T
TABLE_DEFINE(session_known, session_known_fields, TABLE_REST(session_known));

#define T struct session_open
static const struct field session_open_fields[] = {
	FIELD_OBJ(T, 1, description, NULL, 0, node_description),
	FIELD_STR(T, 2, data_addr, NULL, 0),
	FIELD_LIST(T, 3, known, NULL, 0, session_known),
	FIELD_STR(T, 4, manager_addr, NULL, 0),
	FIELD_BOOL(T, 5, seeks, NULL, 0),
	FIELD_BYTES(T, 6, held_key, NULL, 0),
	FIELD_PTR(T, 7, generation, NULL, 0, generation),
	FIELD_U64(T, 8, assigned_version, NULL, 0),
	FIELD_BOOL(T, 9, patient, NULL, 0),
	FIELD_BOOL(T, 10, version_stored, NULL, 0),
	FIELD_BOOL(T, 11, has_volume_orders, NULL, 0),
};
#undef T
TABLE_DEFINE(session_open, session_open_fields, TABLE_REST(session_open));

#define T struct session_manager
static const struct field session_manager_fields[] = {
	FIELD_STR(T, 1, node, NULL, 0),
	FIELD_STR(T, 2, addr, NULL, 0),
};
#undef T
TABLE_DEFINE(session_manager, session_manager_fields, TABLE_REST(session_manager));

#define T struct session_welcome
static const struct field session_welcome_fields[] = {
	FIELD_U32(T, 1, heartbeat_ms, NULL, 0),
	FIELD_U32(T, 2, data_port, NULL, 0),
	FIELD_LIST(T, 3, managers, NULL, 0, session_manager),
	FIELD_OBJ(T, 4, spec, NULL, 0, node_spec),
	FIELD_U64(T, 25, raft_id, NULL, 0),
	FIELD_OBJ(T, 40, generation, NULL, 0, generation),
	FIELD_BOOL(T, 45, registrations, NULL, 0),
	FIELD_BOOL(T, 46, withdraws, NULL, 0),
	FIELD_U64(T, 47, version, NULL, 0),
	FIELD_BYTES(T, 48, trust, NULL, 0),
	FIELD_BOOL(T, 49, external_ca, NULL, 0),
	FIELD_BOOL(T, 50, reports_failures, NULL, 0),
	FIELD_U32(T, 60, encryption, NULL, 0),
	FIELD_U64(T, 61, encryption_test, NULL, 0),
	FIELD_BOOL(T, 62, joining, NULL, 0),
};
#undef T
TABLE_DEFINE(session_welcome, session_welcome_fields, TABLE_REST(session_welcome));

#define T struct session_withdrawn
static const struct field session_withdrawn_fields[] = {
	FIELD_U32(T, 1, drain_ms, NULL, 0),
};
#undef T
TABLE_DEFINE(session_withdrawn, session_withdrawn_fields, TABLE_REST(session_withdrawn));

#define T struct session_cert_request
static const struct field session_cert_request_fields[] = {
	FIELD_STR(T, 1, csr, NULL, 0),
	FIELD_STR(T, 2, listen_addr, NULL, 0),
	FIELD_U64(T, 3, raft_id, NULL, 0),
	FIELD_BYTES(T, 4, held_key, NULL, 0),
};
#undef T
TABLE_DEFINE(session_cert_request, session_cert_request_fields, TABLE_REST(session_cert_request));

#define T struct session_cert
static const struct field session_cert_fields[] = {
	FIELD_I32(T, 1, status, NULL, 0),
	FIELD_STR(T, 2, message, NULL, 0),
	FIELD_STR(T, 3, cert, NULL, 0),
	FIELD_U64(T, 4, raft_id, NULL, 0),
	FIELD_STR(T, 5, addr, NULL, 0),
	FIELD_STR(T, 6, roots, NULL, 0),
	FIELD_BYTES(T, 50, unlock_key, NULL, FIELD_SECRET),
	FIELD_U64(T, 51, unlock_version, NULL, 0),
};
#undef T
TABLE_DEFINE(session_cert, session_cert_fields, TABLE_REST(session_cert));

#define T struct session_report
static const struct field session_report_fields[] = {
	FIELD_STR(T, 1, task, NULL, 0),
	FIELD_OBJ(T, 2, status, NULL, 0, task_status),
};
#undef T
TABLE_DEFINE(session_report, session_report_fields, TABLE_REST(session_report));

#define T struct session_status
static const struct field session_status_fields[] = {
	FIELD_U64(T, 1, sequence, NULL, 0),
	FIELD_LIST(T, 2, reports, NULL, 0, session_report),
};
#undef T
TABLE_DEFINE(session_status, session_status_fields, TABLE_REST(session_status));

#define T struct session_taken
static const struct field session_taken_fields[] = {
	FIELD_U64(T, 1, sequence, NULL, 0),
	FIELD_BOOL(T, 2, failed, NULL, 0),
};
#undef T
TABLE_DEFINE(session_taken, session_taken_fields, TABLE_REST(session_taken));

#define T struct session_assign
static const struct field session_assign_fields[] = {
	FIELD_BOOL(T, 1, complete, NULL, 0),
	FIELD_BOOL(T, 2, more, NULL, 0),
	FIELD_U64(T, 3, applies_to, NULL, 0),
	FIELD_U64(T, 4, results_in, NULL, 0),
	FIELD_LIST(T, 5, tasks, NULL, 0, task),
	FIELD_LIST(T, 6, templates, NULL, 0, template),
	FIELD_LIST(T, 7, networks, NULL, 0, network),
	FIELD_STRS(T, 8, gone_tasks, NULL, 0),
	FIELD_STRS(T, 9, gone_networks, NULL, 0),
	FIELD_BOOL(T, 10, confirmed, NULL, 0),
	FIELD_U64(T, 11, sender, NULL, 0),
	FIELD_U64(T, 12, alone_from, NULL, 0),
};
#undef T
TABLE_DEFINE(session_assign, session_assign_fields, TABLE_REST(session_assign));

#define T struct session_frontend
static const struct field session_frontend_fields[] = {
	FIELD_STRS(T, 1, names, NULL, 0),
	FIELD_STRS(T, 2, vips, NULL, 0),
	FIELD_LIST(T, 3, ports, NULL, 0, port_config),
	FIELD_STRS(T, 4, on, NULL, 0),
	FIELD_U32(T, 5, method, NULL, 0),
	FIELD_BOOL(T, 6, local_first, NULL, 0),
	FIELD_BOOL(T, 7, translate, NULL, 0),
	FIELD_BOOL(T, 8, ipv6, NULL, 0),
	FIELD_BOOL(T, 9, routed, NULL, 0),
	FIELD_BOOL(T, 10, filtered, NULL, 0),
};
#undef T
TABLE_DEFINE(session_frontend, session_frontend_fields, TABLE_REST(session_frontend));

#define T struct session_peer
static const struct field session_peer_fields[] = {
	FIELD_STR(T, 1, task, NULL, 0),
	FIELD_STR(T, 2, node, NULL, 0),
	FIELD_STR(T, 3, tunnel, NULL, 0),
	FIELD_STRS(T, 4, addresses, NULL, 0),
	FIELD_STR(T, 5, mac, NULL, 0),
	FIELD_STR(T, 6, service, NULL, 0),
	FIELD_STR(T, 7, name, NULL, 0),
	FIELD_STRS(T, 8, aliases, NULL, 0),
	FIELD_BOOL(T, 9, running, NULL, 0),
	FIELD_STR(T, 10, service_id, NULL, 0),
	FIELD_U32(T, 11, weight, NULL, 0),
	FIELD_PTR(T, 12, frontend, NULL, 0, session_frontend),
	FIELD_U32(T, 13, node_number, NULL, 0),
	FIELD_BOOL(T, 15, leaving, NULL, 0),
	FIELD_LIST(T, 14, ports, NULL, 0, port_config),
	FIELD_LIST(T, 16, kept, NULL, 0, port_config),
	FIELD_BOOL(T, 17, paused, NULL, 0),
	FIELD_PTR(T, 18, ingress, NULL, 0, network),
	FIELD_STRS(T, 19, sources, NULL, 0),
	FIELD_U32(T, 20, uplink_mtu, NULL, 0),
	FIELD_STR(T, 21, stack, NULL, 0),
	FIELD_BOOL(T, 22, in_dns, NULL, 0),
	FIELD_BOOL(T, 23, canary, NULL, 0),
	FIELD_U32(T, 24, canary_weight, NULL, 0),
	FIELD_BOOL(T, 25, routed, NULL, 0),
	FIELD_U32(T, 26, route_port, NULL, 0),
	FIELD_PTR(T, 27, policy, NULL, 0, netpolicy),
	FIELD_STR(T, 28, origin, NULL, 0),
	FIELD_BOOL(T, 32, on_trial, NULL, 0),
	FIELD_LIST(T, 33, routes, NULL, 0, route_target),
	FIELD_BOOL(T, 40, node_down, NULL, 0),
};
#undef T
TABLE_DEFINE(session_peer, session_peer_fields, TABLE_REST(session_peer));

#define T struct session_peers
static const struct field session_peers_fields[] = {
	FIELD_STR(T, 1, network, NULL, 0), FIELD_BOOL(T, 2, complete, NULL, 0),
	FIELD_BOOL(T, 3, more, NULL, 0),   FIELD_U64(T, 4, from, NULL, 0),
	FIELD_U64(T, 5, version, NULL, 0), FIELD_LIST(T, 6, peers, NULL, 0, session_peer),
	FIELD_STRS(T, 7, gone, NULL, 0),   FIELD_BYTES(T, 8, digest, NULL, 0),
};
#undef T
TABLE_DEFINE(session_peers, session_peers_fields, TABLE_REST(session_peers));

#define T struct session_secret
static const struct field session_secret_fields[] = {
	FIELD_STR(T, 1, id, NULL, 0),
	FIELD_BOOL(T, 2, templated, NULL, 0),
	FIELD_BYTES(T, 3, data, NULL, FIELD_SECRET),
};
#undef T
TABLE_DEFINE(session_secret, session_secret_fields, TABLE_REST(session_secret));

#define T struct session_measure_group
static const struct field session_measure_group_fields[] = {
	FIELD_STRS(T, 1, tasks, NULL, 0), FIELD_BOOL(T, 2, use, NULL, 0),
	FIELD_STR(T, 3, metric, NULL, 0), FIELD_U32(T, 4, port, NULL, 0),
	FIELD_STR(T, 5, path, NULL, 0),
};
#undef T
TABLE_DEFINE(session_measure_group, session_measure_group_fields,
	     TABLE_REST(session_measure_group));

#define T struct session_measure
static const struct field session_measure_fields[] = {
	FIELD_U32(T, 1, period_ms, NULL, 0),
	FIELD_LIST(T, 2, groups, NULL, 0, session_measure_group),
};
#undef T
TABLE_DEFINE(session_measure, session_measure_fields, TABLE_REST(session_measure));

#define T struct session_measured
static const struct field session_measured_fields[] = {
	FIELD_LIST(T, 1, loads, NULL, 0, task_load),
};
#undef T
TABLE_DEFINE(session_measured, session_measured_fields, TABLE_REST(session_measured));
