/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Kubeconfig files, read by kubectl's rules.
 *
 * Of several files, the first that defines a name wins.  Relative paths refer to the directory of
 * the file that contains them.  Tokens and certificates rotate, so their files are read again for
 * each batch of requests, and a credential plugin runs again when its result is about to expire.
 */
#include "tools/lib/kube/kubeconfig.h"

#include <libgen.h>
#include <unistd.h>

#include "tools/lib/common/child.h"

#define ACCOUNT_DIRECTORY "/var/run/secrets/kubernetes.io/serviceaccount"
#define PLUGIN_TIMEOUT_S 300 /* it may wait for a login in a browser */
#define PLUGIN_OUTPUT_BYTES (1u << 20)
#define PLUGIN_REUSE_S 600
#define EXPIRY_MARGIN_S 10

static void anchor_paths(json_t *entry, const char *directory)
{
	static const char *const keys[] = {"certificate-authority", "client-certificate",
					   "client-key", "tokenFile", "exec.command"};

	for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
		const char *path = text_at(entry, keys[i]);
		bool searched = equal(keys[i], "exec.command") && strchr(path, '/') == NULL;

		if (is_set(path) && path[0] != '/' && !searched)
			set_at(entry, keys[i],
			       json_string_nocheck(format("%s/%s", directory, path)));
	}
}

static int merge_file(json_t *merged, const char *path)
{
	static const char *const sections[] = {"cluster", "user", "context"};
	json_t *file = yaml_file(path);

	if (file == NULL)
		return -1;
	if (!json_is_object(file))
		return fail("config", "cannot use %s: it is not a kubeconfig", path);
	if (!is_set(text_at(merged, "current")))
		set_text(merged, "current", text_at(file, "current-context"));
	for (size_t i = 0; i < ARRAY_COUNT(sections); i++) {
		json_t *known = object_at(merged, sections[i]);

		FOR_ITEMS(named, at(file, format("%ss", sections[i]))) {
			json_t *entry = copy_of(object_at(named, sections[i]));

			anchor_paths(entry, dirname(format("%s", path)));
			if (!has_key(known, text_at(named, "name")))
				json_object_set(known, text_at(named, "name"), entry);
		}
	}
	return 0;
}

static json_t *service_account(const char *host)
{
	const char *server = format(strchr(host, ':') != NULL ? "https://[%s]:%s" : "https://%s:%s",
				    host, or_else(getenv("KUBERNETES_SERVICE_PORT"), "443"));

	return PACK("{s{ss ss} s{ss}}", "cluster", "server", server, "certificate-authority",
		    ACCOUNT_DIRECTORY "/ca.crt", "user", "tokenFile", ACCOUNT_DIRECTORY "/token");
}

static json_t *select_context(json_t *merged, const char *name, const char *files)
{
	const char *hint =
		"List the contexts with 'kubectl config get-contexts', and pass --context.";
	json_t *context = json_object_get(at(merged, "context"), name);
	json_t *cluster = json_object_get(at(merged, "cluster"), text_at(context, "cluster"));
	json_t *user = json_object_get(at(merged, "user"), text_at(context, "user"));

	if (!is_set(name))
		return fail_null("config", hint, "cannot use %s: it has no current-context", files);
	if (context == NULL)
		return fail_null("config", hint, "cannot find context '%s' in %s", name, files);
	if (!is_set(text_at(cluster, "server")))
		return fail_null("config", "", "cannot find the server of cluster '%s' in %s",
				 text_at(context, "cluster"), files);
	if (user == NULL && is_set(text_at(context, "user")))
		return fail_null("config", "", "cannot find user '%s' in %s",
				 text_at(context, "user"), files);
	if (has_key(user, "auth-provider") || has_key(user, "username"))
		return fail_null(
			"config", "Use a token, a client certificate or an exec plugin.",
			"cannot use context '%s': auth-provider and passwords are not supported",
			name);
	return PACK("{sO sO*}", "cluster", cluster, "user", user);
}

json_t *kubeconfig_load(const char *path, const char *context)
{
	const char *files = or_else(getenv("KUBECONFIG"),
				    format("%s/.kube/config", or_else(getenv("HOME"), "")));
	const char *host = getenv("KUBERNETES_SERVICE_HOST");
	json_t *merged = PACK("{}");

	if (is_set(path) && merge_file(merged, path) < 0)
		return NULL;
	for (char *rest = format("%s", files), *file;
	     !is_set(path) && (file = strsep(&rest, ":")) != NULL;)
		if (access(file, F_OK) == 0 && merge_file(merged, file) < 0)
			return NULL;
	if (json_object_size(merged) > 0)
		return select_context(merged, or_else(context, text_at(merged, "current")),
				      or_else(path, files));
	if (is_set(host) && !is_set(context))
		return service_account(host);
	return fail_null("config", "Pass --kubeconfig or set KUBECONFIG.",
			 "cannot find a kubeconfig at %s", files);
}

