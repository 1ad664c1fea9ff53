/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Validation of request messages.
 *
 * protobuf-c accepts strings that are not UTF-8 and silently cuts a string at a NUL, which would
 * turn one volume id into another.  So the encoded message is first walked along its descriptor.
 * The walk also limits the number of fields, and with it the memory that unpacking can take.
 */
#include <jansson.h>

#include "tools/cmd/csi/grpc.h"

#define FIELDS_MAX 8192u
#define DEPTH_MAX 16u

struct reader {
	const uint8_t *at, *end;
};

static bool read_varint(struct reader *r, uint64_t *ret)
{
	*ret = 0;
	for (unsigned shift = 0; shift < 64 && r->at < r->end; shift += 7) {
		*ret |= (uint64_t)(*r->at & 0x7f) << shift;
		if (*r->at++ < 0x80)
			return true;
	}
	return false;
}

/* Read a field.  `body` is empty unless the field is length-prefixed. */
static bool read_field(struct reader *r, unsigned *number, struct reader *body)
{
	uint64_t tag, bytes;

	if (!read_varint(r, &tag) || tag > UINT32_MAX)
		return false;
	*number = (unsigned)(tag >> 3);
	*body = (struct reader){r->at, r->at};
	switch (tag & 7) {
	case PROTOBUF_C_WIRE_TYPE_VARINT:
		return read_varint(r, &bytes);
	case PROTOBUF_C_WIRE_TYPE_64BIT:
		bytes = 8;
		break;
	case PROTOBUF_C_WIRE_TYPE_32BIT:
		bytes = 4;
		break;
	case PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED:
		if (!read_varint(r, &bytes) || bytes > (size_t)(r->end - r->at))
			return false;
		*body = (struct reader){r->at, r->at + bytes};
		break;
	default:
		return false;
	}
	if (bytes > (size_t)(r->end - r->at))
		return false;
	r->at += bytes;
	return true;
}

static bool is_text(struct reader r)
{
	size_t bytes = (size_t)(r.end - r.at);
	json_t *string = json_stringn((const char *)r.at, bytes); /* validates UTF-8 */
	bool valid = string != NULL && memchr(r.at, 0, bytes) == NULL;

	json_decref(string);
	return valid;
}

static int check_encoding(struct call *call, const ProtobufCMessageDescriptor *type,
			  struct reader r, unsigned depth, unsigned *fields)
{
	int rc = 0;

	while (rc == 0 && r.at < r.end) {
		const ProtobufCFieldDescriptor *field;
		struct reader body;
		unsigned number;

		if (++*fields > FIELDS_MAX || depth > DEPTH_MAX)
			return call_fail(call, GRPC_INVALID_ARGUMENT,
					 "the request has too many fields");
		if (!read_field(&r, &number, &body))
			return call_fail(call, GRPC_INTERNAL, "cannot parse %s", type->name);
		field = protobuf_c_message_descriptor_get_field(type, number);
		if (field != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE)
			rc = check_encoding(call, field->descriptor, body, depth + 1, fields);
		else if (field != NULL && field->type == PROTOBUF_C_TYPE_STRING && !is_text(body))
			rc = call_fail(call, GRPC_INVALID_ARGUMENT,
				       "%s contains a NUL or is not UTF-8", field->name);
	}
	return rc;
}

/* The field that the first word of *names names; advances to the next word. */
static const ProtobufCFieldDescriptor *next_field(const ProtobufCMessage *message,
						  const char **names)
{
	size_t length = strcspn(*names, " ");
	char name[64];

	snprintf(name, sizeof(name), "%.*s", (int)length, *names);
	*names += length + ((*names)[length] == ' ');
	return protobuf_c_message_descriptor_get_field_by_name(message->descriptor, name);
}

static const char *pointer_in(const ProtobufCMessage *message,
			      const ProtobufCFieldDescriptor *field)
{
	return *(const char *const *)((const char *)message + field->offset);
}

int grpc_decode(struct call *call, const ProtobufCMessageDescriptor *type, const char *required,
		const uint8_t *data, size_t bytes, ProtobufCMessage **ret)
{
	unsigned fields = 0;
	int rc = check_encoding(call, type, (struct reader){data, data + bytes}, 0, &fields);

	if (rc != 0)
		return rc;
	*ret = call_unpack(call, type, data, bytes);
	if (*ret == NULL)
		return call_fail(call, GRPC_INTERNAL, "cannot parse %s", type->name);
	while (required != NULL && *required != '\0') {
		const ProtobufCFieldDescriptor *field = next_field(*ret, &required);
		const char *value = pointer_in(*ret, field);
		bool is_string = field->type == PROTOBUF_C_TYPE_STRING &&
				 field->label != PROTOBUF_C_LABEL_REPEATED;

		if (value == NULL || (is_string && value[0] == '\0'))
			return call_fail(call, GRPC_INVALID_ARGUMENT, "%s is required",
					 field->name);
	}
	return 0;
}

const char *grpc_subject(const ProtobufCMessage *request, const char *required)
{
	return required != NULL ? pointer_in(request, next_field(request, &required)) : "";
}
