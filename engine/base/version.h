/* SPDX-License-Identifier: Apache-2.0 */
/* The release that all programs report. */
#ifndef TS_BASE_VERSION_H
#define TS_BASE_VERSION_H

#define TWINSHORE_VERSION "0.8.0"

#endif
