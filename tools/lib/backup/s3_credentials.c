/* SPDX-License-Identifier: Apache-2.0 */
/*
 * S3 credentials from the environment, a file or a program.
 *
 * Files are read for each request, so that a long operation survives their rotation.  A file that is
 * being rewritten can be empty or absent for a moment, and we then use its previous content.  The
 * output of a credential_process is kept until shortly before it expires, or until the server
 * rejects it.  All threads share that state.
 */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <pthread.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/lib/backup/s3.h"
#include "tools/lib/common/child.h"

#define PROCESS_TIMEOUT_NS (60 * SEC_NS)
#define REFRESH_AHEAD_S 300
#define HINT "See --credentials in 'twinshore backup target add --help'."
#define ROLE_HINT \
	"Use a profile with 'credential_process = aws configure export-credentials --profile NAME'."

struct profile {
	const char *name;
	struct s3_credentials keys;
	char process[S3_SECRET_BYTES];
	char region[NAME_BYTES];
	bool has_section, has_role;
	bool untrusted; /* others can change the file that names the process */
};

static struct {
	pthread_mutex_t mutex;
	char source[2 * PATH_BYTES]; /* the file and profile that the rest belongs to */
	struct s3_credentials keys;
	int64_t refresh_s; /* when to run the process again */
} cache = {PTHREAD_MUTEX_INITIALIZER};

static char *trim(char *text, const char *ends)
{
	size_t bytes;

	text += strspn(text, ends);
	for (bytes = strlen(text); bytes > 0 && strchr(ends, text[bytes - 1]) != NULL; bytes--)
		text[bytes - 1] = '\0';
	return text;
}

/* "[NAME]" in a credentials file, or "[profile NAME]" in a config file. */
static bool is_section_of(char *line, const char *profile)
{
	char *name = line + 1;

	name[strcspn(name, "]")] = '\0';
	name = trim(name, " \t");
	if (starts_with(name, "profile") && isblank((unsigned char)name[strlen("profile")]))
		name += strlen("profile");
	return strcmp(trim(name, " \t\"'"), profile) == 0;
}

static void take_setting(struct profile *p, char *line, bool untrusted)
{
	char *value, *secret = NULL;
	const char *name = strtok_r(line, " \t=", &value);

	if (name != NULL && strcmp(name, "export") == 0)
		name = strtok_r(NULL, " \t=", &value);
	if (name == NULL)
		return;
	value += strspn(value, " \t=");
	if (strcasecmp(name, "credential_process") == 0) {
		COPY(p->process, value);
		p->untrusted = untrusted;
	} else if (strcasecmp(name, "AWS_ACCESS_KEY_ID") == 0) {
		secret = p->keys.access_key;
	} else if (strcasecmp(name, "AWS_SECRET_ACCESS_KEY") == 0) {
		secret = p->keys.secret_key;
	} else if (strcasecmp(name, "AWS_SESSION_TOKEN") == 0) {
		secret = p->keys.token;
	}
	value += strspn(value, "\"'");
	p->has_role |= strcasecmp(name, "role_arn") == 0 || strcmp(name, "AWS_ROLE_ARN") == 0;
	if (strcasecmp(name, "region") == 0 || strcmp(name, "AWS_REGION") == 0 ||
	    (strcmp(name, "AWS_DEFAULT_REGION") == 0 && p->region[0] == '\0'))
		FORMAT(p->region, "%.*s", (int)strcspn(value, " \t\"'"), value);
	if (secret != NULL)
		format_into(secret, S3_SECRET_BYTES, "%.*s", (int)strcspn(value, " \t\"'"), value);
}

