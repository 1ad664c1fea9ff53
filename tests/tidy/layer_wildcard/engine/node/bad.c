/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/store/map/map.h"