static struct child plugin_child(const json_t *access)
{
	const json_t *plugin = at(access, "user.exec");
	const char **argv =
		scope_allocate((json_array_size(at(plugin, "args")) + 2) * sizeof(*argv));
	bool interactive =
		isatty(STDIN_FILENO) && !equal(text_at(plugin, "interactiveMode"), "Never");
	json_t *info = PACK("{ss ss s{sb}}", "apiVersion", text_at(plugin, "apiVersion"), "kind",
			    "ExecCredential", "spec", "interactive", interactive);
	json_t *environment = PACK("{}");
	size_t count = 0;

	if (equal(text_at(plugin, "provideClusterInfo"), "true")) {
		set_text(info, "spec.cluster.server", text_at(access, "cluster.server"));
		set_text(info, "spec.cluster.certificate-authority-data",
			 text_at(access, "cluster.certificate-authority-data"));
	}
	argv[count++] = text_at(plugin, "command");
	FOR_ITEMS(argument, at(plugin, "args"))
		argv[count++] = text_of(argument);
	FOR_ITEMS(variable, at(plugin, "env"))
		json_object_set(environment, text_at(variable, "name"),
				PACK("s", text_at(variable, "value")));
	json_object_set(environment, "KUBERNETES_EXEC_INFO", PACK("s", serialize(info)));
	return (struct child){format("plugin %s", argv[0]),
			      argv,
			      environment,
			      1000 * PLUGIN_TIMEOUT_S,
			      .interactive = true,
			      .own_stderr = true,
			      .output = scope_allocate(PLUGIN_OUTPUT_BYTES),
			      .output_bytes = PLUGIN_OUTPUT_BYTES};
}

/* Leaves the plugin's answer in access.issued. */
static int run_plugin(json_t *access)
{
	struct child plugin = plugin_child(access);
	int rc = child_run(&plugin, &failure);
	json_t *answer = scoped(json_loads(plugin.output, JSON_DISABLE_EOF_CHECK, NULL));
	int64_t expiry_s;

	if (rc < 0 || !json_is_object(at(answer, "status")))
		return fail_hint("permission", text_at(access, "user.exec.installHint"),
				 "cannot get credentials: %s",
				 rc < 0 ? failure.message
					: format("%s printed no ExecCredential", plugin.what));
	expiry_s = utc_parse(text_at(answer, "status.expirationTimestamp"));
	json_object_set(access, "issued", at(answer, "status"));
	set_at(access, "issued.until",
	       json_integer(expiry_s > wall_s() ? expiry_s - EXPIRY_MARGIN_S
						: wall_s() + PLUGIN_REUSE_S));
	return 0;
}

/* A setting that is given either as PATH-data or as the name of a file. */
static int load_item(json_t *credentials, const char *name, const json_t *access, const char *path)
{
	const char *inline_path = format("%s-data", path), *data = text_at(access, inline_path);

	if (!is_set(data) && !is_set(text_at(access, path)))
		return 0;
	return json_object_set(credentials, name,
			       is_set(data) ? base64_content(data, inline_path)
					    : file_content(text_at(access, path)));
}

json_t *kubeconfig_credentials(json_t *access)
{
	json_t *credentials;
	const char *token;

	if (at(access, "user.exec") != NULL && number_at(access, "issued.until") <= wall_s() &&
	    run_plugin(access) < 0)
		return NULL;
	credentials = PACK("{ss sO* sO*}", "token",
			   or_else(text_at(access, "user.token"), text_at(access, "issued.token")),
			   "cert", at(access, "issued.clientCertificateData"), "key",
			   at(access, "issued.clientKeyData"));
	if (load_item(credentials, "ca", access, "cluster.certificate-authority") < 0 ||
	    load_item(credentials, "cert", access, "user.client-certificate") < 0 ||
	    load_item(credentials, "key", access, "user.client-key") < 0 ||
	    load_item(credentials, "token", access, "user.tokenFile") < 0)
		return NULL;
	token = text_at(credentials, "token");
	token += strspn(token, " \t\r\n");
	set_at(credentials, "token", json_stringn_nocheck(token, strcspn(token, " \t\r\n")));
	return credentials;
}
