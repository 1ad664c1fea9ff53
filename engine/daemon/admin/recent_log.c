/* SPDX-License-Identifier: Apache-2.0 */
/* The request for the end of the daemon's log, which `twinshore report` sends to each site. */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/daemon/admin/session.h"

void serve_log(struct session *s, const Adm__LogRequest *m, uint32_t timeout_ms)
{
	Adm__Response response = ADM__RESPONSE__INIT;
	Adm__LogReply reply = ADM__LOG_REPLY__INIT;

	if (s->server->o.copy_log == NULL) {
		session_refuse(s, -ERR_UNSUPPORTED, "", "this process keeps no log");
		return;
	}
	reply.text.data =
		(uint8_t *)s->server->o.copy_log(s->server->o.recent_log, &reply.text.len);
	response.id = s->id;
	response.body_case = ADM__RESPONSE__BODY_LOG;
	response.log = &reply;
	if (reply.text.data != NULL)
		session_answer(s, &response);
	else
		session_refuse(s, -ERR_NOMEM, "", "cannot copy the log: out of memory");
	free(reply.text.data);
}
