/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Locked memory of the attach helper.
 *
 * The kernel may have to write dirty pages through the helper in order to free memory, so the
 * helper locks every page that it touches.  A node runs many helpers, most of them idle.  After a
 * quiet period, a helper therefore returns the pages of its free buffers, except for a reserve
 * that is used first and holds a request of any size.  The other buffers are faulted in again
 * under load; PR_SET_IO_FLUSHER keeps those faults from waiting for I/O.
 */
#include "tools/lib/attach/memory.h"

#include <link.h>
#include <malloc.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "engine/base/log.h"

#define QUIET_NS SEC_NS
#define WAIT_QUIET 1u

/* Unlocks and unmaps the whole pages of a range. */
static void release(uintptr_t begin, size_t bytes)
{
	uintptr_t mask = (uintptr_t)getpagesize() - 1, end = (begin + bytes) & ~mask;

	begin = (begin + mask) & ~mask;
	if (begin >= end)
		return;
	(void)munlock((void *)begin, end - begin);
	(void)madvise((void *)begin, end - begin, MADV_DONTNEED);
}

/* Only the loader has read the program's relocations.  On some architectures it leaves their address relative. */
static void release_relocations(uintptr_t base)
{
	uintptr_t begin = 0;
	size_t bytes = 0;

	for (const ElfW(Dyn) *d = _DYNAMIC; d->d_tag != DT_NULL; d++) {
		begin = d->d_tag == DT_RELA ? d->d_un.d_ptr : begin;
		bytes = d->d_tag == DT_RELASZ ? d->d_un.d_val : bytes;
	}
	release(begin < base ? base + begin : begin, bytes);
}

/* Most of the program's libraries are there for other commands. */
static int release_unused_library(struct dl_phdr_info *info, size_t bytes, void *uses_tls)
{
	const char *name = info->dlpi_name;

	if (name[0] == '\0')
		release_relocations(info->dlpi_addr);
	if (strchr(name, '/') == NULL || strstr(name, "/libc.") != NULL ||
	    strstr(name, "/liburing") != NULL)
		return 0;
	for (int i = 0; i < info->dlpi_phnum; i++) {
		const ElfW(Phdr) *segment = &info->dlpi_phdr[i];
		uintptr_t begin = info->dlpi_addr + segment->p_vaddr;

		if (segment->p_type != PT_LOAD || (segment->p_flags & PF_W) != 0)
			continue;
		release(begin, segment->p_filesz);
		/* The cipher is a small part of what the handshake has touched. */
		if (*(bool *)uses_tls &&
		    (strstr(name, "/libssl") != NULL || strstr(name, "/libcrypto") != NULL))
			(void)mlock2((void *)begin, segment->p_filesz, MLOCK_ONFAULT);
	}
	return 0;
}

static void trim_buffers(struct buf_pool *pool)
{
	uint32_t reserve[BUF_CLASS_COUNT] = {[BUF_4K] = 16, [BUF_64K] = 2, [BUF_1M] = 1}, count = 0;
	struct buf *taken[MEMORY_BUFS_4K + MEMORY_BUFS_64K + MEMORY_BUFS_1M], *b;

	while (count < ARRAY_COUNT(taken) && (b = buf_take(pool, 1)) != NULL) {
		taken[count++] = b;
		if (reserve[b->class] == 0) {
			release((uintptr_t)b->data, b->bytes);
			continue;
		}
		reserve[b->class]--;
		(void)mlock(b->data, b->bytes);
	}
	while (count > 0) /* the pool hands out the last one returned first */
		buf_unref(&taken[--count]);
}

static void wait_for_quiet(struct helper_memory *m)
{
	m->used = false;
	m->timer.deadline.v = clock_now(m->env->clock).v + QUIET_NS;
	completion_arm(&m->timer.done, &m->op, WAIT_QUIET);
	clock_timer_arm(m->env->clock, &m->timer);
}

static void memory_step(struct op *op)
{
	struct helper_memory *m = container_of(op, struct helper_memory, op);

	if (op->waits != 0)
		return;
	if (m->used)
		wait_for_quiet(m);
	else
		trim_buffers(m->env->bufs);
}

void memory_use(struct helper_memory *m)
{
	uint64_t bytes;
	void *arena;

	if (m->env != NULL && m->op.waits == 0) {
		buf_pool_arena(m->env->bufs, &arena, &bytes);
		(void)mlock2(arena, bytes, MLOCK_ONFAULT);
		wait_for_quiet(m);
	}
	m->used = true;
}

void memory_start(struct helper_memory *m, struct env *env, bool uses_tls)
{
	uint64_t bytes;
	void *arena;

	m->env = env;
	op_init(&m->op, env->ready, memory_step);
	buf_pool_arena(env->bufs, &arena, &bytes);
	(void)madvise(arena, bytes, MADV_NOHUGEPAGE);
	malloc_trim(0);
	if (mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT) < 0)
		log_info(env->log, "attach",
			 "cannot lock memory, so the helper may be swapped out; check "
			 "LimitMEMLOCK and CAP_IPC_LOCK");
#ifdef PR_SET_IO_FLUSHER
	if (prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0) < 0)
		log_debug(env->log, "attach",
			  "cannot set PR_SET_IO_FLUSHER without CAP_SYS_RESOURCE");
#endif
	dl_iterate_phdr(release_unused_library, &uses_tls);
	trim_buffers(env->bufs);
}

void memory_stop(struct helper_memory *m)
{
	if (m->env == NULL)
		return;
	if (timer_armed(&m->timer))
		clock_timer_disarm(m->env->clock, &m->timer);
	op_unqueue(&m->op);
	m->env = NULL;
}
