/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The IP addresses of a service.
 *
 * An address goes to the interface whose network contains it, so machines need not agree on the names of their
 * interfaces.  It has a finite lifetime, so the kernel removes it even if the runner hangs.  It is deprecated and
 * has no route of its own, so that our connections to the sites never use it as their source.
 */
#include "tools/lib/service/address.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <libmnl/libmnl.h>
#include <linux/if_addr.h>
#include <linux/rtnetlink.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/icmp6.h>
#include <netinet/if_ether.h>
#include <netpacket/packet.h>
#include <stdlib.h>
#include <unistd.h>

#include "engine/tls/names.h"

#define NETLINK_BYTES 8192
#define PROBES 3
#define PROBE_WAIT_NS (100 * MS_NS)

/* One address of an interface. */
struct interface {
	unsigned index;
	char name[IF_NAMESIZE];
	uint32_t prefix;
	uint32_t
		position; /* in the kernel's list, which has an interface's primary addresses first */
	bool has_carrier;
};

static size_t length_of(int family)
{
	return family == AF_INET ? sizeof(struct in_addr) : sizeof(struct in6_addr);
}

static const uint8_t *bytes_of(const struct sockaddr *s)
{
	return s->sa_family == AF_INET
		       ? (const uint8_t *)&((const struct sockaddr_in *)(const void *)s)->sin_addr
		       : ((const struct sockaddr_in6 *)(const void *)s)->sin6_addr.s6_addr;
}

static bool bit_of(const uint8_t *bytes, uint32_t index)
{
	return (bytes[index / 8] >> (7 - index % 8) & 1) != 0;
}

static uint32_t common_bits(const uint8_t *a, const uint8_t *b, int family)
{
	uint32_t count = 0;

	while (count < 8 * length_of(family) && bit_of(a, count) == bit_of(b, count))
		count++;
	return count;
}

static uint32_t prefix_of(const struct ifaddrs *i)
{
	uint8_t ones[sizeof(struct in6_addr)];

	memset(ones, 0xff, sizeof(ones));
	return common_bits(bytes_of(i->ifa_netmask), ones, i->ifa_addr->sa_family);
}

int service_address_parse(const char *text, struct service_address *ret, struct ts_error *error)
{
	const char *slash = strchrnul(text, '/');
	char host[2 * INET6_ADDRSTRLEN];
	unsigned long prefix = *slash != '\0' ? strtoul(slash + 1, NULL, 10) : 0;

	*ret = (struct service_address){.family = strchr(text, ':') != NULL ? AF_INET6 : AF_INET};
	FORMAT(host, "%.*s", (int)(slash - text), text);
	if (inet_pton(ret->family, host, ret->bytes) != 1 ||
	    (*slash != '\0' && (slash[1 + strspn(slash + 1, "0123456789")] != '\0' || prefix == 0 ||
				prefix > 8 * length_of(ret->family))))
		return FAIL(
			error, "usage",
			"invalid address '%s': expected one such as 10.0.0.50/24 or fd00::50/64",
			text);
	ret->prefix = (uint32_t)prefix;
	(void)inet_ntop(ret->family, ret->bytes, ret->text, sizeof(ret->text));
	return 0;
}

/* 0 or an errno.  `each` gets the messages of a dump, and may be NULL. */
static int netlink_call(struct nlmsghdr *request, mnl_cb_t each, void *arg)
{
	struct mnl_socket *s = mnl_socket_open2(NETLINK_ROUTE, SOCK_CLOEXEC);
	alignas(struct nlmsghdr) char answer[NETLINK_BYTES];
	int rc = MNL_CB_ERROR, cause;

	if (s != NULL && mnl_socket_bind(s, 0, MNL_SOCKET_AUTOPID) == 0 &&
	    mnl_socket_sendto(s, request, request->nlmsg_len) >= 0)
		rc = MNL_CB_OK;
	while (rc == MNL_CB_OK) {
		ssize_t bytes = mnl_socket_recvfrom(s, answer, sizeof(answer));

		rc = bytes >= 0 ? mnl_cb_run(answer, (size_t)bytes, 0, 0, each, arg) : MNL_CB_ERROR;
	}
	cause = rc == MNL_CB_STOP ? 0 : errno;
	if (s != NULL)
		mnl_socket_close(s);
	return cause;
}

