/*
 * The commands of shoal-log.
 *
 * runtime/container/shim/log_helper.h describes their input and output. Each returns an exit
 * status.
 */
#pragma once

int log_forward_main(void);
int log_compress_main(void);
