/*
 * Field tables for recovery reports. See recovery.h.
 */
#include "model/wire/recovery.h"

#define T struct recovery_manager
static const struct field recovery_manager_fields[] = {
	FIELD_STR(T, 0, id, "ID", 0),
	FIELD_STR(T, 0, hostname, "Hostname", 0),
	FIELD_STR(T, 0, addr, "Addr", 0),
	FIELD_BOOL(T, 0, reachable, "Reachable", 0),
};
#undef T
TABLE_DEFINE(recovery_manager, recovery_manager_fields);

#define T struct recovery_count
static const struct field recovery_count_fields[] = {
	FIELD_U64(T, 1, services, "Services", 0), FIELD_U64(T, 2, tasks, "Tasks", 0),
	FIELD_U64(T, 3, nodes, "Nodes", 0),       FIELD_U64(T, 4, networks, "Networks", 0),
	FIELD_U64(T, 5, secrets, "Secrets", 0),   FIELD_U64(T, 6, configs, "Configs", 0),
};
#undef T
TABLE_DEFINE(recovery_count, recovery_count_fields, TABLE_REST(recovery_count));

#define T struct recovery_loss
static const struct field recovery_loss_fields[] = {
	FIELD_STR(T, 0, kind, "Kind", 0),
	FIELD_STR(T, 0, id, "ID", 0),
	FIELD_STR(T, 0, name, "Name", 0),
	FIELD_STR(T, 0, change, "Change", 0),
};
#undef T
TABLE_DEFINE(recovery_loss, recovery_loss_fields);

#define T struct recovery_report
static const struct field recovery_report_fields[] = {
	FIELD_STR(T, 0, node, "NodeID", 0),
	FIELD_OBJ(T, 0, generation, "Generation", 0, generation),
	FIELD_OBJ(T, 0, kept, "Kept", 0, recovery_count),
	FIELD_U64(T, 0, last_index, "LastIndex", 0),
	FIELD_TIME(T, 0, last_change, "LastChange", 0),
	FIELD_BOOL(T, 0, running, "ManagerRuns", 0),
	FIELD_BOOL(T, 0, led, "Led", 0),
	FIELD_STR(T, 0, leader, "Leader", FIELD_OMIT),
	FIELD_OPT_I64(T, 0, silent_ms, "SilentMs", FIELD_OMIT),
	FIELD_OPT_U64(T, 0, open, "NotKnownCommitted", FIELD_OMIT),
	FIELD_STR(T, 0, damage, "Damage", FIELD_OMIT),
	FIELD_STR(T, 0, log_kept, "LogKeptAt", FIELD_OMIT),
	FIELD_LIST(T, 0, given_up, "GivenUp", 0, recovery_manager),
	FIELD_BOOL(T, 0, copy, "Copy", FIELD_OMIT),
	FIELD_STR(T, 0, compared, "ComparedWith", FIELD_OMIT),
	FIELD_LIST(T, 0, lost, "Lost", FIELD_OMIT, recovery_loss),
	FIELD_BOOL(T, 0, auto_lock, "AutoLock", FIELD_OMIT),
	FIELD_STRS(T, 0, tokens, "Tokens", FIELD_OMIT),
	FIELD_U64(T, 0, accepting, "Accepting", FIELD_OMIT),
	FIELD_STRS(T, 0, rejecting, "Rejecting", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(recovery_report, recovery_report_fields);
