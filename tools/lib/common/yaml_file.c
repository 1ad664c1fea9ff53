/* SPDX-License-Identifier: Apache-2.0 */
/*
 * YAML files, with errors in plain words.
 *
 * libyaml describes the state of its parser, and often at a line after the mistake.  We translate its
 * usual messages into what the author has to change, and name the line where an unclosed item began.
 */
#include "tools/lib/common/yaml_file.h"

#include <sys/param.h>

#include "engine/config/config_yaml.h"
#include "tools/lib/common/util.h"

#define FILE_BYTES_MAX (16u << 20)

/* The first entry applies whose `problem` occurs in libyaml's. */
static const struct translation {
	const char *problem;
	bool at_context; /* the mistake is where the enclosing item began */
	const char *cause;
} translations[] = {
	{"end of stream", true, "a quote is not closed"},
	{"document indicator", true, "a quote is not closed"},
	{"expected ',' or ']'", true, "a '[' is not closed, or its items lack a comma"},
	{"expected ',' or '}'", true, "a '{' is not closed, or its items lack a comma"},
	{"expected ':'", true, "expected 'key: value', with a space after the colon"},
	{"mapping values are not allowed", false,
	 "a colon is not expected here; check the indentation and the colon of the line before, or quote the value"},
	{"block sequence entries", false, "a list must begin on its own line"},
	{"expected key", false,
	 "the indentation does not match the lines before, or text follows a quoted value"},
	{"expected '-'", false, "the indentation does not match the items of the list before"},
	{"expected node content", false, "a value is missing, or a bracket is not closed"},
	{"<document start>", false,
	 "this line is indented less than the first one, or follows the end of the document"},
	{"cannot start any token", false,
	 "a value that begins with '@', '%' or '`' must be quoted"},
	{"escape", false, "a backslash within double quotes must be doubled"},
	{"hexdecimal", false, "a backslash within double quotes must be doubled"},
	{"undefined alias", false,
	 "'*' refers to no earlier anchor; quote the value if it is text"},
	{"alphabetic or numeric", false, "a value that begins with '*' or '&' must be quoted"},
	{"duplicate anchor", false, "an anchor of this name is already defined"},
};

char *file_load(struct region *r, const char *path, size_t *ret_bytes, struct ts_error *error)
{
	char *data = malloc(FILE_BYTES_MAX); /* not zeroed, so only the part read is resident */
	FILE *file = data != NULL ? fopen(path, "re") : NULL;
	char *copy = NULL;

	*ret_bytes = file != NULL ? fread(data, 1, FILE_BYTES_MAX, file) : 0;
	if (file == NULL || ferror(file))
		error_set(error, "config", "", "cannot read %s: %m", path);
	else if (*ret_bytes == FILE_BYTES_MAX)
		error_set(error, "config", "", "cannot read %s: it is larger than 16 MiB", path);
	else
		copy = memcpy(region_allocate(r, *ret_bytes + 1), data, *ret_bytes);
	if (file != NULL)
		fclose(file);
	free(data);
	return copy;
}

static const char *syntax_cause(const yaml_parser_t *y, const char *text, size_t bytes,
				uint32_t *line)
{
	const char *pasted = config_yaml_paste_error(text, bytes, line);

	if (pasted != NULL)
		return pasted;
	*line = (uint32_t)y->problem_mark.line + 1;
	if (y->error == YAML_READER_ERROR) {
		for (size_t i = 0; i < MIN(y->problem_offset, bytes); i++)
			*line += text[i] == '\n';
		return "contains a control character or invalid text; save the file as UTF-8";
	}
	if (y->error == YAML_SCANNER_ERROR && y->buffer.pointer[0] == '\t')
		return "indent with spaces, not tabs";
	for (size_t i = 0; y->problem != NULL && i < ARRAY_COUNT(translations); i++) {
		if (strstr(y->problem, translations[i].problem) == NULL)
			continue;
		if (translations[i].at_context)
			*line = (uint32_t)y->context_mark.line + 1;
		return translations[i].cause;
	}
	return "this is not valid YAML; quote values that contain punctuation";
}

static void document_release(void *document)
{
	yaml_document_delete(document);
}

yaml_document_t *yaml_file_load(struct region *r, const char *path, struct ts_error *error)
{
	yaml_document_t *document = region_allocate(r, sizeof(*document));
	size_t bytes;
	const char *text = file_load(r, path, &bytes, error), *cause;
	yaml_parser_t parser;
	uint32_t line;

	if (text == NULL)
		return NULL;
	line = config_yaml_too_deep(text, bytes);
	if (line != 0) {
		error_set(error, "config", "", "%s:%u: " CONFIG_TOO_DEEP, path, line);
		return NULL;
	}
	if (!yaml_parser_initialize(&parser)) {
		error_set(error, "config", "", "cannot read %s: out of memory", path);
		return NULL;
	}
	yaml_parser_set_input_string(&parser, (const uint8_t *)text, bytes);
	if (!yaml_parser_load(&parser, document)) {
		cause = syntax_cause(&parser, text, bytes, &line);
		error_set(error, "config", "", "%s:%u: %s", path, line, cause);
		document = NULL;
	}
	yaml_parser_delete(&parser);
	return region_own(r, document, document_release);
}
