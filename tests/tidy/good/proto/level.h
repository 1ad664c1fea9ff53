/* SPDX-License-Identifier: Apache-2.0 */
#define LEVEL_CURRENT 3u
#define LEVEL_OLDEST 2u
#define LEVEL_OLD_FEATURE 2u
#define LEVEL_NEW_FEATURE 3u
