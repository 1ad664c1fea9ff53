/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/config/config.h: the configuration of a site or a witness as plain data.
 *
 * Every text is NUL-terminated and was checked; an empty one was not given.  After config_load
 * returned 0 all rules hold (config_check.c) and every default is filled in.
 */
#ifndef TS_CONFIG_CONFIG_H
#define TS_CONFIG_CONFIG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "engine/base/allow.h"
#include "engine/base/attr.h"
#include "engine/base/types.h"

#define CONFIG_PATH_BYTES 256
#define CONFIG_ADDRESS_BYTES 128
#define CONFIG_NAME_BYTES (SITE_NAME_BYTES_MAX + 1)
#define CONFIG_LISTEN_MAX 8
#define CONFIG_ALLOW_MAX 64 /* the longest list */
#define CONFIG_MEMBERS_MAX 7
#define CONFIG_ENDPOINTS_MAX 7
#define CONFIG_LINKS_MAX 8
#define CONFIG_USER_BYTES 64
#define CONFIG_PREFIX_BYTES 160 /* the names of all sites fit */
#define CONFIG_FILE_BYTES_MAX 65536u

enum config_kind { CONFIG_SITE = 1, CONFIG_WITNESS = 2 };

/* Values of the WORD keys, in the order of config.tbl; log_level is enum log_level. */
enum config_tls { CONFIG_TLS_OFF, CONFIG_TLS_OPTIONAL, CONFIG_TLS_REQUIRED };
enum config_client_certs { CONFIG_CLIENT_CERTS_OPTIONAL, CONFIG_CLIENT_CERTS_REQUIRED };
enum config_io { CONFIG_IO_AUTO, CONFIG_IO_URING, CONFIG_IO_LIBAIO };
enum config_preset { CONFIG_PRESET_DEFAULT, CONFIG_PRESET_TUNED, CONFIG_PRESET_FAR };
enum config_log_format { CONFIG_LOG_TEXT, CONFIG_LOG_JSON };

struct config_place {
	char name[CONFIG_NAME_BYTES];
	char address[CONFIG_ADDRESS_BYTES];
	char quorum_address[CONFIG_ADDRESS_BYTES]; /* of a site that is not in `members` */
	bool async, retired;			   /* of a site */
	bool distant;				   /* no key: with `id` */
	uint32_t id;				   /* no key: from the roster; 0: by position */
};

#define CONFIG_DISTANT_ID 16u /* numbers of sites that are no members are above */

/* One of the two is 0. */
struct config_share {
	uint64_t bytes;
	uint32_t percent;
	uint32_t zero; /* no padding: configurations are compared as bytes */
};

#define CONFIG_TIME_UNLIMITED UINT32_MAX /* a duration that is given as its row's word */

struct config_timers {
	uint32_t preset;
	uint32_t heartbeat_ms;
	uint32_t election_ms;
	uint32_t vote_timeout_ms;
	uint32_t ping_ms;
	uint32_t peer_drop_ms;
	uint32_t peer_slow_ms;
	uint32_t peer_wait_ms;
	uint32_t peer_wait_reboot_ms;
	uint32_t async_timeout_ms;
	uint32_t lease_ms;
	uint32_t grace_ms; /* not a key: 1.1 times the lease */
	uint32_t hold_down_ms;
	uint32_t suspend_max_ms;
	uint32_t disk_stall_ms;
	uint32_t hang_ms; /* 0: never */
};

struct config_socket {
	char group[64], mode[8];
};

struct config_link {
	char name[CONFIG_NAME_BYTES], url[CONFIG_PATH_BYTES];
};

enum config_webhook_format { WEBHOOK_AUTO, WEBHOOK_EVENTS, WEBHOOK_ALERTMANAGER, WEBHOOK_SLACK };

struct config_webhook {
	uint32_t format;
	char url[CONFIG_PATH_BYTES], token_file[CONFIG_PATH_BYTES], ca[CONFIG_PATH_BYTES];
};

