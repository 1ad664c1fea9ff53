/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/policy/policy.h"
#include "engine/policy/state.h"
