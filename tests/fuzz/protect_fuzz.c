/* SPDX-License-Identifier: Apache-2.0 */
/* What backups and policies decode: S3 replies, the plaintext of objects, labels and schedules. */
#include "engine/base/assert.h"
#include "proto/protect.h"
#include "tools/cmd/protect/policy.h"
#include "tools/lib/backup/block_pack.h"
#include "tools/lib/backup/catalog.h"
#include "tools/lib/backup/s3.h"

#define NOW_S 1830297600

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void decode_object(const struct blob *blob)
{
	static struct block_pack pack;
	struct transfer t = {.blob = *blob, .pack = &pack, .decompressor = ZSTD_createDCtx()};
	struct point_content content = {0};
	struct layer layer = {0};
	struct point point = {0};

	if (block_pack_decode(&t) == 0)
		assert(pack.block_count <= PACK_BLOCKS);
	if (layer_decode("layers/g/0", blob, &layer, &t.error) == 0)
		for (size_t i = 0; i < layer.section_count; i++)
			assert(layer.sections[i].volume < layer.volume_count);
	(void)!point_decode("points/g/0", blob, &point, &content, &t.error);
	label_set_clear(&content.labels);
	layer_free(&layer);
	ZSTD_freeDCtx(t.decompressor);
}

static void decode_policy(const char *text)
{
	json_t *labels = json_pack("{ss ss}", PROTECT_POLICY "p", text, PROTECT_SNAPSHOT "p", text);
	struct ts_error error;
	struct outcome o;
	struct policy p;

	if (policy_load(labels, "p", &p, &error) == 0 ||
	    schedule_parse(text, "Europe/Berlin", &p.schedule, &error) == 0) {
		assert(schedule_previous(&p.schedule, NOW_S) <= NOW_S &&
		       schedule_next(&p.schedule, NOW_S) > NOW_S);
		policy_outcome(labels, &p, &o);
		policy_claim_run(labels, &p, NOW_S, &o);
		ledger_next(&o.ledger, &p.schedule, NOW_S);
		free(outcome_encode(&o));
	}
	json_decref(labels);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct blob object = {allocate(OBJECT_HEADER_BYTES + size + 1), OBJECT_HEADER_BYTES + size};
	struct blob body = {object.data + OBJECT_HEADER_BYTES, size};
	struct s3_reply reply = {0};

	memcpy(body.data, data, size);
	s3_reply_parse(&body, &reply);
	decode_object(&object);
	decode_policy((const char *)body.data);
	free(reply.entries);
	free(object.data);
	return 0;
}
