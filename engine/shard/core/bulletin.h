/* SPDX-License-Identifier: Apache-2.0 */
/* What each site tells the web pages of the others; see bulletin.c.  For the shard's thread. */
#ifndef TS_SHARD_BULLETIN_H
#define TS_SHARD_BULLETIN_H

#include <stdint.h>

#define BULLETIN_BYTES_MAX (512U << 10)

struct conductor;
struct link_msg;

/* A site publishes to all of its shards, and reads at one. */
bool bulletin_is_wanted(struct conductor *c); /* somebody reads ours, and it is due */
void bulletin_publish(struct conductor *c, const void *data, uint32_t bytes); /* copied */
/* Asks for newer ones, and visits every site.  `data` is NULL without a recent one; of a site that is not
 * connected, it is the last one, however old. */
typedef void bulletin_visitor(void *arg, const char *site, bool connected, const void *data,
			      uint32_t bytes);
bool bulletin_read_all(struct conductor *c, bulletin_visitor *visit, void *arg);

/* Between bulletin.c and settings_exchange.c. */
struct bulletins;
struct bulletins **settings_exchange_bulletins(struct conductor *c);  /* NULL without memory */
bool bulletin_receive(struct conductor *c, const struct link_msg *m); /* false: another step */
void bulletins_free(struct bulletins *b);			      /* accepts NULL */

#endif
