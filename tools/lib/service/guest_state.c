/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding the UEFI variables and the TPM state of a service's libvirt guests.
 *
 * libvirt keeps both in files of the host.  Unless those are on a volume of the service, a guest that moves loses its
 * boot entries, and the keys of its encrypted disks.  We read the definition that libvirt has saved, which needs no
 * running libvirtd.  It also shows the disks that do not survive a wait for space, and what prevents a live move.
 */
#include "tools/lib/service/guest_state.h"
#include "tools/lib/common/util.h"

#include <expat.h>
#include <stdio.h>

#define DOMAIN_BYTES_MAX (1U << 20)

struct domain {
	char uuid[SERVICE_TEXT_BYTES], nvram[SERVICE_TEXT_BYTES], tpm[SERVICE_TEXT_BYTES];
	bool has_nvram, is_stateless, has_tpm, has_host_device;
	char blocking_disk[SERVICE_TEXT_BYTES]; /* the target of the first one on SATA or IDE */
	bool in_nvram, in_tpm, in_disk;
	uint32_t depth;
	char *text; /* where the current element's text belongs */
};

static const char *attribute(const char **attributes, const char *name)
{
	for (; attributes[0] != NULL; attributes += 2)
		if (strcmp(attributes[0], name) == 0)
			return attributes[1];
	return "";
}

static void begin_element(void *arg, const char *name, const char **attributes)
{
	struct domain *d = arg;

	d->text = NULL;
	d->depth++;
	if (strcmp(name, "uuid") == 0 && d->depth == 2) {
		d->text = d->uuid;
	} else if (strcmp(name, "os") == 0) {
		d->has_nvram |= strcmp(attribute(attributes, "firmware"), "efi") == 0;
	} else if (strcmp(name, "loader") == 0) {
		d->has_nvram |= strcmp(attribute(attributes, "type"), "pflash") == 0;
		d->is_stateless = strcmp(attribute(attributes, "stateless"), "yes") == 0;
	} else if (strcmp(name, "nvram") == 0 && d->depth == 3 && d->uuid[0] != '\0') {
		d->in_nvram = true;
		d->text = attribute(attributes, "type")[0] == '\0' ? d->nvram : NULL;
		d->is_stateless |= strcmp(attribute(attributes, "type"), "network") == 0;
	} else if (strcmp(name, "backend") == 0) {
		d->in_tpm = strcmp(attribute(attributes, "type"), "emulator") == 0;
		d->has_tpm |= d->in_tpm;
	} else if (strcmp(name, "hostdev") == 0 ||
		   strcmp(attribute(attributes, "type"), "hostdev") == 0) {
		d->has_host_device |= strcmp(attribute(attributes, "type"), "usb") != 0;
	} else if (strcmp(name, "disk") == 0) {
		d->in_disk = strcmp(attribute(attributes, "device"), "cdrom") != 0;
	} else if (strcmp(name, "target") == 0 && d->in_disk && d->blocking_disk[0] == '\0') {
		const char *bus = attribute(attributes, "bus");

		if (strcmp(bus, "sata") == 0 || strcmp(bus, "ide") == 0)
			FORMAT(d->blocking_disk, "%s disk %s", bus[0] == 's' ? "SATA" : "IDE",
			       attribute(attributes, "dev"));
	} else if (strcmp(name, "source") == 0 && d->in_nvram) {
		FORMAT(d->nvram, "%s%s", attribute(attributes, "file"),
		       attribute(attributes, "dev"));
	} else if (strcmp(name, "source") == 0 && d->in_tpm) {
		COPY(d->tpm, attribute(attributes, "path"));
	}
}

static void end_element(void *arg, const char *name)
{
	struct domain *d = arg;

	d->text = NULL;
	d->depth--;
	d->in_nvram &= strcmp(name, "nvram") != 0;
	d->in_disk &= strcmp(name, "disk") != 0;
	d->in_tpm &= strcmp(name, "backend") != 0;
}

static void add_text(void *arg, const char *text, int length)
{
	char *to = ((struct domain *)arg)->text;

	if (to != NULL)
		format_into(to + strlen(to), SERVICE_TEXT_BYTES - strlen(to), "%.*s", length, text);
}

