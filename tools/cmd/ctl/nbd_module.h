/* SPDX-License-Identifier: Apache-2.0 */
/* Loading the kernel's nbd driver. */
#ifndef TS_CTL_NBD_MODULE_H
#define TS_CTL_NBD_MODULE_H

/* A failure is not reported, because connecting a device then says what is missing. */
void nbd_module_load(void);

#endif