struct flags_query {
	const struct sockaddr *address;
	uint32_t flags;
};

static int note_flags(const struct nlmsghdr *message, void *query)
{
	const struct ifaddrmsg *m = mnl_nlmsg_get_payload(message);
	const struct nlattr *a = mnl_nlmsg_get_payload_offset(message, sizeof(*m));
	const char *end = mnl_nlmsg_get_payload_tail(message);
	struct flags_query *q = query;

	for (; mnl_attr_ok(a, (int)(end - (const char *)a)); a = mnl_attr_next(a))
		if (mnl_attr_get_type(a) == IFA_LOCAL &&
		    memcmp(mnl_attr_get_payload(a), bytes_of(q->address), length_of(AF_INET)) == 0)
			q->flags = m->ifa_flags;
	return MNL_CB_OK;
}

/* The IPv4 address of any service is deprecated.  It has no route, and so is no sign of a network. */
static bool is_of_a_service(const struct sockaddr *address)
{
	struct {
		struct nlmsghdr head;
		struct ifaddrmsg body;
	} request = {{sizeof(request), RTM_GETADDR, NLM_F_REQUEST | NLM_F_DUMP}, {AF_INET}};
	struct flags_query query = {address};

	if (address->sa_family == AF_INET)
		(void)netlink_call(&request.head, note_flags, &query);
	return (query.flags & (IFA_F_DEPRECATED | IFA_F_PERMANENT)) == IFA_F_DEPRECATED;
}

/* With `exact`, an interface that has the address, and otherwise the smallest network around it. */
static bool find_interface(const struct service_address *a, bool exact, struct interface *ret)
{
	struct ifaddrs *all = NULL;
	uint32_t position = 0;

	*ret = (struct interface){0};
	if (getifaddrs(&all) < 0)
		return false;
	for (const struct ifaddrs *i = all; i != NULL; i = i->ifa_next, position++) {
		uint32_t shared, prefix;

		if (i->ifa_addr == NULL || i->ifa_netmask == NULL ||
		    i->ifa_addr->sa_family != a->family)
			continue;
		shared = common_bits(bytes_of(i->ifa_addr), a->bytes, a->family);
		prefix = prefix_of(i);
		if (exact != (shared == 8 * length_of(a->family)) || shared < prefix ||
		    prefix <= ret->prefix ||
		    (!exact &&
		     ((i->ifa_flags & IFF_LOOPBACK) != 0 || is_of_a_service(i->ifa_addr))))
			continue;
		FORMAT(ret->name, "%.*s", (int)strcspn(i->ifa_name, ":"), i->ifa_name);
		ret->index = if_nametoindex(ret->name);
		ret->prefix = prefix;
		ret->position = position;
		ret->has_carrier = (i->ifa_flags & IFF_RUNNING) != 0;
	}
	freeifaddrs(all);
	return ret->index != 0;
}

static int find_network(const struct service_address *a, struct interface *ret,
			struct ts_error *error)
{
	return find_interface(a, false, ret)
		       ? 0
		       : FAIL_HINT(
				 error, "invalid",
				 "Across subnets, omit --address and give a load balancer --health-listen.",
				 "the address %s is outside every network of this machine",
				 a->text);
}

int service_address_check(const struct service_address *a, struct ts_error *error)
{
	struct interface i;
	uint32_t ones = 0;

	if (find_interface(a, true, &i))
		return FAIL_HINT(error, "in_use", "Choose an address that no machine has.",
				 "this machine already has the address %s, on %s", a->text, i.name);
	if (find_network(a, &i, error) < 0)
		return -1;
	for (uint32_t bit = i.prefix; a->family == AF_INET && bit < 32; bit++)
		ones += bit_of(a->bytes, bit);
	if (a->family == AF_INET && i.prefix < 31 && (ones == 0 || ones == 32 - i.prefix))
		return FAIL(error, "invalid", "%s is the network or broadcast address of %s",
			    a->text, i.name);
	return 0;
}

