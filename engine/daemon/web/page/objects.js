// SPDX-License-Identifier: Apache-2.0
// The volumes, clients and snapshots of the selected group, and the volumes of the cluster.
import {bytes, duration, element, relative, timestamp} from "./format.js";
import {NONE, figure, groupName, note, table} from "./table.js";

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

// As in `top`. An idle volume has an empty list, and an unknown load none.
const LOAD = ["IOPS", "Throughput", "Latency"];
function loadCells(volume) {
  const load = volume?.stale ? null : volume?.load;
  const [iops, rate, latency] = load?.length === 0 ? [0, 0, 0] : load ?? [];
  return [figure(iops, Math.round), figure(rate, (value) => `${bytes(value)}/s`), figure(latency, (value) => iops ? duration(value) : NONE)];
}

const reportOf = ({overview}, volume) => overview?.reports?.volumes.find((entry) => entry.group === volume.group && entry.name === volume.name);

export const volumes = (data) => list(data, "volumes", ["Volume", "Size", "Used", ...LOAD, "Allocation", "Limits", "Clients here"],
  (volume) => [
    name(`${volume.group}/${volume.name}`), figure(volume.size, bytes), figure(volume.used, bytes), ...loadCells(reportOf(data, volume)),
    volume.reserve ? "thick" : "thin", limits(volume), volume.clients || NONE,
  ], "No volumes.");

export const clients = (data) => list(data, "clients", ["Volume", "Address", "Certificate", "Since", "Read", "Written"],
  (client) => [
    name(`${client.group}/${client.volume}${client.snapshot && `@${client.snapshot}`}`), client.address, client.certificate || NONE,
    timestamp(client.since_ns / 1e9), bytes(client.read_bytes), client.read_only ? "read-only" : bytes(client.written_bytes),
  ], "No clients at this site.");

export const snapshots = (data) => list(data, "snapshots", ["Snapshot", "State", "Time", "Refers to", "Deleting it frees", "Volumes", "Clones", "Held until"],
  (snapshot) => [
    name(`${snapshot.group}@${snapshot.name}`), snapshot.state, timestamp(snapshot.time_ns / 1e9), figure(snapshot.used, bytes),
    figure(snapshot.owned, bytes), snapshot.volumes, snapshot.clones || NONE, snapshot.held_until_s > data.time ? timestamp(snapshot.held_until_s) : NONE,
  ], "No snapshots.");

export function inventory({overview, time}, matches) {
  if (!overview?.reports) return [note("Not known.")];
  const {volumes: all, unreported_groups: unreported, unknown, incomplete} = overview.reports;
  const ifServices = (cell) => all.some((volume) => volume.service) ? [cell] : [];
  const row = (volume) => [
    element("span", "", groupName(volume.group), `/${volume.name}`), `${volume.primary || "unknown"}${volume.stale ? " (down; last report)" : ""}`,
    figure(volume.size, bytes), figure(volume.used, bytes), ...loadCells(volume),
    volume.last_backup_s ? `${timestamp(volume.last_backup_s)} (${relative(volume.last_backup_s, time)})` : "none",
    ...ifServices(!volume.service ? NONE : volume.stale ? "unknown" : volume.service),
  ];
  const placeholder = ({group}) => [element("span", "", groupName(group), "/…"), "down; no report", figure(), figure(), ...loadCells(), "unknown",
                                    ...ifServices("unknown")];
  const iops = (volume) => loadCells(volume)[0].value;
  const rows = [...all, ...unreported.map((group) => ({group}))].filter(({group, name = ""}) => matches(`${group}/${name}`))
    .sort((a, b) => Math.max(iops(b), 0) - Math.max(iops(a), 0) || a.group.localeCompare(b.group, "en", {numeric: true}))
    .map((entry) => entry.name ? row(entry) : placeholder(entry));
  return [
    ...table(["Volume", "Primary", "Size", "Used", ...LOAD, "Last backup of its group", ...ifServices("Service")], rows, unknown.length ? "" : "No volumes.", "There are more; use the filter."),
    unknown.length ? note(`Not reported: the volumes of ${unknown.join(", ")}.`) : "",
    incomplete ? note("A site has more volumes or problems than it can report; see twinshore volume list and twinshore doctor.") : "",
  ];
}