/* Lines before the first section, as in an environment file, apply to every profile. */
static int profile_read(struct profile *p, const char *path, struct ts_error *error)
{
	FILE *file = fopen(path, "re");
	char buffer[S3_SECRET_BYTES + NAME_BYTES];
	bool selected = true, untrusted;
	struct stat st;

	if (file == NULL)
		return FAIL(error, errno == ENOENT ? "credentials" : "config",
			    "cannot read the credentials in %s: %m", path);
	untrusted = fstat(fileno(file), &st) < 0 || (st.st_uid != 0 && st.st_uid != geteuid()) ||
		    (st.st_mode & (S_IWGRP | S_IWOTH)) != 0;
	while (fgets(buffer, sizeof(buffer), file) != NULL) {
		char *line =
			trim(buffer + (starts_with(buffer, "\xef\xbb\xbf") ? 3 : 0), " \t\r\n");

		if (line[0] == '[') {
			selected = is_section_of(line, p->name);
			p->has_section |= selected;
		} else if (selected) {
			take_setting(p, line, untrusted);
		}
	}
	OPENSSL_cleanse(buffer, sizeof(buffer));
	fclose(file);
	return 0;
}

static const char *variable(const char *name)
{
	const char *value = getenv(name);

	return value != NULL ? value : "";
}

/* The files of the AWS command-line tools, either of which may be absent. */
static int profile_read_shared(struct profile *p, struct ts_error *error)
{
	static const char *const files[][2] = {{"AWS_CONFIG_FILE", "config"},
					       {"AWS_SHARED_CREDENTIALS_FILE", "credentials"}};
	char path[PATH_BYTES];

	for (size_t i = 0; i < ARRAY_COUNT(files); i++) {
		COPY(path, variable(files[i][0]));
		if (path[0] == '\0')
			FORMAT(path, "%s/.aws/%s", variable("HOME"), files[i][1]);
		if (access(path, F_OK) == 0 && profile_read(p, path, error) < 0)
			return -1;
	}
	return 0;
}

static bool uses_environment(const struct backup_target *t)
{
	return t->credentials_file[0] == '\0' && t->profile[0] == '\0' &&
	       variable("AWS_ACCESS_KEY_ID")[0] != '\0';
}

/* $AWS_PROFILE may be meant for other programs, so a file without that profile is read as usual. */
static int profile_load(const struct backup_target *t, struct profile *p, struct ts_error *error)
{
	*p = (struct profile){.name = t->profile[0] != '\0' ? t->profile : variable("AWS_PROFILE")};
	if (p->name[0] == '\0')
		p->name = "default";
	if (t->credentials_file[0] == '\0')
		return profile_read_shared(p, error);
	if (profile_read(p, t->credentials_file, error) < 0)
		return -1;
	if (p->has_section || t->profile[0] != '\0' || strcmp(p->name, "default") == 0)
		return 0;
	*p = (struct profile){.name = "default"};
	return profile_read(p, t->credentials_file, error);
}

/* The order is that of the AWS command-line tools. */
static int adopt_region(struct backup_target *t, const struct profile *p, struct ts_error *error)
{
	const char *const sources[][2] = {{"AWS_REGION", variable("AWS_REGION")},
					  {"AWS_DEFAULT_REGION", variable("AWS_DEFAULT_REGION")},
					  {"the profile", p->region}};

	for (size_t i = 0; i < ARRAY_COUNT(sources) && t->region[0] == '\0'; i++) {
		for (const char *c = sources[i][1]; *c != '\0'; c++)
			if (!isalnum((unsigned char)*c) && strchr("-_.", *c) == NULL)
				return FAIL_HINT(
					error, "config", "Correct it, or use --region.",
					"cannot use the region from %s: it is not a name such as eu-west-1",
					sources[i][0]);
		COPY(t->region, sources[i][1]);
	}
	return 0;
}

int backup_target_adopt_environment(struct backup_target *t, struct ts_error *error)
{
	struct ts_error ignored; /* the first request reports an unreadable file */
	struct profile p;
	bool used;
	int rc;

	if (!starts_with(t->location, "s3://"))
		return 0;
	used = profile_load(t, &p, &ignored) == 0 && !uses_environment(t);
	if (used && p.has_role && (p.keys.access_key[0] != '\0' || p.process[0] != '\0'))
		fprintf(stderr,
			"twinshore: warning: role_arn is not supported, so the profile's own keys are used. " ROLE_HINT
			"\n");
	if (used && t->profile[0] == '\0' && p.has_section && strcmp(p.name, "default") != 0)
		COPY(t->profile, p.name);
	rc = adopt_region(t, &p, error);
	OPENSSL_cleanse(&p, sizeof(p));
	return rc;
}

