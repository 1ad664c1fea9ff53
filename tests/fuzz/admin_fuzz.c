/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Arbitrary input on a remote admin connection, against the real server and fake modules.
 *
 * The first byte selects the client's role, whether a valid Hello precedes the input, and whether
 * the input is raw bytes or messages with one-byte lengths.  A client below operator must never
 * cause a change, every change must be audited, and the server must stop cleanly afterwards.
 */
#include "engine/daemon/admin/admin_server.h"
#include "engine/port/net.h"
#include "engine/shard/ops/service.h"
#include "proto/admin/frame.h"
#include "tests/lib/fakes.h"
#include "tests/unit/admin/fake_rooms.h"

#define ADDRESS "tcp:fake:1000"
#define INPUT_BYTES_MAX 4096u

enum { ROLE_MASK = 3, SENDS_HELLO = 4, IS_FRAMED = 8 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static struct fake_rooms rooms;
static enum admin_role role;
static uint32_t unaudited; /* requests that admin.proto exempts from the audit */

static const char *identify(struct net_conn *conn, struct admin_principal *ret)
{
	*ret = (struct admin_principal){"fuzzer", role};
	return role == ADMIN_ROLE_NONE ? "no role" : NULL;
}

static bool is_unaudited(const struct conductor_request *r)
{
	if (r->kind != REQUEST_SERVICE)
		return strcmp(r->kind->name, "REQUEST_ABSENCE") == 0;
	return service_args(r)->action == ADM__SERVICE_REQUEST__ACTION__QUERY ||
	       service_args(r)->action == ADM__SERVICE_REQUEST__ACTION__REPORT;
}

static void answer_requests(struct fake *f)
{
	fake_run_for(f, 200 * MS_NS);
	while (rooms.conductor.request != NULL) {
		assert(role >= ADMIN_ROLE_OPERATOR || rooms.conductor.request->excluded ||
		       service_args(rooms.conductor.request)->action ==
			       ADM__SERVICE_REQUEST__ACTION__QUERY);
		unaudited += is_unaudited(rooms.conductor.request);
		fake_request_answer(&rooms, 0, "");
		fake_run_for(f, 200 * MS_NS);
	}
	assert(rooms.authority.watch == NULL || role == ADMIN_ROLE_ADMIN);
}

static void send_bytes(struct fake *f, struct net_conn *conn, const uint8_t *data, size_t bytes)
{
	struct iovec iov = {(void *)data, bytes};
	struct net_io_req req = {.iov = &iov, .iov_count = 1};
	struct fake_wait wait;

	if (bytes == 0)
		return;
	fake_arm_on(f->env, &wait, &req.done);
	net_send(conn, &req);
	fake_wait(f, &wait);
	answer_requests(f);
}

static void talk(struct fake *f, const uint8_t *data, size_t bytes)
{
	static const uint8_t hello[] = {
		4, 0, 0, 0, 0x08, ADMIN_VERSION_MIN, 0x10, ADMIN_VERSION_MAX};
	struct net_connect_req connect = {.address = ADDRESS};
	struct fake_wait wait;
	size_t at = 1;

	fake_arm_on(f->env, &wait, &connect.done);
	net_connect(f->env->net, &connect);
	assert(fake_wait(f, &wait) == 0);
	if ((data[0] & SENDS_HELLO) != 0)
		send_bytes(f, connect.conn, hello, sizeof(hello));
	for (; (data[0] & IS_FRAMED) != 0 && at < bytes && data[at] < bytes - at;
	     at += 1u + data[at]) {
		const uint8_t head[FRAME_HEAD_BYTES] = {data[at]};

		send_bytes(f, connect.conn, head, sizeof(head));
		send_bytes(f, connect.conn, data + at + 1, data[at]);
	}
	send_bytes(f, connect.conn, data + at, bytes - at);
	net_close(&connect.conn);
	answer_requests(f);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	const struct buf_pool_sizes bufs = {.count = {[BUF_4K] = 4}};
	struct admin_server_opts opts = {.remote_address = ADDRESS,
					 .identify = identify,
					 .program = "twinshored",
					 .version = "0",
					 .site = "east",
					 .store_path = "/store",
					 .conductor = &rooms.conductor,
					 .store = &rooms.store,
					 .authority = &rooms.authority};
	struct admin_server *server;
	struct fake_wait wait;
	const char *which;
	struct fake *f;

	if (bytes == 0 || bytes > INPUT_BYTES_MAX)
		return 0;
	role = (enum admin_role)(data[0] & ROLE_MASK);
	unaudited = 0;
	fake_rooms_init(&rooms);
	fake_group_add(&rooms, "g");
	fake_snapshot_add(&rooms, "s");
	f = fake_open_bufs(1, 0, &bufs);
	opts.remote_net = f->env->net;
	assert(admin_server_open(f->env, &opts, &server, &which) == 0);
	talk(f, data, bytes);
	assert(rooms.conductor.audit_count + unaudited >= rooms.conductor.submitted);
	admin_server_stop(server, fake_arm(f, &wait));
	assert(fake_wait(f, &wait) == 0);
	admin_server_close(&server);
	fake_close(&f);
	return 0;
}
