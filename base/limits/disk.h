/*
 * Limits of image garbage collection, and of pulls on a full disk.
 */
#pragma once

#define LIMIT_DISK_FAILED_PULLS 64 /* images for which a node remembers that they did not fit */
#define LIMIT_DISK_RETRY_MS 600000 /* longest pause before such an image is pulled again */
#define LIMIT_DISK_ORIGINALS 40    /* image IDs in one request; they fit LIMIT_SHARE_REPORT */
