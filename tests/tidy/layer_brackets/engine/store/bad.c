/* SPDX-License-Identifier: Apache-2.0 */
#include <tools/cmd/ctl/commands.h>