/* networkd and NetworkManager remove the addresses of an interface that has lost its carrier. */
int service_address_check_link(const struct service_address *a, bool is_own, struct ts_error *error)
{
	struct interface i;

	if (is_own && memcmp(a->bytes, &in6addr_any, sizeof(a->bytes)) == 0)
		return 0;
	if (!find_interface(a, is_own, &i))
		return FAIL(error, "invalid", "the link for %s is down or not configured", a->text);
	return i.has_carrier ? 0
			     : FAIL(error, "invalid", "the link for %s is down: %s has no carrier",
				    a->text, i.name);
}

/* A lifetime of 0 removes the address. */
static int change(const struct service_address *a, const struct interface *i, uint32_t lifetime_s)
{
	alignas(struct nlmsghdr) char buffer[NETLINK_BYTES] = {0};
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
	struct ifaddrmsg *m = mnl_nlmsg_put_extra_header(request, sizeof(*m));
	const struct ifa_cacheinfo times = {.ifa_valid = lifetime_s};

	request->nlmsg_type = lifetime_s != 0 ? RTM_NEWADDR : RTM_DELADDR;
	request->nlmsg_flags =
		NLM_F_REQUEST | NLM_F_ACK | (lifetime_s != 0 ? NLM_F_CREATE | NLM_F_REPLACE : 0);
	m->ifa_family = (uint8_t)a->family;
	m->ifa_prefixlen = (uint8_t)i->prefix;
	m->ifa_index = i->index;
	mnl_attr_put(request, IFA_LOCAL, length_of(a->family), a->bytes);
	if (lifetime_s != 0) {
		mnl_attr_put(request, IFA_CACHEINFO, sizeof(times), &times);
		mnl_attr_put_u32(request, IFA_FLAGS,
				 IFA_F_NOPREFIXROUTE | (a->family == AF_INET6 ? IFA_F_NODAD : 0));
	}
	return netlink_call(request, NULL, NULL);
}

/*
 * When the machine's own IPv4 address goes away, as under networkd without a carrier, the kernel promotes ours.  The
 * machine's then returns as a secondary one, and the network has no route.  Removing ours puts that right.
 */
static void undo_promotion(const struct service_address *a)
{
	struct interface ours, own;

	if (a->family == AF_INET && find_interface(a, true, &ours) &&
	    (!find_interface(a, false, &own) ||
	     (own.index == ours.index && own.prefix == ours.prefix &&
	      own.position > ours.position)))
		(void)change(a, &ours, 0);
}

int service_address_renew(const struct service_address *a, uint32_t lifetime_s,
			  struct ts_error *error)
{
	struct interface i;
	int cause;

	undo_promotion(a);
	if (find_network(a, &i, error) < 0)
		return -1;
	if (a->prefix != 0)
		i.prefix = a->prefix;
	cause = change(a, &i, lifetime_s);
	return cause == 0 ? 0
			  : FAIL(error, "io", "cannot add the address %s to %s: %s", a->text,
				 i.name, strerror(cause));
}

int service_address_remove(const struct service_address *a, struct ts_error *error)
{
	struct interface i;
	int cause = 0;

	while (cause == 0 && find_interface(a, true, &i))
		cause = change(a, &i, 0);
	return cause == 0 || cause == EADDRNOTAVAIL
		       ? 0
		       : FAIL(error, "io", "cannot remove the address %s from %s: %s", a->text,
			      i.name, strerror(cause));
}

static bool find_hardware_address(unsigned index, uint8_t ret[ETH_ALEN])
{
	struct ifaddrs *all = NULL;
	bool found = false;

	if (getifaddrs(&all) < 0)
		return false;
	for (const struct ifaddrs *i = all; i != NULL && !found; i = i->ifa_next) {
		const struct sockaddr_ll *link = (const void *)i->ifa_addr;

		found = link != NULL && link->sll_family == AF_PACKET &&
			link->sll_ifindex == (int)index && link->sll_halen == ETH_ALEN;
		if (found)
			memcpy(ret, link->sll_addr, ETH_ALEN);
	}
	freeifaddrs(all);
	return found;
}

