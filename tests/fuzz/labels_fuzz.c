/* SPDX-License-Identifier: Apache-2.0 */
/* Record extensions and label changes: whatever is accepted can be applied, encoded and read back. */
#include "engine/base/assert.h"
#include "proto/label_terms.h"
#include "proto/record_extension.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct label_set set = {0}, copy = {0};
	uint8_t chunk[LABEL_CHUNK_BYTES];
	struct holder holder;
	int rc = label_set_apply(&set, data, (uint32_t)size);

	assert((rc == 0) == label_changes_are_valid(data, (uint32_t)size));
	(void)record_extension_fits(data, (uint32_t)size, 0);
	for (uint32_t next = 0; next < set.count;) {
		rc = label_set_apply(&copy, chunk,
				     label_set_encode(&set, &next, chunk, sizeof(chunk)));
		assert(rc == 0);
	}
	assert(copy.count == set.count && copy.bytes == set.bytes);
	for (uint32_t i = 0; i < set.count; i++) {
		const struct label *label = set.items[i];
		const char *value = label_set_get(&copy, &label->owner, label->key);

		assert(value != NULL && strcmp(value, label->value) == 0);
		(void)holder_get(&set, &label->owner, &holder);
	}
	label_set_clear(&set);
	label_set_clear(&copy);
	return 0;
}
