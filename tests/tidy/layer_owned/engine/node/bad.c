/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/base/word.h"
