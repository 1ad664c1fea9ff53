/* SPDX-License-Identifier: Apache-2.0 */
/* A libnbd connection on which every wait has a deadline. */
#ifndef TS_BACKUP_NBD_LINK_H
#define TS_BACKUP_NBD_LINK_H

#include "tools/lib/common/util.h"

struct nbd_link {
	struct nbd_handle *handle; /* NULL: closed */
	bool timed_out;
	int failure;	/* the errno of a failed request since the last wait */
	int silence_ms; /* how long the server may not answer; set before opening, or 0 */
	uint64_t bytes;
	uint32_t block_bytes;
};

/* `address` is HOST:PORT or unix:/PATH.  `certs` is a directory for TLS over TCP, or NULL. */
MUST_CHECK int nbd_link_open(struct nbd_link *l, const char *address, const char *export,
			     const char *certs, struct ts_error *error);
void nbd_link_close(struct nbd_link *l);
/* After a failed read, nothing refers to `ret` any more. */
MUST_CHECK int nbd_link_read(struct nbd_link *l, uint64_t offset, size_t bytes, void *ret,
			     struct ts_error *error);
/* Only starts the write.  The data must stay valid until nbd_link_wait or a failure. */
MUST_CHECK int nbd_link_write(struct nbd_link *l, uint64_t offset, const void *data, size_t bytes,
			      struct ts_error *error);
/* Only starts the discard, of less than 4 GiB. */
MUST_CHECK int nbd_link_trim(struct nbd_link *l, uint64_t offset, uint64_t bytes,
			     struct ts_error *error);
MUST_CHECK int nbd_link_wait(struct nbd_link *l, struct ts_error *error);
MUST_CHECK int nbd_link_flush(struct nbd_link *l, struct ts_error *error);

#endif
