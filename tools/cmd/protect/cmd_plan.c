/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `plan capacity`: the space for a traditional scheme of full and incremental backups, and for the
 * same recovery points in Twinshore.
 *
 * By the usual convention a month has 30 days and 4 weeks, and a full backup replaces that day's
 * incremental one.  Twinshore stores the oldest point in full and each later one as its changes.  We
 * assume the worst case, in which changes do not overlap until all data has been rewritten.
 */
#include <math.h>
#include <strings.h>

#include "engine/base/size.h"
#include "tools/cmd/protect/command.h"

#define DAY_S 86400.0
#define WEEK_S (7 * DAY_S)
#define MONTH_S (30 * DAY_S)
#define YEAR_S (365 * DAY_S)

struct span {
	double seconds;
	double months; /* 0 unless it was given in months or years */
};

struct estimate {
	double data_bytes, change;
	double fulls, incrementals;
	double full_bytes, incremental_bytes, twinshore_bytes;
};

static bool take_span(struct invocation *v, const char *option, const char *text, struct span *ret)
{
	static const struct {
		const char *word;
		bool is_unit; /* it follows a number */
		struct span span;
	} words[] = {
		{"hourly", false, {3600}},	 {"daily", false, {DAY_S}},
		{"weekly", false, {WEEK_S}},	 {"monthly", false, {MONTH_S, 1}},
		{"yearly", false, {YEAR_S, 12}}, {"mo", true, {MONTH_S, 1}},
		{"month", true, {MONTH_S, 1}},	 {"months", true, {MONTH_S, 1}},
		{"y", true, {YEAR_S, 12}},	 {"year", true, {YEAR_S, 12}},
		{"years", true, {YEAR_S, 12}},
	};
	char *unit;
	double count = strtod(text, &unit);
	uint64_t ns = 0;

	for (size_t i = 0; i < ARRAY_COUNT(words); i++) {
		double factor = words[i].is_unit ? count : 1;

		if (strcasecmp(words[i].is_unit ? unit + strspn(unit, " ") : text, words[i].word) ==
			    0 &&
		    factor >= 0.01 && factor <= 1200) {
			*ret = (struct span){factor * words[i].span.seconds,
					     factor * words[i].span.months};
			return true;
		}
	}
	if (duration_parse(text, &ns) < 0 || ns < SEC_NS)
		return command_accept(
			v,
			ctl_usage(
				&v->ctl,
				"invalid %s '%.80s': expected a period such as daily, 6h, 2w or 2mo",
				option, text));
	*ret = (struct span){(double)ns / 1e9};
	return true;
}

static double runs_within(struct span window, struct span period)
{
	if (window.months != 0 && period.months != 0)
		return window.months / period.months;
	if (window.months != 0 && fmod(period.seconds, WEEK_S) == 0)
		return window.months * 4 * WEEK_S / period.seconds;
	return (window.months != 0 ? window.months * MONTH_S : window.seconds) / period.seconds;
}

static void compute(struct estimate *e, struct span full, struct span keep_full,
		    struct span incremental, struct span keep_incremental)
{
	double recent = ceil(runs_within(keep_incremental, incremental));
	double recent_fulls = floor(runs_within(keep_incremental, full));
	double change_between_fulls = fmin(1, e->change * full.seconds / incremental.seconds);

	e->fulls = ceil(runs_within(keep_full, full));
	e->incrementals = fmax(0, recent - recent_fulls);
	e->full_bytes = e->fulls * e->data_bytes;
	e->incremental_bytes = round(e->incrementals * e->change * e->data_bytes);
	e->twinshore_bytes =
		round(e->data_bytes * (1 + (recent - 1) * e->change +
				       fmax(0, e->fulls - recent_fulls) * change_between_fulls));
}

