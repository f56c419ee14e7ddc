/*
 * The part of a manager's interface that queries the managers for their images and shipped files.
 */
#pragma once

#include "manager/session/sharing.h"