/* A domain that is not defined has no state. */
static void read_domain(const char *name, struct domain *ret)
{
	XML_Parser parser = XML_ParserCreate(NULL);
	char path[PATH_BYTES];
	void *buffer = parser != NULL ? XML_GetBuffer(parser, DOMAIN_BYTES_MAX) : NULL;
	FILE *file;

	FORMAT(path, "/etc/libvirt/qemu/%s.xml", name);
	file = buffer != NULL ? fopen(path, "re") : NULL;
	if (file != NULL) {
		XML_SetUserData(parser, ret);
		XML_SetElementHandler(parser, begin_element, end_element);
		XML_SetCharacterDataHandler(parser, add_text);
		(void)XML_ParseBuffer(parser, (int)fread(buffer, 1, DOMAIN_BYTES_MAX, file), true);
		(void)fclose(file);
	}
	XML_ParserFree(parser);
	if (ret->nvram[0] == '\0')
		FORMAT(ret->nvram, "/var/lib/libvirt/qemu/nvram/%s_VARS.fd", name);
	if (ret->tpm[0] == '\0')
		FORMAT(ret->tpm, "/var/lib/libvirt/swtpm/%s/tpm2", ret->uuid);
}

/* libvirt also migrates some host devices, but only those of USB without any preparation. */
static int check_live(const struct service_definition *d, const char *name,
		      const struct domain *domain, struct ts_error *error)
{
	static const char cold[] = "Add the service without --live.";
	char hint[PATH_BYTES];

	FORMAT(hint,
	       "Copy them to a volume of exactly their size, add --volume %s/%s-uefi with a further --socket, "
	       "and use <nvram type='network'>.",
	       d->group, d->volumes.items[0]);
	if (domain->uuid[0] == '\0')
		return FAIL_HINT(error, "invalid", "Run 'virsh define' on each machine first.",
				 "libvirt has no guest %s", name);
	if (domain->has_tpm)
		return FAIL_HINT(error, "invalid", cold,
				 "%s cannot move live, because its TPM state needs a filesystem",
				 name);
	if (domain->has_host_device)
		return FAIL_HINT(error, "invalid", cold,
				 "%s cannot move live, because it has a device of the host", name);
	if (domain->has_nvram && !domain->is_stateless)
		return FAIL_HINT(
			error, "invalid", hint,
			"%s cannot move live, because its UEFI variables are in the file %s", name,
			domain->nvram);
	return 0;
}

static int check_guest(const struct service_definition *d, const char *name, struct ts_error *error)
{
	struct domain domain = {0};
	char hint[2 * PATH_BYTES];

	read_domain(name, &domain);
	if (d->live[0] != '\0')
		return check_live(d, name, &domain, error);
	FORMAT(hint,
	       "Copy that file to a small volume with a filesystem, add --volume %s/%s-uefi:/srv/%s-uefi, "
	       "and give <nvram> the new path with 'virsh edit'.",
	       d->group, d->volumes.items[0], name);
	if (domain.has_nvram && !domain.is_stateless && !service_has_path(d, domain.nvram))
		return FAIL_HINT(
			error, "invalid", hint,
			"the UEFI variables of %s are in %s, and would stay behind when it moves",
			name, domain.nvram);
	FORMAT(hint,
	       "Move its directory's files to a small volume with a filesystem, and add --volume %s/%s-tpm:%.*s.",
	       d->group, d->volumes.items[0],
	       (int)(strrchr(domain.tpm, '/') != NULL ? strrchr(domain.tpm, '/') - domain.tpm : 0),
	       domain.tpm);
	if (domain.has_tpm && !service_has_path(d, domain.tpm))
		return FAIL_HINT(
			error, "invalid", hint,
			"the TPM state of %s is in %s, and would stay behind when it moves", name,
			domain.tpm);
	return 0;
}

/* The guest resets such a disk when a request times out, and QEMU then blocks until that request ends. */
static int check_disks(const struct service_definition *d, const char *name, struct ts_error *error)
{
	struct domain domain = {0};
	char hint[PATH_BYTES];

	read_domain(name, &domain);
	if (domain.blocking_disk[0] == '\0')
		return 0;
	FORMAT(hint,
	       "Give it bus='virtio' with 'virsh edit', or make sure that a full store pauses the guest: "
	       "'twinshore group set %s --on-full enospc'.",
	       d->group);
	return FAIL_HINT(error, "invalid", hint,
			 "the %s of %s freezes all of QEMU if its writes wait for space",
			 domain.blocking_disk, name);
}

static int check_each(const struct service_definition *d,
		      int (*check)(const struct service_definition *, const char *,
				   struct ts_error *),
		      struct ts_error *error)
{
	for (uint32_t i = 0; i < d->units.count; i++) {
		const char *name = SERVICE_GUEST(d, i);

		if (name[0] != '\0' && check(d, name, error) < 0)
			return -1;
	}
	return 0;
}

int service_check_guests(const struct service_definition *d, struct ts_error *error)
{
	return check_each(d, check_guest, error);
}

int service_check_guest_disks(const struct service_definition *d, struct ts_error *error)
{
	return check_each(d, check_disks, error);
}
