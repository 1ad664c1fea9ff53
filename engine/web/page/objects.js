// SPDX-License-Identifier: Apache-2.0
// The volumes, clients and snapshots of the selected group.
import {bytes, element, timestamp} from "./format.js";
import {NONE, note, table} from "./table.js";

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
