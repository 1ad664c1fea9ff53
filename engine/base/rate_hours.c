/* SPDX-License-Identifier: Apache-2.0 */
/* The syntax that --bandwidth and replication.bandwidth share.  24:00 is another name for midnight. */
#include "engine/base/rate_hours.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/size.h"

#define MINUTES_PER_DAY 1440U

int hours_parse(const char *text, uint16_t ret_minutes[2])
{
	char hours[2][3], minutes[2][3], more;

	if (sscanf(text, "@ %2[0-9]:%2[0-9] - %2[0-9]:%2[0-9] %c", hours[0], minutes[0], hours[1],
		   minutes[1], &more) != 4)
		return -ERR_INVALID;
	for (uint32_t i = 0; i < 2; i++) {
		uint64_t hour, minute;

		if (number_parse(hours[i], &hour) < 0 || number_parse(minutes[i], &minute) < 0 ||
		    minute >= 60 || hour * 60 + minute > MINUTES_PER_DAY)
			return -ERR_INVALID;
		ret_minutes[i] = (uint16_t)((hour * 60 + minute) % MINUTES_PER_DAY);
	}
	return ret_minutes[0] != ret_minutes[1] ? 0 : -ERR_INVALID;
}

int rate_hours_parse(const char *text, uint64_t *ret_bytes_s, uint16_t ret_minutes[2])
{
	size_t bytes = strcspn(text, "@");
	char rate[SIZE_TEXT_BYTES] = "";

	ret_minutes[0] = ret_minutes[1] = 0;
	if (bytes >= sizeof(rate) ||
	    (text[bytes] == '@' && hours_parse(text + bytes, ret_minutes) < 0))
		return -ERR_INVALID;
	memcpy(rate, text, bytes);
	return rate_parse(rate, ret_bytes_s);
}
