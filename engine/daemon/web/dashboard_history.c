/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last hour of the web page's plots.
 *
 * A thread takes the sample that the page itself would get, every ten seconds, and keeps the last 361 in a ring.
 * A page that has just been opened draws them first.  Nothing is saved to disk.
 */
#include "engine/daemon/web/dashboard_history.h"

#include <stdlib.h>

#include "engine/daemon/web/dashboard.h"
#include "engine/os/uring/ticker.h"

#define INTERVAL_S 10u
#define SAMPLES_MAX (3600 / INTERVAL_S + 1)
#define ENGINE_TIMEOUT_S 5u

struct dashboard_history {
	struct ticker ticker;
	const struct admin_server *admin;
	pthread_mutex_t lock; /* protects the rest */
	uint64_t count;
	struct dashboard_sample ring[SAMPLES_MAX];
};

static uint32_t tick(struct ticker *t)
{
	struct dashboard_history *h = container_of(t, struct dashboard_history, ticker);
	struct dashboard_sample sample;

	if (dashboard_take_sample(h->admin, t->loop, ENGINE_TIMEOUT_S, &sample)) {
		pthread_mutex_lock(&h->lock);
		h->ring[h->count++ % SAMPLES_MAX] = sample;
		pthread_mutex_unlock(&h->lock);
	}
	return INTERVAL_S;
}

struct dashboard_history *dashboard_history_start(struct uring_loop *loop,
						  const struct admin_server *admin)
{
	struct dashboard_history *h = calloc(1, sizeof(*h));

	if (h == NULL)
		return NULL;
	h->admin = admin;
	pthread_mutex_init(&h->lock, NULL);
	if (ticker_start(&h->ticker, loop, tick) == 0)
		return h;
	free(h);
	return NULL;
}

void dashboard_history_stop(struct dashboard_history *h)
{
	if (h != NULL)
		call_queue_stop(h->ticker.loop);
}

void dashboard_history_close(struct dashboard_history **h)
{
	if (*h != NULL && ticker_stop(&(*h)->ticker))
		free(*h);
	*h = NULL;
}

char *dashboard_history_json(struct dashboard_history *h)
{
	json_t *samples = json_array();
	bool complete = h != NULL;
	char *text;

	if (h != NULL) {
		pthread_mutex_lock(&h->lock);
		for (uint64_t i = h->count > SAMPLES_MAX ? h->count - SAMPLES_MAX : 0;
		     i < h->count && complete; i++)
			complete = json_array_append_new(
					   samples,
					   dashboard_sample_json(&h->ring[i % SAMPLES_MAX])) == 0;
		pthread_mutex_unlock(&h->lock);
	}
	text = complete ? json_dumps(samples, JSON_COMPACT) : NULL;
	json_decref(samples);
	return text;
}
