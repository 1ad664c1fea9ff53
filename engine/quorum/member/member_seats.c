/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/member/member_seats.c
 * Purpose.     Who the members are: those of the configuration file until the cluster is formed, those of the log from then on.
 * Invariants.  W1  The newest members in the log count, committed or not, as they do for raft: a link is open only between two
 *                  disks that both ends find there.
 *              W2  A raft id may be given to another disk.  What was known of the old one is forgotten in the file before the entry
 *                  that gives it away is written, so that the new one is never taken for a log that went back.
 *              W3  A member that was invited and whose log does not name its disk yet neither votes nor asks for votes: there its
 *                  id may still be that of the one before it, which had a vote.
 *              W4  An invitation tells committed members only: nothing older in the log counts any more.
 * Failure.     -ERR_CONFIG: the file gives this site another number than the quorum does; -ERR_CORRUPT: another member's file.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/seeded_bug.h"
#include "engine/base/size.h"
#include "engine/quorum/authority/authority_mail.h"
#include "engine/quorum/member/member_summary.h"

/* One line of the members in the log. */
struct seat {
	char name[QUORUM_NAME_BYTES], address[QLINK_ADDRESS_BYTES];
	struct uuid disk;
	uint32_t site; /* 0: a witness, or the site id is the raft id */
	bool voteless, local_address;
};

static int seats_read(const struct member *m, const void *conf, uint32_t bytes,
		      struct seat ret[QUORUM_PEERS_MAX + 1]);
static int seat_parse(const struct consensus_server *s, struct seat *ret);
static uint32_t seat_of_disk(const struct seat *seat, const struct uuid *disk);
static int seats_use(struct member *m, const struct seat *seat, uint32_t self);
static void compare_file(struct member *m);

const char *member_moved_address(const struct roster_seed *seed, const char *name,
				 const char *recorded)
{
	const struct roster_site *s = seed != NULL ? roster_named(&seed->moved, name) : NULL;

	return s != NULL && s->quorum_address[0] != '\0' ? s->quorum_address : recorded;
}

void member_seats_configured(struct member *m, const struct member_opts *opts)
{
	m->count = m->file_count = opts->member_count;
	m->file_self = m->self;
	if (opts->preferred != NULL)
		snprintf(m->prefer, sizeof(m->prefer), "%s", opts->preferred);
	for (uint32_t i = 0; i < m->count; i++) {
		snprintf(m->file[i].name, sizeof(m->file[i].name), "%s", opts->members[i].name);
		snprintf(m->file[i].address, sizeof(m->file[i].address), "%s",
			 member_moved_address(opts->seed, m->file[i].name,
					      opts->members[i].address));
		memcpy(m->name[i + 1], m->file[i].name, sizeof(m->name[i + 1]));
		memcpy(m->address[i + 1], m->file[i].address, sizeof(m->address[i + 1]));
	}
	member_seats_prefer(m);
}

void member_seats_move(struct member *m)
{
	struct qlinks_seat links[QUORUM_PEERS_MAX + 1] = {{.name = "", .address = ""}};
	bool changed = false;

	for (uint32_t i = 1; i <= QUORUM_PEERS_MAX; i++) {
		const char *address =
			member_moved_address(m->roster.seed, m->name[i], m->address[i]);

		if (strcmp(address, m->address[i]) != 0) {
			memmove(m->address[i], address, strlen(address) + 1);
			changed = true;
		}
		links[i] = (struct qlinks_seat){m->name[i], m->address[i], false};
	}
	if (changed)
		qlinks_seats(m->links, m->self, links);
	if (m->watcher != NULL)
		op_wake(m->watcher);
}

int member_follow(struct member *m)
{
	uint64_t index;
	uint32_t bytes;
	const void *conf = consensus_members(m->consensus, &bytes, &index);

	return conf == NULL ? 0 : member_seats_take(m, conf, bytes, index);
}

int member_seats_take(struct member *m, const void *conf, uint32_t bytes, uint64_t index)
{
	struct seat seat[QUORUM_PEERS_MAX + 1];
	/* With the index: equal members can return after an invitation has named others. */
	uint64_t hash = crc64(index, conf, bytes) | 1;
	uint32_t self;
	int rc;

	if (hash == m->seats_hash)
		return 0;
	rc = seats_read(m, conf, bytes, seat);
	if (rc < 0)
		return rc;
	self = seat_of_disk(seat, &m->meta.disk);
	if (self == 0 && m->meta.self == 0)
		return -ERR_CORRUPT;
	m->joining = self == 0; /* W3 */
	if (index >= m->invited_index) {
		rc = seats_use(m, seat, self != 0 ? self : m->meta.self);
		if (rc < 0)
			return rc;
	}
	m->seats_hash = hash;
	return 0;
}