/* An announcement as in RFC 5227, and a reply for neighbors that heed only those. */
static void send_arp(const struct service_address *a, unsigned index, const uint8_t mac[ETH_ALEN])
{
	struct sockaddr_ll to = {.sll_family = AF_PACKET,
				 .sll_protocol = htons(ETH_P_ARP),
				 .sll_ifindex = (int)index,
				 .sll_halen = ETH_ALEN};
	struct ether_arp packet = {.ea_hdr = {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN,
					      sizeof(struct in_addr), htons(ARPOP_REQUEST)}};
	int fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	if (fd < 0)
		return;
	memset(to.sll_addr, 0xff, ETH_ALEN);
	memcpy(packet.arp_sha, mac, ETH_ALEN);
	memcpy(packet.arp_spa, a->bytes, sizeof(packet.arp_spa));
	memcpy(packet.arp_tpa, a->bytes, sizeof(packet.arp_tpa));
	(void)sendto(fd, &packet, sizeof(packet), 0, (struct sockaddr *)&to, sizeof(to));
	packet.ea_hdr.ar_op = htons(ARPOP_REPLY);
	memcpy(packet.arp_tha, mac, ETH_ALEN);
	(void)sendto(fd, &packet, sizeof(packet), 0, (struct sockaddr *)&to, sizeof(to));
	close(fd);
}

/* A probe as in RFC 5227 has no sender's address, and so changes no neighbor's cache. */
static bool is_answered_by_arp(int fd, const struct service_address *a, unsigned index,
			       const uint8_t mac[ETH_ALEN])
{
	struct sockaddr_ll to = {.sll_family = AF_PACKET,
				 .sll_protocol = htons(ETH_P_ARP),
				 .sll_ifindex = (int)index,
				 .sll_halen = ETH_ALEN};
	struct ether_arp answer, probe = {.ea_hdr = {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN,
						     sizeof(struct in_addr), htons(ARPOP_REQUEST)}};

	memset(to.sll_addr, 0xff, ETH_ALEN);
	memcpy(probe.arp_sha, mac, ETH_ALEN);
	memcpy(probe.arp_tpa, a->bytes, sizeof(probe.arp_tpa));
	(void)!bind(fd, (struct sockaddr *)&to, sizeof(to));
	(void)sendto(fd, &probe, sizeof(probe), 0, (struct sockaddr *)&to, sizeof(to));
	sleep_ns(PROBE_WAIT_NS);
	while (recv(fd, &answer, sizeof(answer), 0) == sizeof(answer))
		if (memcmp(answer.arp_spa, a->bytes, sizeof(answer.arp_spa)) == 0)
			return true;
	return false;
}

/* A neighbor solicitation as in RFC 4861, 7.2.2, to the address's solicited-node group. */
static bool is_answered_by_neighbor(int fd, const struct service_address *a, unsigned index,
				    const uint8_t mac[ETH_ALEN])
{
	struct {
		struct nd_neighbor_solicit head;
		struct nd_opt_hdr option;
		uint8_t mac[ETH_ALEN];
	} probe = {.option = {ND_OPT_SOURCE_LINKADDR, 1}};
	struct sockaddr_in6 to = {.sin6_family = AF_INET6, .sin6_scope_id = index};
	struct nd_neighbor_advert answer;

	probe.head.nd_ns_type = ND_NEIGHBOR_SOLICIT;
	memcpy(&probe.head.nd_ns_target, a->bytes, sizeof(a->bytes));
	memcpy(probe.mac, mac, ETH_ALEN);
	(void)inet_pton(AF_INET6, "ff02::1:ff00:0", &to.sin6_addr);
	memcpy(to.sin6_addr.s6_addr + 13, a->bytes + 13, 3);
	(void)setsockopt(fd, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &(int){255}, sizeof(int));
	(void)sendto(fd, &probe, sizeof(probe), 0, (struct sockaddr *)&to, sizeof(to));
	sleep_ns(PROBE_WAIT_NS);
	for (ssize_t bytes; (bytes = recv(fd, &answer, sizeof(answer), 0)) >= 0;)
		if (bytes == sizeof(answer) && answer.nd_na_type == ND_NEIGHBOR_ADVERT &&
		    memcmp(&answer.nd_na_target, a->bytes, sizeof(a->bytes)) == 0)
			return true;
	return false;
}

