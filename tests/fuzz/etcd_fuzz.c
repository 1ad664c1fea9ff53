/* SPDX-License-Identifier: Apache-2.0 */
/* tests/fuzz/etcd_fuzz.c: what an etcd cluster, or whoever answers in its place, may send: answers, and documents in them. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/daemon/etcd/value.h"
#include "engine/daemon/etcd/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_documents(const char *text, size_t bytes)
{
	struct value_site site;
	struct vg_view v;

	if (value_group_read(text, bytes, &v) == 0 && (v.flags & VG_FLAG_DELETED) == 0)
		assert(vg_in_isr(&v, v.primary));
	if (value_site_read(text, bytes, &site) == 0)
		assert(site.name[0] != '\0' && site.commands != 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = malloc(size + 1), why[40]; /* its own, so that the sanitizer sees its end */
	struct wire_answer *a;

	assert(text != NULL);
	memcpy(text, data, size);
	read_documents(text, size);
	wire_refusal(text, size, why, sizeof(why));
	if (wire_answer_parse(text, size, &a) == 0) {
		for (uint32_t i = 0; i < a->kv_count; i++) {
			assert(a->kv[i].mod != 0 && a->kv[i].value[a->kv[i].value_bytes] == '\0');
			read_documents(a->kv[i].value, a->kv[i].value_bytes);
		}
		wire_answer_free(&a);
	}
	free(text);
	return 0;
}