struct config {
	enum config_kind kind;
	char name[CONFIG_NAME_BYTES]; /* of the site or the witness */
	char zone[CONFIG_NAME_BYTES];
	char store
		[CONFIG_PATH_BYTES]; /* with `stores`: the one that the site's files are named after */
	char stores[SHARDS_MAX][CONFIG_PATH_BYTES];
	uint32_t store_count; /* 0 with `store` */
	char site_files[CONFIG_PATH_BYTES];
	char state[CONFIG_PATH_BYTES]; /* the quorum's folder; empty in a site alone */
	char admin[CONFIG_PATH_BYTES];
	char admin_listen[CONFIG_ADDRESS_BYTES];
	char admin_advertise[CONFIG_ADDRESS_BYTES], nbd_advertise[CONFIG_ADDRESS_BYTES];
	char nbd_listen[CONFIG_LISTEN_MAX][CONFIG_ADDRESS_BYTES];
	uint32_t nbd_listen_count;
	uint32_t nbd_tls;
	uint32_t nbd_client_certs;
	bool nbd_local_path;
	char nbd_allow[CONFIG_ALLOW_MAX][ALLOW_ENTRY_BYTES];
	uint32_t nbd_allow_count;
	uint32_t nbd_cluster_allow; /* enum config_cluster_allow */
	char replication_listen[CONFIG_ADDRESS_BYTES];
	char bandwidth[64]; /* for rate_hours_parse */
	struct config_place sites[CLUSTER_SITES_MAX]; /* count 0: a site alone */
	uint32_t site_count;
	struct config_place moved_sites[CLUSTER_SITES_MAX];
	uint32_t moved_site_count;
	uint32_t site_self; /* index of this site in sites */
	bool join;	    /* the id comes from the quorum; `sites` may have only this one */
	char quorum_listen[CONFIG_ADDRESS_BYTES];
	char contacts[CONFIG_MEMBERS_MAX][CONFIG_ADDRESS_BYTES];
	uint32_t contact_count;
	struct config_place members[CONFIG_MEMBERS_MAX];
	uint32_t member_count;
	uint32_t member_self; /* index of this process in members; its raft id is one more */
	char etcd_endpoints[CONFIG_ENDPOINTS_MAX]
			   [CONFIG_ADDRESS_BYTES]; /* in the place of members */
	uint32_t etcd_endpoint_count;
	char etcd_prefix[CONFIG_PREFIX_BYTES];
	bool etcd_prefix_is_default;
	char etcd_ca[CONFIG_PATH_BYTES];
	char etcd_cert[CONFIG_PATH_BYTES]; /* with its key, or neither */
	char etcd_key[CONFIG_PATH_BYTES];
	char etcd_user[CONFIG_USER_BYTES];
	char etcd_password_file[CONFIG_PATH_BYTES];
	char tls_ca[CONFIG_PATH_BYTES]; /* all three, or none */
	char tls_cert[CONFIG_PATH_BYTES];
	char tls_key[CONFIG_PATH_BYTES];
	char tls_crl[CONFIG_PATH_BYTES];
	bool insecure;
	struct config_socket admin_socket, nbd_socket;
	char metrics_listen[CONFIG_ADDRESS_BYTES];
	struct config_link links[CONFIG_LINKS_MAX];
	uint32_t link_count;
	struct config_webhook webhook;
	uint32_t io;
	uint32_t
		io_mask; /* no key: features that the first loop found absent; the next need not try */
	struct rebind_list *listener_retries; /* no key: shared by the loops of the process */
	struct config_share journal, overcommit;
	bool auto_switchover;
	uint64_t journal_max_bytes;
	uint64_t memory_bytes;
	bool memory_is_set; /* no key: otherwise the daemon may lower the default */
	uint32_t threads; /* 0: auto */
	uint64_t scrub_bytes_s;
	uint32_t io_threads;
	bool discard, busy_poll, xxh3, compress;
	struct config_timers timers;
	char protect_state[CONFIG_PATH_BYTES], hooks_directory[CONFIG_PATH_BYTES];
	uint32_t hook_timeout_ms;
	uint32_t log_level;
	uint32_t log_format;
};

/* "FILE:LINE: KEY: what is wrong; what to do" */
struct config_error {
	char text[512];
};

/* Read and check a file.  -ERR_CONFIG, -ERR_NOT_FOUND, -ERR_PERMISSION, -ERR_IO, -ERR_NOMEM;
 * ret_error says why, ret_config is untouched then. */
MUST_CHECK int config_load(const char *path, enum config_kind kind, struct config *ret_config,
			   struct config_error *ret_error);

/* The same for a copy of another site's file: the files and groups that it names need not exist here. */
MUST_CHECK int config_load_copy(const char *path, struct config *ret_config,
				struct config_error *ret_error);

/* The same for text in memory; `file` is for messages.  -ERR_CONFIG, -ERR_NOMEM. */
MUST_CHECK int config_parse(const char *file, const void *text, size_t bytes, enum config_kind kind,
			    struct config *ret_config, struct config_error *ret_error);

/* The number of sites[index], the same in the configuration of every site: a member's is its place in
 * quorum.members, 1.. (its raft id); a distant site's is CONFIG_DISTANT_ID and its place in sites, 1..  A distant
 * site's own file has no members: there the places of the sites that are not async count, which is why members must
 * begin with those, in the order of sites.  Any other site has ROSTER_FIRST_ID plus its index.  Once the quorum has
 * recorded these numbers, site_roster_overlay supplies them. */
uint32_t config_site_id(const struct config *config, uint32_t index);
/* sites[index] is async and no member of the quorum. */
bool config_site_is_distant(const struct config *config, uint32_t index);

/* This process runs a member of the built-in quorum, with or without a vote. */
bool config_has_member(const struct config *config);
bool config_is_listed_member(const struct config *config);
/* The quorum address of sites[index]; "" without a built-in quorum. */
void config_quorum_address(const struct config *config, uint32_t index,
			   char ret[CONFIG_ADDRESS_BYTES]);

/* The paths under `store` or `stores`; NULL at the end. */
const char *config_store_at(const struct config *config, uint32_t index);
/* `journal` as a share of a store of so many bytes, rounded up, and never more than a percentage may be. */
uint32_t config_journal_percent(const struct config *config, uint64_t store_bytes);

/* Print it as a file that says the same, every default written out (`--check`). */
void config_print(const struct config *config, FILE *out);

/* Print the section KEYS of the man page (troff -man). */
void config_print_man(enum config_kind kind, FILE *out);

#endif
