/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last good addresses of host names, for all jobs of an agent.
 *
 * Each job is a forked process with a resolver of its own, and the agent cannot look up names for them,
 * because it must not have threads when it forks.  So each resolver starts from a table in shared memory
 * and writes its results there.  A job can be killed at any time, so an entry has a checksum in place of a
 * lock.  A name has two entries, of which only one is being written at a time.
 *
 * An agent with a state directory also writes the entries to a file, from which its successor starts.  The file is
 * only a cache: it is not flushed, and an entry that is torn or has another layout fails its checksum.
 */
#include "tools/lib/common/shared_names.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "tools/lib/client/host_names.h"
#include "tools/lib/common/util.h"

#define NAMES_MAX 256U
#define COPIES 2U

struct entry {
	char key[ADDRESS_BYTES_MAX + 8];
	struct resolver_answer answer;
	uint32_t checksum;
};

static struct table {
	_Atomic uint32_t next;
	struct entry names[NAMES_MAX][COPIES];
} * table;

static char file_path[PATH_BYTES + 16]; /* "": there is no file */

static uint32_t checksum_of(const struct entry *e)
{
	return crc32c(e, offsetof(struct entry, checksum));
}

/* Fills in the key, and if the table has the name, the rest too.  Returns its entries, or NULL. */
static struct entry *find(struct table *t, const struct address *address, struct entry *ret)
{
	memset(ret, 0, sizeof(*ret));
	FORMAT(ret->key, "%s:%u", address->host, (unsigned)address->port);
	for (uint32_t i = 0; i < NAMES_MAX && i < t->next; i++) {
		for (uint32_t k = 0; k < COPIES; k++) {
			struct entry copy;

			memcpy(&copy, &t->names[i][k], sizeof(copy));
			if (memcmp(copy.key, ret->key, sizeof(copy.key)) != 0 ||
			    copy.checksum != checksum_of(&copy))
				continue;
			memcpy(ret, &copy, sizeof(copy));
			return t->names[i];
		}
	}
	return NULL;
}

static void load(const struct address *address, struct resolver_answer *ret)
{
	struct entry e;

	if (find(table, address, &e) != NULL)
		*ret = e.answer;
}

static void write_to_file(size_t index, const struct entry copies[COPIES])
{
	const size_t bytes = COPIES * sizeof(struct entry);
	int fd = file_path[0] != '\0' ? open(file_path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600) : -1;

	if (fd < 0)
		return;
	(void)!pwrite(fd, copies, bytes, (off_t)(index * bytes));
	close(fd);
}

static void save(const struct address *address, const struct resolver_answer *answer)
{
	struct table *t = table;
	struct entry e, *copies = find(t, address, &e);

	if (copies == NULL)
		copies = t->names[t->next++ % NAMES_MAX];
	e.answer = *answer;
	e.checksum = checksum_of(&e);
	for (uint32_t k = 0; k < COPIES; k++) {
		memcpy(&copies[k], &e, sizeof(e));
		atomic_signal_fence(memory_order_seq_cst);
	}
	write_to_file((size_t)((char *)copies - (char *)t->names) / sizeof(t->names[0]), copies);
}

void shared_names_open(void)
{
	static const struct resolver_store store = {load, save};
	void *memory = table == NULL ? mmap(NULL, sizeof(*table), PROT_READ | PROT_WRITE,
					    MAP_SHARED | MAP_ANONYMOUS, -1, 0)
				     : MAP_FAILED;

	if (memory == MAP_FAILED)
		return;
	table = memory;
	tsi_set_name_store(&store);
}

void shared_names_persist(const char *directory)
{
	ssize_t bytes;
	int fd;

	if (table == NULL || directory[0] == '\0')
		return;
	FORMAT(file_path, "%s/addresses", directory);
	fd = open(file_path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	bytes = read(fd, table->names, sizeof(table->names));
	table->next = bytes > 0 ? (uint32_t)((size_t)bytes / sizeof(table->names[0])) : 0;
	close(fd);
}