static int run_process(struct profile *p, struct ts_error *error)
{
	char output[4 * S3_SECRET_BYTES];
	int64_t expiry_s, now_s;
	struct child process = {NULL,
				(const char *[]){"/bin/sh", "-c", p->process, NULL},
				.timeout_ms = PROCESS_TIMEOUT_NS / MS_NS,
				.own_stderr = true,
				.output = output,
				.output_bytes = sizeof(output)};
	json_t *document;
	int status;

	if (p->untrusted)
		return FAIL_HINT(
			error, "config", "Give the file to root, and run 'chmod go-w' on it.",
			"cannot run the credential_process of profile %s: other users can change its file",
			p->name);
	status = child_run(&process, error);
	document = status == 0 ? json_loads(output, 0, NULL) : NULL;
	COPY(p->keys.access_key, member_text(document, "AccessKeyId"));
	COPY(p->keys.secret_key, member_text(document, "SecretAccessKey"));
	COPY(p->keys.token, member_text(document, "SessionToken"));
	expiry_s = utc_parse(member_text(document, "Expiration"));
	json_decref(document);
	OPENSSL_cleanse(output, sizeof(output));
	if (status != 0)
		return FAIL(
			error, "credentials", "the credential_process of profile %s %s", p->name,
			process.exit_status == CHILD_NO_STATUS ? "did not finish" : "has failed");
	if (p->keys.access_key[0] == '\0' || p->keys.secret_key[0] == '\0')
		return FAIL(
			error, "credentials",
			"the credential_process of profile %s printed no JSON object with AccessKeyId and SecretAccessKey",
			p->name);
	now_s = wall_s();
	if (expiry_s <=
	    now_s) /* none, or our clock disagrees: wait for the server to reject them */
		cache.refresh_s = INT64_MAX;
	else
		cache.refresh_s = expiry_s - now_s > 2 * REFRESH_AHEAD_S
					  ? expiry_s - REFRESH_AHEAD_S
					  : (now_s + expiry_s + 1) / 2;
	return 0;
}

/* These come with a copy from a web page or another system, and cannot be seen. */
static int check_characters(const struct s3_credentials *keys, struct ts_error *error)
{
	const char *const values[][2] = {{"AWS_ACCESS_KEY_ID", keys->access_key},
					 {"AWS_SECRET_ACCESS_KEY", keys->secret_key},
					 {"AWS_SESSION_TOKEN", keys->token}};
	static const char *const invisible[][2] = {
		{"\xc2\xa0", "a no-break space (U+00A0)"},
		{"\xe2\x80\xaf", "a narrow no-break space (U+202F)"},
		{"\xe2\x80\x8b", "a zero-width space (U+200B)"},
		{"\xef\xbb\xbf", "a byte order mark (U+FEFF)"},
		{"\xe2\x80\x9c", "a curly quote (U+201C)"},
		{"\r", "a carriage return"},
		{"\n", "a line feed"}};

	for (size_t v = 0; v < ARRAY_COUNT(values); v++)
		for (size_t i = 0; i < ARRAY_COUNT(invisible); i++)
			if (strstr(values[v][1], invisible[i][0]) != NULL)
				return FAIL_HINT(error, "credentials",
						 "Type the key again, without that character.",
						 "cannot use the S3 credentials: %s contains %s",
						 values[v][0], invisible[i][1]);
	return 0;
}

