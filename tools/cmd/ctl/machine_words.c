/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sets of names, hosts or serial numbers, as texts in which a space follows each word.
 *
 * A record stores them as they are, and a shell can loop over them.  A single word is a set too.
 */
#include "tools/cmd/ctl/machine.h"

const char *words_take(struct session *s, const char **rest)
{
	const char *word = *rest + strspn(*rest, " ");

	*rest = word + strcspn(word, " ");
	return *rest != word ? TEXT(s, "%.*s", (int)(*rest - word), word) : NULL;
}

bool words_have(const char *set, const char *word)
{
	size_t bytes = strlen(word);

	for (const char *at = set; bytes != 0 && (at = strstr(at, word)) != NULL; at++)
		if ((at == set || at[-1] == ' ') && (at[bytes] == ' ' || at[bytes] == '\0'))
			return true;
	return false;
}

const char *words_minus(struct session *s, const char *set, const char *less)
{
	char *result = region_allocate(&s->memory, strlen(set) + 2), *end = result;
	size_t height = s->memory.height;

	EACH_WORD(s, word, set)
	{
		if (words_have(less, word) || words_have(result, word))
			continue;
		end = mempcpy(end, word, strlen(word));
		*end++ = ' ';
	}
	region_release(&s->memory, height);
	return result;
}

const char *words_plus(struct session *s, const char *set, const char *more)
{
	return words_minus(s, TEXT(s, "%s %s", set, more), "");
}

const char *words_common(struct session *s, const char *a, const char *b)
{
	return words_minus(s, a, words_minus(s, a, b));
}

const char *words_shown(struct session *s, const char *set)
{
	const char *text = "";

	EACH_WORD(s, word, set)
	{
		text = TEXT(s, "%s%s%s", text, text[0] != '\0' ? ", " : "", word);
	}
	return text;
}
