/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of causes, and lists of findings.
 *
 * A finding is a cause whose templates have been filled in.  The list keeps itself in the order of the
 * table and applies the table's flags, so the code that detects causes need not know their precedence.
 */
#include "engine/shard/diagnosis/diagnosis.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/size.h"
#include "engine/base/vformat.h"
#include "engine/shard/diagnosis/phrases.h"
#include "engine/shard/state/status.h"
#include "proto/admin.pb-c.h"
#include "proto/labels.h"

#define ADM__REASON__CODE__OF_STATE REASON_OF_STATE
#define STATE CAUSE_FLAG_STATE
#define ROOT CAUSE_FLAG_ROOT
#define INLINE CAUSE_FLAG_INLINE
#define CONTENT CAUSE_FLAG_CONTENT

static const struct cause_info causes[CAUSE_COUNT] = {
#define SECTION(title)
#define CAUSE(id, name, code, severity, ...) \
	{name, ADM__REASON__CODE__##code, SEVERITY_##severity, __VA_ARGS__},
#include "engine/shard/diagnosis/causes.tbl"
};

const char *cause_alerts(const char *name)
{
	for (const struct cause_info *c = causes; c < causes + CAUSE_COUNT; c++)
		if (strcmp(c->name, name) == 0)
			return c->alerts != NULL	 ? c->alerts
			       : (c->flags & ROOT) != 0	 ? ROOT_ALERTS
			       : (c->flags & STATE) != 0 ? STATE_ALERTS
							 : "";
	return "";
}

const struct cause_info *cause_info(enum cause cause)
{
	assert(cause < CAUSE_COUNT);
	return &causes[cause];
}

const char *severity_word(enum severity severity)
{
	static const char *const words[] = {"ok", "notice", "warning", "error"};

	assert(severity < ARRAY_COUNT(words));
	return words[severity];
}

PRINTF_LIKE(3, 4) static void append(char *text, size_t bytes, const char *format, ...)
{
	size_t used = strlen(text);

	VFORMAT(text + used, bytes - used, format);
}

static const char *value_of(const char *key, const struct cause_subject *s,
			    const struct cause_arguments *a, char buffer[NAME_BYTES_MAX + 1])
{
	const char *best = s->best != NULL ? s->best : s->self;
	const char *const values[][2] = {{"group", s->group},	  {"self", s->self},
					 {"primary", s->primary}, {"peer", s->peer},
					 {"voters", s->voters},	  {"bypass", s->bypass},
					 {"effect", s->effect},	  {"site", a->site},
					 {"name", a->name},	  {"option", a->option},
					 {"detail", a->detail},	  {"n", buffer},
					 {"size", buffer},	  {"group-id", buffer},
					 {"best", best},	  {"best-bypass", s->best_bypass}};

	if (key[0] == '-') /* an option that this site needs, but a better copy may not */
		return s->best != NULL ? s->best_bypass : key;
	if (strcmp(key, "bypass") == 0 && s->best != NULL)
		return s->best_bypass;
	if (strcmp(key, "size") == 0)
		size_format_short(a->size, buffer);
	else if (strcmp(key, "n") == 0)
		snprintf(buffer, SIZE_TEXT_BYTES, "%" PRIu64, a->n);
	else if (strcmp(key, "group-id") == 0)
		uuid_qualify_name(s->uuid, s->group, buffer, NAME_BYTES_MAX + 1);
	for (size_t i = 0; i < ARRAY_COUNT(values); i++)
		if (strcmp(key, values[i][0]) == 0)
			return values[i][1] != NULL ? values[i][1] : "";
	UNREACHABLE("a placeholder of causes.tbl");
}

void cause_expand(const char *template, const struct cause_subject *subject,
		  const struct cause_arguments *arguments, char ret[FINDING_TEXT_BYTES])
{
	const char *brace;

	ret[0] = '\0';
	while ((brace = strchr(template, '{')) != NULL) {
		int prefix = (int)strspn(brace + 1, " ,:;");
		const char *name = brace + 1 + prefix, *end = strchr(name, '}'), *value;
		char key[24] = "", buffer[NAME_BYTES_MAX + 1] = "";

		assert(end != NULL && end - name < (int)sizeof(key));
		for (int i = 0; i < end - name; i++)
			key[i] = (char)(subject != NULL || *name == '-' ? name[i]
									: toupper(name[i]));
		if (subject != NULL)
			value = value_of(key, subject, arguments, buffer);
		else
			value = prefix == 0 || *name == '-' ? key : "";
		append(ret, FINDING_TEXT_BYTES, "%.*s%.*s%s", (int)(brace - template), template,
		       value[0] != '\0' ? prefix : 0, brace + 1, value);
		template = end + 1;
	}
	append(ret, FINDING_TEXT_BYTES, "%s", template);
}

static void set_remedies(struct remedies *r, unsigned set, const char *site, uint64_t size)
{
	static const char *const words[] = {"delete-data",   "grow-store", "resync-in-place",
					    "replace-store", "switchover", "readmit"};

	assert(set >> ARRAY_COUNT(words) == 0);
	*r = (struct remedies){set, .missing_bytes = (set & REMEDY_GROW_STORE) != 0 ? size : 0};
	for (size_t i = 0; i < ARRAY_COUNT(words); i++)
		if ((set >> i & 1U) != 0)
			append(r->words, sizeof(r->words), "%s%s", r->words[0] != '\0' ? " " : "",
			       words[i]);
	snprintf(r->site, sizeof(r->site), "%s", set != 0 && site != NULL ? site : "");
}

static void advise(struct finding *f, const struct cause_subject *s,
		   const struct cause_arguments *a)
{
	const struct cause_info *info = cause_info(a->cause);
	/* This cause names the site that serves meanwhile. */
	const char *site =
		a->site != NULL && a->cause != CAUSE_STORE_UNAVAILABLE ? a->site : s->self;
	uint64_t missing_bytes =
		a->cause != CAUSE_DATA_LOST_NO_SPACE ? a->size : 0; /* its size is the loss */
	bool lacks_space = info->reason_code == ADM__REASON__CODE__STORE_FULL ||
			   (info->remedies & REMEDY_GROW_STORE) != 0;

	/* Whatever lacks space at this site, no further deletion helps while an audit keeps what was deleted. */
	if (s->audit_percent != 0 && lacks_space && a->site != NULL &&
	    strcmp(a->site, s->self) == 0) {
		cause_expand(AWAIT_AUDIT, s, &(struct cause_arguments){.n = s->audit_percent},
			     f->advice);
		set_remedies(&f->remedies, REMEDY_GROW_STORE, site, missing_bytes);
		return;
	}
	cause_expand(info->with_peer != NULL && s->peer_lacks_quorum ? info->with_peer
								     : info->advice,
		     s, a, f->advice);
	set_remedies(&f->remedies, info->remedies, site, missing_bytes);
}

static void finding_init(struct finding *f, const struct cause_subject *subject,
			 const struct cause_arguments *arguments)
{
	const struct cause_info *info = cause_info(arguments->cause);
	char text[FINDING_TEXT_BYTES];

	f->cause = arguments->cause;
	snprintf(f->name, sizeof(f->name), "%s", info->name);
	f->severity = info->severity;
	snprintf(f->site, sizeof(f->site), "%s", arguments->site != NULL ? arguments->site : "");
	snprintf(f->evidence, sizeof(f->evidence), "%s",
		 arguments->evidence != NULL ? arguments->evidence : "");
	cause_expand(info->text, subject, arguments, f->text);
	advise(f, subject, arguments);
	f->advice_bytes = (uint32_t)strlen(f->advice);
	f->last_resort[0] = '\0';
	if (info->last_resort == NULL)
		return;
	cause_expand(info->last_resort, subject, arguments, text);
	append(f->last_resort, sizeof(f->last_resort), "to give up data: %s", text);
	cause_expand(SEE_LAST_RESORT, subject, arguments, text);
	append(f->advice, sizeof(f->advice), "%s", text);
}

void diagnosis_drop_references(struct diagnosis *d)
{
	for (struct finding *f = d->findings; f < d->findings + d->count; f++)
		f->advice[f->advice_bytes] = '\0';
}

void diagnosis_init(struct diagnosis *d)
{
	d->count = 0;
	d->next[0] = '\0';
}

static bool has_flag(const struct finding *f, enum cause_flag flag)
{
	return (causes[f->cause].flags & flag) != 0;
}

/* Remove the present explanation of the state.  False if it has precedence over `cause`. */
static bool displace_state(struct diagnosis *d, enum cause cause)
{
	for (uint32_t i = 0; i < d->count; i++) {
		struct finding *f = &d->findings[i];

		if (!has_flag(f, STATE))
			continue;
		if (f->cause <= cause)
			return false;
		d->count--;
		memmove(f, f + 1, (d->count - i) * sizeof(*f));
		break;
	}
	return true;
}

/* A site that rejects our certificate is also unreachable, but must not be failed over for that. */
static void inherit_advice(struct diagnosis *d)
{
	struct finding *end = d->findings + d->count;

	for (const struct finding *root = d->findings; root < end; root++)
		for (struct finding *f = end - 1; f > root && has_flag(root, ROOT); f--)
			if (!has_flag(f, INLINE) && strcmp(f->site, root->site) == 0) {
				memcpy(f->advice, root->advice, sizeof(f->advice));
				f->advice_bytes = root->advice_bytes;
				f->remedies = root->remedies;
				f->last_resort[0] = '\0';
			}
}

void diagnosis_add(struct diagnosis *d, const struct cause_subject *subject,
		   const struct cause_arguments *arguments)
{
	const struct cause_info *info = cause_info(arguments->cause);
	uint32_t at = 0;

	assert((info->flags & ROOT) == 0 || arguments->site != NULL);
	if ((info->flags & STATE) != 0) {
		if (!displace_state(d, arguments->cause))
			return;
		cause_expand(info->next != NULL ? info->next : "", subject, arguments, d->next);
	}
	while (at < d->count && d->findings[at].cause <= arguments->cause)
		at++;
	if (at == FINDINGS_MAX)
		return;
	d->count += d->count < FINDINGS_MAX;
	memmove(&d->findings[at + 1], &d->findings[at],
		(d->count - 1 - at) * sizeof(d->findings[0]));
	finding_init(&d->findings[at], subject, arguments);
	inherit_advice(d);
}

const struct finding *diagnosis_worst(const struct diagnosis *d)
{
	const struct finding *worst = NULL;

	for (const struct finding *f = d->findings; f < d->findings + d->count; f++)
		if (worst == NULL || f->severity > worst->severity)
			worst = f;
	return worst;
}

enum severity diagnosis_severity(const struct diagnosis *d)
{
	const struct finding *worst = diagnosis_worst(d);

	return worst != NULL ? worst->severity : SEVERITY_OK;
}

void diagnosis_reason(const struct diagnosis *d, bool with_evidence, char *text, size_t bytes)
{
	text[0] = '\0';
	for (const struct finding *f = d->findings; f < d->findings + d->count; f++) {
		append(text, bytes, "%s%s", f != d->findings ? "; " : "", f->text);
		if (with_evidence && f->evidence[0] != '\0')
			append(text, bytes, " (%s)", f->evidence);
		if (!with_evidence && has_flag(f, INLINE))
			append(text, bytes, "; %s", f->advice);
	}
}