static uint32_t seat_of_disk(const struct seat *seat, const struct uuid *disk)
{
	for (uint32_t i = 1; i <= QUORUM_PEERS_MAX; i++)
		if (seat[i].name[0] != '\0' && uuid_equal(&seat[i].disk, disk))
			return i;
	return 0;
}

static int seats_read(const struct member *m, const void *conf, uint32_t bytes,
		      struct seat ret[QUORUM_PEERS_MAX + 1])
{
	struct consensus_server servers[QUORUM_PEERS_MAX];
	int n = consensus_servers(conf, bytes, servers);

	memset(ret, 0, (QUORUM_PEERS_MAX + 1) * sizeof(ret[0]));
	for (int i = 0; i < n; i++) {
		struct seat *s = &ret[servers[i].id];
		const char *local;

		if (seat_parse(&servers[i], s) < 0)
			return -ERR_CORRUPT;
		local = member_moved_address(m->roster.seed, s->name,
					     s->local_address ? member_file_address(m, s->name)
							      : "");
		if (local[0] != '\0')
			snprintf(s->address, sizeof(s->address), "%s", local);
	}
	return n < 0 ? n : 0;
}

int member_seats_list(const struct member *m, const void *conf, uint32_t bytes,
		      struct member_seat ret[QUORUM_PEERS_MAX + 1])
{
	struct seat seat[QUORUM_PEERS_MAX + 1];
	int rc = seats_read(m, conf, bytes, seat);

	for (uint32_t i = 1; rc == 0 && i <= QUORUM_PEERS_MAX; i++) {
		memcpy(ret[i].name, seat[i].name, sizeof(ret[i].name));
		memcpy(ret[i].address, seat[i].address, sizeof(ret[i].address));
	}
	return rc;
}

void member_seat_format(struct consensus_server *s, const char *name, const struct uuid *disk,
			const char *address, uint32_t site)
{
	bool with_site = site != 0 && (site != s->id || site > QUORUM_MEMBERS_MAX);
	size_t at = (size_t)snprintf(s->text, sizeof(s->text), "%s %s", name, UUID_TEXT(disk));

	if (address[0] != '\0' || with_site)
		at += (size_t)snprintf(s->text + at, sizeof(s->text) - at, " %.128s",
				       address[0] != '\0' ? address : "?");
	if (with_site)
		snprintf(s->text + at, sizeof(s->text) - at, " %u", site);
}

/* Sites that joined have no list of members, so the log must carry every address for them. */
bool member_seat_refresh(const struct member *m, struct consensus_server *s)
{
	const struct roster_site *site = roster_find(fsm_roster(m->fsm), member_site_at(m, s->id));
	const struct consensus_server was = *s;
	char address[QLINK_ADDRESS_BYTES + 1];
	struct seat seat = {.site = 0};

	if (fsm_roster(m->fsm) == NULL || seat_parse(s, &seat) < 0)
		return false;
	if (site != NULL && (strcmp(site->name, seat.name) != 0 || site->quorum_address[0] == '\0'))
		site = NULL;
	snprintf(address, sizeof(address), "%s%s", seat.local_address ? "?" : "",
		 site != NULL	      ? site->quorum_address
		 : seat.local_address ? m->address[s->id]
				      : seat.address);
	member_seat_format(s, seat.name, &seat.disk, address, seat.site);
	return strcmp(was.text, s->text) != 0;
}

uint32_t member_seat_named(const struct member *m, const char *name)
{
	for (uint32_t i = 1; i <= m->count; i++)
		if (strcmp(m->name[i], name) == 0)
			return i;
	return 0;
}

/* A low seat without a stated site id is taken for the site of that id, so used ids are skipped. */
uint32_t member_free_seat(const struct member *m, uint32_t first)
{
	const struct roster *r = fsm_roster(m->fsm);

	for (uint32_t i = first; i <= (r != NULL ? QUORUM_PEERS_MAX : QUORUM_MEMBERS_MAX); i++)
		if (m->name[i][0] == '\0' && (i > QUORUM_MEMBERS_MAX || !roster_has_used(r, i)))
			return i;
	return 0;
}

