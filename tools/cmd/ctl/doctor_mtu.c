/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding a device that silently drops large packets.
 *
 * Small packets pass such a device, so connections are established and then hang.  We send one full segment on
 * a new connection and see whether the other machine's kernel acknowledges it.  Its daemon then rejects the zeroes.
 */
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tools/cmd/ctl/doctor.h"

#define SEGMENT_BYTES_MAX 16000U
#define ETHERNET_MTU 1500U
#define SMALL_MTU 576U
#define WAIT_MS 1600U /* three retransmissions */
#define POLL_MS 2U

/* Sends a packet of up to *mtu bytes, and sets *mtu to its size.  False only if it is known to be lost. */
static bool packet_passes(const struct doctor *d, const char *address, uint32_t *mtu)
{
	static const uint8_t zeroes[SEGMENT_BYTES_MAX];
	const char *cause;
	struct pollfd answer = {doctor_connect(address, d->ctl->timeout_ms, &cause), POLLIN, 0};
	struct tcp_info info = {0};
	socklen_t info_bytes = sizeof(info);
	int unacknowledged = 0;

	if (answer.fd < 0)
		return true;
	if (getsockopt(answer.fd, IPPROTO_TCP, TCP_INFO, &info, &info_bytes) == 0 &&
	    info.tcpi_pmtu <= SEGMENT_BYTES_MAX) { /* not the loopback device */
		uint32_t headers = info.tcpi_pmtu - info.tcpi_advmss;

		if (*mtu > info.tcpi_snd_mss + headers)
			*mtu = info.tcpi_snd_mss + headers;
		if (headers < *mtu)
			unacknowledged = (int)send(answer.fd, zeroes, *mtu - headers, MSG_NOSIGNAL);
	}
	for (uint32_t ms = 0; unacknowledged > 0 && ms < WAIT_MS; ms += POLL_MS)
		if (poll(&answer, 1, POLL_MS) != 0 ||
		    ioctl(answer.fd, SIOCOUTQ, &unacknowledged) < 0)
			unacknowledged = 0;
	close(answer.fd);
	return unacknowledged <= 0;
}

void doctor_check_mtu(struct doctor *d, const char *name, const char *address)
{
	uint32_t full = SEGMENT_BYTES_MAX, passing = ETHERNET_MTU;

	if (packet_passes(d, address, &full))
		return;
	if (full <= ETHERNET_MTU || !packet_passes(d, address, &passing))
		passing = SMALL_MTU;
	if (!packet_passes(d, address, &passing) || packet_passes(d, address, &full))
		doctor_report(d, DOCTOR_WARNING, "network",
			      "the link from %s to %s at %s loses packets", d->config.name, name,
			      address);
	else
		doctor_report(
			d, DOCTOR_ERROR, "network",
			"the link from %s to %s at %s drops packets of %u bytes, but passes %u; %s, "
			"or lower the MTU of both machines",
			d->config.name, name, address, full, passing,
			passing == ETHERNET_MTU
				? "enable jumbo frames on every switch between them"
				: "look for a tunnel or a firewall that blocks path MTU discovery");
}