static int fetch(const struct backup_target *t, struct profile *p, struct ts_error *error)
{
	if (profile_load(t, p, error) < 0)
		return -1;
	if (p->keys.access_key[0] != '\0' && p->keys.secret_key[0] != '\0')
		return check_characters(&p->keys, error);
	if (p->process[0] != '\0' && t->shared && t->credentials_file[0] != '\0')
		return FAIL_HINT(
			error, "config",
			"Omit --credentials, so that each site uses twinshored's environment.",
			"the credentials of a cluster's target cannot name a program");
	if (p->process[0] != '\0' && wall_s() < cache.refresh_s) {
		p->keys = cache.keys;
		return 0;
	}
	if (p->process[0] != '\0')
		return run_process(p, error);
	if (p->has_role || (t->credentials_file[0] == '\0' && variable("AWS_ROLE_ARN")[0] != '\0'))
		return FAIL_HINT(error, "config", ROLE_HINT,
				 "cannot find S3 credentials for profile %s: %s is not supported",
				 p->name, p->has_role ? "role_arn" : "AWS_ROLE_ARN");
	if (t->credentials_file[0] == '\0' && strcmp(p->name, "default") == 0 && !p->has_section)
		return FAIL_HINT(
			error, "config", HINT,
			"cannot find S3 credentials: AWS_ACCESS_KEY_ID is not set in the environment");
	return FAIL_HINT(error, "credentials", HINT,
			 "cannot find S3 credentials: %s is not set in %s for profile %s",
			 p->keys.access_key[0] == '\0' ? "AWS_ACCESS_KEY_ID"
						       : "AWS_SECRET_ACCESS_KEY",
			 t->credentials_file[0] != '\0' ? t->credentials_file : "~/.aws", p->name);
}

char *backup_target_export_credentials(const struct backup_target *t, struct ts_error *error)
{
	struct profile p;
	char *text = allocate(sizeof(p));
	int rc = t->credentials_file[0] != '\0' ? fetch(t, &p, error) : 1;

	if (rc == 0)
		format_into(
			text, sizeof(p),
			"AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\nAWS_SESSION_TOKEN=%s\n",
			p.keys.access_key, p.keys.secret_key, p.keys.token);
	OPENSSL_cleanse(&p, sizeof(p));
	if (rc >= 0)
		return text;
	free(text);
	return NULL;
}

static int load_environment(struct s3_credentials *ret, struct ts_error *error)
{
	COPY(ret->access_key, variable("AWS_ACCESS_KEY_ID"));
	COPY(ret->secret_key, variable("AWS_SECRET_ACCESS_KEY"));
	COPY(ret->token, variable("AWS_SESSION_TOKEN"));
	ret->renewable = false;
	if (ret->secret_key[0] == '\0')
		return FAIL_HINT(
			error, "config", HINT,
			"cannot find S3 credentials: AWS_SECRET_ACCESS_KEY is not set in the environment");
	return check_characters(ret, error);
}

int s3_credentials_load(const struct backup_target *t, struct s3_credentials *ret,
			struct ts_error *error)
{
	char source[sizeof(cache.source)];
	struct profile p;
	int rc;

	if (uses_environment(t))
		return load_environment(ret, error);
	FORMAT(source, "%s %s", t->profile, t->credentials_file);
	pthread_mutex_lock(&cache.mutex);
	if (strcmp(source, cache.source) != 0) {
		COPY(cache.source, source);
		OPENSSL_cleanse(&cache.keys, sizeof(cache.keys));
		cache.refresh_s = 0;
	}
	rc = fetch(t, &p, error);
	if (rc == 0)
		cache.keys = p.keys;
	*ret = cache.keys;
	ret->renewable = true;
	pthread_mutex_unlock(&cache.mutex);
	OPENSSL_cleanse(&p, sizeof(p));
	return ret->secret_key[0] != '\0' ? 0 : rc;
}

void s3_credentials_reject(const struct s3_credentials *used)
{
	pthread_mutex_lock(&cache.mutex);
	if (strcmp(used->access_key, cache.keys.access_key) == 0 &&
	    strcmp(used->token, cache.keys.token) == 0)
		cache.refresh_s = 0;
	pthread_mutex_unlock(&cache.mutex);
}
