/*
 * shoal-unpack: decompresses or extracts archives for the daemon. See runtime/image/unpack.
 */
#include "agent/container/files/container_copy_extract.h"
#include "agent/volume/volume_extract.h"
#include "builder/files/extract.h"
#include "main/unpack_main.h"
#include "runtime/image/archive/archive_list.h"
#include "runtime/image/layer/decoder_remote.h"
#include "runtime/image/layer/layer_extract.h"

static const struct unpack_task *const tasks[] = {
	&layer_extract_task, &archive_list_task, &extract_context_task, &extract_add_task,
	&extract_probe_task, &copy_extract_task, &volume_extract_task,  NULL};

int main(int argc, char **argv)
{
	unpack_main(argc, argv, tasks, decoder_serve);
}
