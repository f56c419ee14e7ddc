/*
 * Field tables for calls. See call.h.
 */
#include "model/wire/call.h"

#define T struct inventory_item
static const struct field inventory_item_fields[] = {
	FIELD_U32(T, 1, kind, NULL, 0),
	FIELD_STR(T, 2, id, NULL, 0),
	FIELD_STR(T, 3, name, NULL, 0),
	FIELD_U64(T, 4, digest, NULL, 0),
};
#undef T
TABLE_DEFINE(inventory_item, inventory_item_fields, TABLE_REST(inventory_item));

#define T struct inventory
static const struct field inventory_fields[] = {
	FIELD_LIST(T, 1, items, NULL, 0, inventory_item),
};
#undef T
TABLE_DEFINE(inventory, inventory_fields, TABLE_REST(inventory));

#define T struct call_card
static const struct field call_card_fields[] = {
	FIELD_OBJ(T, 1, generation, NULL, 0, generation),
	FIELD_LIST(T, 2, managers, NULL, 0, session_manager),
	FIELD_BOOL(T, 3, query, NULL, 0),
	FIELD_BOOL(T, 4, wants_inventory, NULL, 0),
	FIELD_BOOL(T, 5, manages, NULL, 0),
	FIELD_STR(T, 6, leader, NULL, 0),
	FIELD_BOOL(T, 7, removed, NULL, 0),
	FIELD_STR(T, 8, refusal, NULL, 0),
	FIELD_PTR(T, 9, inventory, NULL, 0, inventory),
	FIELD_U64(T, 10, version, NULL, 0),
	FIELD_BOOL(T, 11, held, NULL, 0),
};
#undef T
TABLE_DEFINE(call_card, call_card_fields, TABLE_REST(call_card));