/* Sizes are shown in the unit that --data was given in. */
static void print_estimate(const struct estimate *e, const char *data)
{
	const char *unit = data + strspn(data, "0123456789. ");
	char one[NAME_BYTES];
	uint64_t unit_bytes;
	double scale;

	FORMAT(one, "1%s", unit);
	if (unit[0] == '\0' || strpbrk(unit, "0123456789") != NULL ||
	    size_parse(one, &unit_bytes) < 0) {
		unit = "GB";
		unit_bytes = 1000000000;
	}
	scale = (double)unit_bytes;
	printf("Full and incremental backups\n");
	printf("  full         %.0f x %.10g %s = %.10g %s\n", e->fulls, e->data_bytes / scale, unit,
	       e->full_bytes / scale, unit);
	printf("  incremental  %.0f x %.8g %s = %.8g %s\n", e->incrementals,
	       e->change * e->data_bytes / scale, unit, e->incremental_bytes / scale, unit);
	printf("  total        %.8g %s\n", (e->full_bytes + e->incremental_bytes) / scale, unit);
	printf("Twinshore, with the same recovery points\n");
	printf("  one copy     %.10g %s\n", e->data_bytes / scale, unit);
	printf("  changes      %.8g %s\n", (e->twinshore_bytes - e->data_bytes) / scale, unit);
	printf("  total        %.8g %s, plus about %.8g %s of headroom for pruning\n",
	       e->twinshore_bytes / scale, unit, 1.5 * e->data_bytes / scale, unit);
	printf("A month counts as 30 days or 4 weeks. Sizes are before compression.\n");
}

int run_plan_capacity(struct invocation *v)
{
	const char *data = NULL, *change = "10%", *texts[] = {"weekly", "2mo", "daily", "1mo"};
	const struct opt opts[] = {{"--full", &texts[0]},
				   {"--keep-full", &texts[1]},
				   {"--incremental", &texts[2]},
				   {"--keep-incremental", &texts[3]},
				   {"--data", &data},
				   {"--change", &change},
				   {NULL}};
	struct span spans[ARRAY_COUNT(texts)] = {{0}};
	struct estimate e;
	uint64_t bytes = 0;
	char *end;
	int rc;

	if (!command_parse(v, opts, 0, 0))
		return -1;
	if (data == NULL)
		return FAIL(&v->error, "usage", "--data is required");
	rc = size_parse(data, &bytes);
	if (rc < 0 || bytes == 0)
		return FAIL(&v->error, "usage", "invalid --data '%.80s': %s", data,
			    quantity_problem(data, rc, "expected a size such as 500GB"));
	for (size_t i = 0; i < ARRAY_COUNT(texts); i++)
		if (!take_span(v, opts[i].name, texts[i], &spans[i]))
			return -1;
	e = (struct estimate){(double)bytes, strtod(change, &end) / 100};
	if (end == change || strcmp(end + strspn(end, " "), "%") != 0 ||
	    !(e.change >= 0 && e.change <= 1))
		return FAIL(
			&v->error, "usage",
			"invalid --change '%.80s': expected a percentage with its %% sign, such as 10%%",
			change);
	if (spans[2].seconds > spans[0].seconds)
		return FAIL(&v->error, "usage",
			    "--incremental must not be less frequent than --full");
	compute(&e, spans[0], spans[1], spans[2], spans[3]);
	if (fmax(e.full_bytes + e.incremental_bytes, e.twinshore_bytes) >= 0x1p63)
		return FAIL(&v->error, "usage", "cannot compute the plan: it exceeds 8 EiB");
	if (!command_print_json(v, json_pack("{sI sI sI sI sI sI sI}", "data_bytes",
					     (json_int_t)bytes, "fulls", (json_int_t)e.fulls,
					     "full_bytes", (json_int_t)e.full_bytes, "incrementals",
					     (json_int_t)e.incrementals, "incremental_bytes",
					     (json_int_t)e.incremental_bytes, "total_bytes",
					     (json_int_t)(e.full_bytes + e.incremental_bytes),
					     "twinshore_bytes", (json_int_t)e.twinshore_bytes)))
		print_estimate(&e, data);
	return 0;
}
