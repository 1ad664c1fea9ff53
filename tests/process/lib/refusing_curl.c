/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A preloaded library that makes libcurl look older.
 *
 * It refuses the options that $TS_CURL_REFUSES names, such as "PROTOCOLS_STR CAINFO_BLOB".
 */
#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>
#include <dlfcn.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#undef curl_easy_setopt

static bool is_refused(CURLoption option)
{
	const struct curl_easyoption *known = curl_easy_option_by_id(option);
	const char *list = getenv("TS_CURL_REFUSES");

	while (known != NULL && list != NULL && *list != '\0') {
		size_t length = strcspn(list, " ");

		if (length == strlen(known->name) && strncmp(list, known->name, length) == 0)
			return true;
		list += length + strspn(list + length, " ");
	}
	return false;
}

__attribute__((visibility("default"))) CURLcode curl_easy_setopt(CURL *curl, CURLoption option, ...)
{
	CURLcode (*real)(CURL *, CURLoption, ...);
	va_list arguments;
	void *value;

	va_start(arguments, option);
	value = va_arg(arguments, void *); /* on 64-bit machines, every value has this size */
	va_end(arguments);
	*(void **)&real = dlsym(RTLD_NEXT, "curl_easy_setopt");
	return is_refused(option) ? CURLE_UNKNOWN_OPTION : real(curl, option, value);
}
