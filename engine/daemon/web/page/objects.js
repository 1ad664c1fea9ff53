// SPDX-License-Identifier: Apache-2.0
// The volumes, clients and snapshots of the selected group, and the volumes of the cluster.
import {bytes, element, relative, timestamp} from "./format.js";
import {NONE, groupName, note, table} from "./table.js";

const name = (text) => element("b", "", text);

function list({objects}, key, headings, row, empty) {
  if (!objects) return [note("Not known.")];
  return [
    ...table(headings, objects[key].map(row), empty, "There are more."),
    objects.incomplete ? note("The groups of a store that is out of service are missing.") : "",
  ];
}

function limits({iops, bandwidth}) {
  return [iops && `${iops} IOPS`, bandwidth && `${bytes(bandwidth)}/s`].filter(Boolean).join(", ") || NONE;
}

export const volumes = (data) => list(data, "volumes", ["Volume", "Size", "Used", "Allocation", "Limits", "Clients here"],
  (volume) => [
    name(`${volume.group}/${volume.name}`), bytes(volume.size), bytes(volume.used), volume.reserve ? "thick" : "thin",
    limits(volume), volume.clients || NONE,
  ], "No volumes.");

export const clients = (data) => list(data, "clients", ["Volume", "Address", "Certificate", "Since", "Read", "Written"],
  (client) => [
    name(`${client.group}/${client.volume}${client.snapshot && `@${client.snapshot}`}`), client.address, client.certificate || NONE,
    timestamp(client.since_ns / 1e9), bytes(client.read_bytes), client.read_only ? "read-only" : bytes(client.written_bytes),
  ], "No clients at this site.");

export const snapshots = (data) => list(data, "snapshots", ["Snapshot", "State", "Time", "Used", "Volumes", "Clones", "Held until"],
  (snapshot) => [
    name(`${snapshot.group}@${snapshot.name}`), snapshot.state, timestamp(snapshot.time_ns / 1e9), bytes(snapshot.used),
    snapshot.volumes, snapshot.clones || NONE, snapshot.held_until_s > data.time ? timestamp(snapshot.held_until_s) : NONE,
  ], "No snapshots.");

export function inventory({overview, time}, matches) {
  if (!overview?.reports) return [note("Not known.")];
  const {volumes: all, unreported_groups: unreported, unknown, incomplete} = overview.reports;
  const ifServices = (cell) => all.some((volume) => volume.service) ? [cell] : [];
  const row = (volume) => [
    element("span", "", groupName(volume.group), `/${volume.name}`), `${volume.primary || "unknown"}${volume.stale ? " (down; last report)" : ""}`,
    bytes(volume.size), bytes(volume.used),
    volume.last_backup_s ? `${timestamp(volume.last_backup_s)} (${relative(volume.last_backup_s, time)})` : "none",
    ...ifServices(!volume.service ? NONE : volume.stale ? "unknown" : volume.service),
  ];
  const placeholder = ({group}) => [element("span", "", groupName(group), "/…"), "down; no report", NONE, NONE, "unknown", ...ifServices("unknown")];
  const rows = [...all, ...unreported.map((group) => ({group}))].filter(({group}) => matches(group))
    .sort((a, b) => a.group.localeCompare(b.group, "en", {numeric: true})).map((entry) => entry.name ? row(entry) : placeholder(entry));
  return [
    ...table(["Volume", "Primary", "Size", "Used", "Last backup of its group", ...ifServices("Service")], rows, unknown.length ? "" : "No volumes.", "There are more; use the filter."),
    unknown.length ? note(`Not reported: the volumes of ${unknown.join(", ")}.`) : "",
    incomplete ? note("A site has more volumes or problems than it can report; see twinshore volume list and twinshore doctor.") : "",
  ];
}