int service_address_check_unused(const struct service_address *a, struct ts_error *error)
{
	const int flags = SOCK_CLOEXEC | SOCK_NONBLOCK;
	uint8_t mac[ETH_ALEN];
	bool is_used = false;
	struct interface i;
	int fd;

	if (!find_interface(a, false, &i) || !find_hardware_address(i.index, mac))
		return 0;
	fd = a->family == AF_INET ? socket(AF_PACKET, SOCK_DGRAM | flags, 0)
				  : socket(AF_INET6, SOCK_RAW | flags, IPPROTO_ICMPV6);
	if (fd < 0)
		return FAIL(error, "io", "cannot probe the address %s: %s", a->text,
			    strerror(errno));
	for (int round = 0; round < PROBES && !is_used; round++)
		is_used = (a->family == AF_INET ? is_answered_by_arp
						: is_answered_by_neighbor)(fd, a, i.index, mac);
	close(fd);
	return is_used ? FAIL_HINT(error, "in_use", "Choose an address that no machine has.",
				   "another machine on %s has the address %s", i.name, a->text)
		       : 0;
}

/* An unsolicited neighbor advertisement, as in RFC 4861, 7.2.6.  The kernel adds the checksum. */
static void send_advertisement(const struct service_address *a, unsigned index,
			       const uint8_t mac[ETH_ALEN])
{
	struct {
		struct nd_neighbor_advert head;
		struct nd_opt_hdr option;
		uint8_t mac[ETH_ALEN];
	} packet = {.option = {ND_OPT_TARGET_LINKADDR, 1}};
	struct sockaddr_in6 to = {.sin6_family = AF_INET6, .sin6_scope_id = index};
	int fd = socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, IPPROTO_ICMPV6);
	const int hops = 255;

	if (fd < 0)
		return;
	packet.head.nd_na_type = ND_NEIGHBOR_ADVERT;
	packet.head.nd_na_flags_reserved = ND_NA_FLAG_OVERRIDE;
	memcpy(&packet.head.nd_na_target, a->bytes, sizeof(a->bytes));
	memcpy(packet.mac, mac, ETH_ALEN);
	(void)inet_pton(AF_INET6, "ff02::1", &to.sin6_addr);
	if (setsockopt(fd, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &hops, sizeof(hops)) == 0)
		(void)sendto(fd, &packet, sizeof(packet), 0, (struct sockaddr *)&to, sizeof(to));
	close(fd);
}

void service_address_announce(const struct service_address *a)
{
	uint8_t mac[ETH_ALEN];
	struct interface i;

	if (find_interface(a, true, &i) && find_hardware_address(i.index, mac))
		(a->family == AF_INET ? send_arp : send_advertisement)(a, i.index, mac);
}

bool endpoint_is_local(const char *endpoint)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	char host[NAMES_HOST_BYTES];
	struct addrinfo *all = NULL;
	struct interface found;
	bool local = false;

	names_host(endpoint, host);
	if (getaddrinfo(host, NULL, &hints, &all) != 0)
		return false;
	for (const struct addrinfo *i = all; i != NULL && !local; i = i->ai_next) {
		struct service_address a = {.family = i->ai_family};

		memcpy(a.bytes, bytes_of(i->ai_addr), length_of(a.family));
		local = find_interface(&a, true, &found);
	}
	freeaddrinfo(all);
	return local;
}
