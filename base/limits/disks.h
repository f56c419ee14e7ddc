/*
 * Limits of the checks for late disks (base/disks.h).
 */
#pragma once

/*
 * After an automount has failed, it is not triggered for this long. systemd removes an automount
 * whose mount is started more than five times in ten seconds.
 */
#define LIMIT_AUTOMOUNT_PAUSE_MS 6000u