uint32_t member_voter_count(const struct member *m)
{
	uint32_t count = 0;

	for (uint32_t i = 1; i <= m->count; i++)
		count += m->name[i][0] != '\0' && !m->voteless[i];
	return count;
}

bool member_seats_are_applied(const struct member *m)
{
	uint64_t index;
	uint32_t bytes;

	(void)consensus_members(m->consensus, &bytes, &index);
	return index <= consensus_applied(m->consensus);
}

/* " [?]address", then perhaps " site-id". */
static int seat_parse_tail(const char *text, struct seat *ret)
{
	const char *site = strchr(text, ' ');
	uint64_t id = 0;

	ret->local_address = text[0] == '?';
	text += ret->local_address;
	snprintf(ret->address, sizeof(ret->address), "%.*s", (int)strcspn(text, " "), text);
	if (site != NULL && (number_parse(site + 1, &id) < 0 || id == 0 || id > ROSTER_LAST_ID))
		return -ERR_CORRUPT;
	ret->site = (uint32_t)id;
	return 0;
}

/* "name disk-uuid", then perhaps a tail. */
static int seat_parse(const struct consensus_server *s, struct seat *ret)
{
	char uuid[UUID_TEXT_BYTES] = "";
	const char *space = strchr(s->text, ' '), *end;

	if (space == NULL || (size_t)(space - s->text) >= sizeof(ret->name))
		return -ERR_CORRUPT;
	memcpy(ret->name, s->text, (size_t)(space - s->text));
	end = strchr(space + 1, ' ');
	if (seat_parse_tail(end != NULL ? end + 1 : "?", ret) < 0)
		return -ERR_CORRUPT;
	if (end == NULL)
		end = space + strlen(space);
	if ((size_t)(end - space) > sizeof(uuid))
		return -ERR_CORRUPT;
	memcpy(uuid, space + 1, (size_t)(end - space - 1));
	ret->voteless = s->joining;
	return uuid_parse(uuid, &ret->disk);
}

const char *member_file_address(const struct member *m, const char *name)
{
	for (uint32_t i = 0; i < m->file_count; i++)
		if (strcmp(m->file[i].name, name) == 0)
			return m->file[i].address;
	return "";
}

static int seats_use(struct member *m, const struct seat *seat, uint32_t self)
{
	struct qlinks_seat links[QUORUM_PEERS_MAX + 1] = {{.name = "", .address = ""}};
	bool first = !m->seats_used, named = uuid_equal(&seat[self].disk, &m->meta.disk);
	uint32_t site = seat[self].site != 0 ? seat[self].site : self;

	if (named && strcmp(seat[self].name, m->file[m->file_self - 1].name) != 0)
		return -ERR_CORRUPT;
	if (named && m->muted)
		m->site = site;
	if (named && m->engine != NULL && site != m->site) {
		snprintf(m->detail, sizeof(m->detail),
			 "this site is member %u in its configuration and %u in the quorum",
			 m->site, site);
		return -ERR_CONFIG;
	}
	m->self = self;
	m->seats_used = true;
	m->count = 0;
	for (uint32_t i = 1; i <= QUORUM_PEERS_MAX; i++) {
		bool known = seat[i].name[0] != '\0';
		bool same = known == m->identity.peer[i].known &&
			    uuid_equal(&seat[i].disk, &m->identity.peer[i].disk);

		links[i] = (struct qlinks_seat){seat[i].name, seat[i].address, !same && !first};
		if (!same && !first &&
		    !SEEDED_BUG(m->mutant, MEMBER_MUTANT_KEEP_POSITION)) { /* W2 */
			m->meta.peers[i - 1] = m->saved[i - 1] = (struct quorum_position){0};
			m->forget = true;
		}
		if (!same)
			m->votes.seats[i] = (struct seat_health){0};
		m->identity.peer[i].known = known;
		m->identity.peer[i].disk = seat[i].disk;
		memcpy(m->name[i], seat[i].name, sizeof(m->name[i]));
		memcpy(m->address[i], seat[i].address, sizeof(m->address[i]));
		m->voteless[i] = seat[i].voteless;
		m->seat_site[i] = seat[i].site;
		m->session.answered[i] = m->session.answered[i] && same;
		if (known)
			m->count = i;
	}
	qlinks_seats(m->links, m->self, links);
	member_roster_classify(m);
	member_seats_prefer(m);
	if (!first)
		member_identify(m);
	return 0;
}

