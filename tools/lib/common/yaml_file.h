/* SPDX-License-Identifier: Apache-2.0 */
/* Loading a YAML file that a person wrote. */
#ifndef TS_COMMON_YAML_FILE_H
#define TS_COMMON_YAML_FILE_H

#include <yaml.h>

#include "tools/lib/common/error.h"
#include "tools/lib/common/region.h"

/* Both results belong to the region.  They are NULL after a "config" error. */
char *file_load(struct region *r, const char *path, size_t *ret_bytes, struct ts_error *error);
/* The first document, which has no root if the file is empty.  An error reads "PATH:LINE: CAUSE". */
yaml_document_t *yaml_file_load(struct region *r, const char *path, struct ts_error *error);

#endif
