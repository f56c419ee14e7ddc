/*
 * Field tables of the content service's messages. See content.h.
 */
#include "model/buildkit/content.h"

#define T struct bk_content_blob
static const struct field blob_fields[] = {
	FIELD_STR(T, 1, digest, NULL, 0),
	FIELD_INT(T, 2, size),
};
#undef T
static TABLE_DEFINE(bk_content_blob, blob_fields);

#define T struct bk_content_info
static const struct field info_fields[] = {
	FIELD_OBJ(T, 1, blob, NULL, 0, bk_content_blob),
};
#undef T
TABLE_DEFINE(bk_content_info, info_fields);

#define T struct bk_content_read
static const struct field read_fields[] = {
	FIELD_STR(T, 1, digest, NULL, 0),
	FIELD_INT(T, 2, offset),
	FIELD_INT(T, 3, size),
};
#undef T
TABLE_DEFINE(bk_content_read, read_fields);

#define T struct bk_content_data
static const struct field data_fields[] = {
	FIELD_INT(T, 1, offset),
	FIELD_BYTES(T, 2, data, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_content_data, data_fields);

#define T struct bk_content_write
static const struct field write_fields[] = {
	FIELD_INT(T, 1, action), FIELD_STR(T, 2, ref, NULL, 0),
	FIELD_INT(T, 3, total),  FIELD_STR(T, 4, expected, NULL, 0),
	FIELD_INT(T, 5, offset), FIELD_BYTES(T, 6, data, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_content_write, write_fields);

#define T struct bk_content_written
static const struct field written_fields[] = {
	FIELD_INT(T, 1, action),
	FIELD_INT(T, 4, offset),
	FIELD_STR(T, 6, digest, NULL, 0),
};
#undef T
TABLE_DEFINE(bk_content_written, written_fields);
