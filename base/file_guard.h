/*
 * A check before files are deleted or replaced by name.
 *
 * The daemon finds most of its files by their paths. If its data root is replaced, those paths lead
 * to data that it knows nothing about. It therefore sets a guard, which exits the process in that
 * case. dir_remove() and file_write_atomic() run the guard themselves.
 */
#pragma once

/* Sets the guard, which may run on any thread. */
void file_guard_set(void (*guard)(void));
/* Runs the guard, if there is one. */
void file_guard_run(void);
