/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `twinshore doctor`: whether each site has a zone, and the built-in quorum survives the loss of one.
 *
 * The sites report their zones, and a voter without one, such as a witness, is taken to fail alone.
 * Only voters that are connected count as survivors.  The check of zones applies only if the sites are
 * in at least two of them.
 */
#include <string.h>

#include "tools/cmd/ctl/cmd_cluster.h"
#include "tools/cmd/ctl/doctor.h"

static const char *zone_of(const Adm__ClusterReply *cluster, const char *name)
{
	for (size_t i = 0; i < cluster->n_sites; i++)
		if (strcmp(cluster->sites[i]->name, name) == 0)
			return cluster->sites[i]->zone;
	return "";
}

static bool is_in_service(const Adm__ClusterReply *cluster, const char *name)
{
	for (size_t i = 0; i < cluster->n_sites; i++)
		if (strcmp(cluster->sites[i]->name, name) == 0)
			return cluster->sites[i]->state_code == ADM__SITE_STATE__CODE__UP &&
			       cluster->sites[i]->mode_code == ADM__SERVICE_MODE__CODE__NORMAL;
	return false;
}

static bool has_several_zones(const Adm__ClusterReply *cluster)
{
	const char *first = "";

	for (size_t i = 0; i < cluster->n_sites; i++) {
		const char *zone = cluster->sites[i]->zone;

		if (zone[0] == '\0' ||
		    cluster->sites[i]->state_code == ADM__SITE_STATE__CODE__ASYNC)
			continue;
		if (first[0] != '\0' && strcmp(first, zone) != 0)
			return true;
		first = zone;
	}
	return false;
}

/* The voters in a zone, or all of them if `zone` is NULL. */
static uint32_t count_voters(const Adm__Quorum *q, const Adm__ClusterReply *cluster,
			     const char *zone)
{
	uint32_t count = 0;

	for (size_t i = 0; i < q->n_members; i++)
		count += !q->members[i]->joining &&
			 (zone == NULL || strcmp(zone_of(cluster, q->members[i]->name), zone) == 0);
	return count;
}

static bool is_working(const Adm__Member *m)
{
	return m->reachable && m->disk_fault[0] == '\0';
}

/* The connected voters outside a zone; all of them if `zone` is empty. */
static uint32_t count_survivors(const Adm__Quorum *q, const Adm__ClusterReply *cluster,
				const char *zone)
{
	uint32_t count = 0;

	for (size_t i = 0; i < q->n_members; i++)
		count += !q->members[i]->joining && is_working(q->members[i]) &&
			 (zone[0] == '\0' ||
			  strcmp(zone_of(cluster, q->members[i]->name), zone) != 0);
	return count;
}

static const char *absent_voter(const Adm__Quorum *q)
{
	for (size_t i = 0; i < q->n_members; i++)
		if (!is_working(q->members[i]))
			return q->members[i]->name;
	return NULL;
}

static bool is_first_of_zone(const Adm__ClusterReply *cluster, size_t index)
{
	for (size_t i = 0; i < index; i++)
		if (strcmp(cluster->sites[i]->zone, cluster->sites[index]->zone) == 0)
			return false;
	return true;
}

/* Returns false after a warning. */
static bool check_zone(struct doctor *d, const Adm__Quorum *q, const Adm__ClusterReply *cluster,
		       const char *zone)
{
	uint32_t voters = count_voters(q, cluster, NULL);

	if (count_survivors(q, cluster, zone) > voters / 2)
		return true;
	if (absent_voter(q) != NULL)
		doctor_report(d, DOCTOR_WARNING, "zones",
			      "no majority survives the loss of zone %s while the voter %s is not "
			      "connected, or cannot write",
			      zone, absent_voter(q));
	else
		doctor_report(
			d, DOCTOR_WARNING, "zones",
			"zone %s has %u of the %u votes, so no majority survives its loss; keep a "
			"site in service in each zone, and a witness in a third place",
			zone, count_voters(q, cluster, zone), voters);
	return false;
}

/* The voters that are possible if no zone of several may have more than two. */
static uint32_t possible_voters(const Adm__Quorum *q, const Adm__ClusterReply *cluster)
{
	uint32_t count = count_voters(q, cluster, NULL);

	for (size_t i = 0; i < q->n_followers; i++) {
		const char *zone = zone_of(cluster, q->followers[i]->name);
		uint32_t before = count_voters(q, cluster, zone);

		for (size_t k = 0; k < i; k++)
			before += is_in_service(cluster, q->followers[k]->name) &&
				  strcmp(zone_of(cluster, q->followers[k]->name), zone) == 0;
		count += is_in_service(cluster, q->followers[i]->name) &&
			 (zone[0] == '\0' || before < 2 || !has_several_zones(cluster));
	}
	return count;
}

void doctor_check_zones(struct doctor *d, struct ctl *ctl, const Adm__Quorum *q)
{
	const Adm__ClusterReply *cluster;
	struct name_list unzoned;
	bool safe = true;

	if ((strcmp(q->authority, "members") != 0 && strcmp(q->authority, "etcd") != 0) ||
	    cluster_query(ctl, REQUEST_OF(CLUSTER, cluster, .no_groups = true), &cluster) != 0)
		return;
	cluster_sites_without_zone(cluster, &unzoned);
	if (unzoned.count != 0)
		doctor_report(d, DOCTOR_WARNING, "zones", MISSING_ZONE_FORMAT, unzoned.text);
	if (strcmp(q->authority, "members") != 0)
		return;
	if (q->n_members == 3 && absent_voter(q) == NULL && possible_voters(q, cluster) >= 5)
		doctor_report(d, DOCTOR_OK, "voters",
			      "three voters survive one failure at a time; to survive two, run "
			      "'twinshore quorum voters 5'");
	if (!has_several_zones(cluster))
		return;
	for (size_t i = 0; i < cluster->n_sites; i++)
		if (cluster->sites[i]->zone[0] != '\0' && is_first_of_zone(cluster, i))
			safe &= check_zone(d, q, cluster, cluster->sites[i]->zone);
	if (safe)
		doctor_report(d, DOCTOR_OK, "zones",
			      "a majority survives the loss of any one zone");
}
