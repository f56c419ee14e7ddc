/*
 * The rule for images that a rebuild would need, and that the backup repository lacks.
 */
#pragma once

#include "manager/problems/report.h"

/* Reports the swarm's images that could not be saved. A swarm without backups has none. */
void image_backup_problems(const struct store *s, const struct problem_sink *sink);
