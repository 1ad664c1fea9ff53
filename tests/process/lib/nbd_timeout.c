/* SPDX-License-Identifier: Apache-2.0 */
/*
 * nbd_timeout N SECONDS: sets the timeout of the kernel's driver for /dev/nbdN, in a guest.
 *
 * The driver then drops its socket when a request waits for that long, as it does after a failed send.
 */
#include <linux/nbd-netlink.h>
#include <stdlib.h>

#include "tools/lib/attach/device.h"
#include "tools/lib/attach/genl.h"

int main(int argc, char **argv)
{
	char backend[DEVICE_BACKEND_BYTES], reason[DEVICE_REASON_BYTES];
	int family = 0, driver = device_driver(&family, reason);
	int index = argc == 3 ? (int)strtol(argv[1], NULL, 10) : -1;
	struct genl_message m;

	if (driver < 0 || !device_backend(index, backend))
		return 2;
	device_begin(&m, family, NBD_CMD_RECONFIGURE, index, backend);
	mnl_attr_put_u64(&m.head, NBD_ATTR_TIMEOUT, strtoull(argv[2], NULL, 10));
	return genl_exchange(driver, &m) < 0;
}
