/*
 * Fuzzes the lenient JSON parser, and the image configurations and indexes that are read with it.
 *
 * Input: The manifests, indexes and configurations of images
 * Runs in: `shoald`, as root
 * Covers: runtime/image/format/config.c runtime/image/format/image_json.c
 * Covers: runtime/image/format/oci_document.c runtime/image/format/platform.c
 */
#include <stdint.h>

#include "runtime/image/format/config.h"
#include "runtime/image/format/image_json.h"
#include "runtime/image/format/oci_document.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const char *text = (const char *)data;
	struct image_config config = {0};
	struct oci_document document = {0};
	struct image_platform host;
	struct err e = ERR_INIT;

	image_platform_native(&host);
	if (image_config_read(text, size, &config, &e) == 0) {
		(void)image_platform_suits(&host, &config);
		table_done(&image_config_table, &config);
	}
	if (image_json_read(&oci_document_table, text, size, &document, &e) == 0) {
		(void)oci_foreign_type(&document);
		(void)oci_best(&document, &host, NULL);
		table_done(&oci_document_table, &document);
	}
	table_done(&image_platform_table, &host);
	return 0;
}