/* Once a second: what lasts no longer than a replacement is worth no word. */
void member_seats_tick(struct member *m)
{
	if (m->seats_hash != 0 && m->seats_hash == m->seats_seen)
		compare_file(m);
	m->seats_seen = m->seats_hash;
}

/* Who leads when it can: the configured one, or who came in its place. */
void member_seats_prefer(struct member *m)
{
	m->preferred = 0;
	if (m->fsm != NULL && fsm_roster(m->fsm) != NULL) {
		for (uint32_t i = 1; i <= m->count; i++)
			if (m->name[i][0] != '\0' && member_site_at(m, i) == 0)
				m->preferred = i;
		return;
	}
	for (uint32_t i = 1; i <= m->count && m->prefer[0] != '\0'; i++)
		if (strcmp(m->name[i], m->prefer) == 0)
			m->preferred = i;
	for (uint32_t i = 1; i <= m->count && m->prefer[0] != '\0' && m->preferred == 0; i++)
		if (m->name[i][0] != '\0' && member_file_address(m, m->name[i])[0] == '\0')
			m->preferred = i;
}

/* The first difference, for a warning: the file of a member that was changed while it ran need not be edited. */
static void compare_file(struct member *m)
{
	m->notice[0] = '\0';
	if (fsm_roster(m->fsm) != NULL || m->join || m->count > QUORUM_MEMBERS_MAX)
		return; /* the file need not be complete */
	for (uint32_t i = 1; i <= m->count && m->notice[0] == '\0'; i++) {
		const char *address = member_file_address(m, m->name[i]);

		if (m->name[i][0] == '\0')
			continue;
		if (address[0] == '\0')
			snprintf(m->notice, sizeof(m->notice),
				 "%s is a quorum member at %.100s, but the configuration file "
				 "does not list it",
				 m->name[i], m->address[i][0] != '\0' ? m->address[i] : "?");
		else if (strcmp(member_moved_address(m->roster.seed, m->name[i], address),
				m->address[i]) != 0)
			snprintf(m->notice, sizeof(m->notice),
				 "%s is at %.64s according to the quorum, but at %.64s in the "
				 "configuration file",
				 m->name[i], m->address[i], address);
	}
	for (uint32_t k = 0; k < m->file_count && m->notice[0] == '\0'; k++) {
		bool found = false;

		for (uint32_t i = 1; i <= m->count; i++)
			found = found || strcmp(m->name[i], m->file[k].name) == 0;
		if (!found)
			snprintf(
				m->notice, sizeof(m->notice),
				"%s is listed in the configuration file but is not a quorum member",
				m->file[k].name);
	}
}

/*
 * The leader tells of members that are newer than those in our log: we are a new one, or were away while another was replaced, and
 * know not yet whom to open a link with.
 */
void member_join(struct member *m, const struct qlink_frame *f)
{
	struct qlog_found nothing = {.first_index = 1};
	struct seat seat[QUORUM_PEERS_MAX + 1];
	struct quorum_invite v;
	uint64_t index = 0, generation;
	uint32_t bytes;
	int rc;

	if (m->forming_jobs > 0 || m->meta_busy || uuid_is_nil(&f->cluster) ||
	    quorum_invite_decode(f->payload, f->bytes, &v) < 0 || v.id == 0 ||
	    seats_read(m, v.conf, v.conf_bytes, seat) < 0 ||
	    seat_of_disk(seat, &m->meta.disk) != v.id)
		return;
	generation = v.index >> QUORUM_GENERATION_SHIFT;
	if (generation > m->meta.generation && list_empty(&m->all_jobs)) {
		if (m->consensus != NULL)
			log_warn(m->env->log, "quorum", "joining the recovered quorum of %s", v.from);
		member_leave_generation(m, generation);
	}
	if (generation != m->meta.generation ||
	    (!uuid_is_nil(&m->meta.cluster) && !uuid_equal(&m->meta.cluster, &f->cluster)))
		return;
	if (m->consensus != NULL)
		(void)consensus_members(m->consensus, &bytes, &index);
	if (v.index <= index || v.index <= m->invited_index)
		return;
	rc = seats_use(m, seat, v.id);
	m->invited_index = v.index;
	if (rc == 0 && m->state == MEMBER_FORMING) {
		m->meta.self = v.id;
		m->meta.cluster = f->cluster;
		m->joining = true;
		rc = member_begin(m, &nothing);
	}
	if (rc < 0)
		member_fail(m, rc, "joining the quorum");
	else
		member_identify(m);
}
