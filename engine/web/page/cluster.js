// SPDX-License-Identifier: Apache-2.0
// The sections for the whole cluster and for moves between stores. The site has filtered the groups and cut them short.
import {bytes, duration, element} from "./format.js";
import {rating} from "./health.js";
import {NONE, note, siteName, table} from "./table.js";

const SITE_LEVELS = {"up": "ok", "async": "neutral", "no-space": "warning", "older-version": "warning", "down": "critical"};
const UNKNOWN = [note("Not known.")];

const count = (number, noun) => `${number} ${noun}${number === 1 ? "" : "s"}`;

function mode(site) {
  if (site.mode === "normal") return NONE;
  return rating("warning", site.mode_seconds ? `${site.mode} (${duration(site.mode_seconds)} left)` : site.mode);
}

function zones(sites) {
  const names = [...new Set(sites.map((site) => site.zone).filter(Boolean))].sort();
  return names.map((zone) => {
    const members = sites.filter((site) => site.zone === zone);
    return ` Zone ${zone}: ${members.filter((site) => site.state !== "down").length} of ${count(members.length, "site")} connected.`;
  }).join("");
}

export function cluster({overview, site: self, links}) {
  if (!overview?.cluster) return UNKNOWN;
  const {sites} = overview.cluster;
  const order = (a, b) => (b.state === "down") - (a.state === "down") || a.zone.localeCompare(b.zone) ||
    a.name.localeCompare(b.name, "en", {numeric: true});
  const rows = [...sites].sort(order).map((site) => [
    element("span", "", element("b", "", site.name === self ? self : siteName(site.name, links)), site.name === self ? " (this site)" : ""),
    site.zone || NONE, rating(SITE_LEVELS[site.state] ?? "unknown", site.state), mode(site),
    site.writable ? bytes(site.writable) : NONE, site.primaries, site.replicas, site.incoming || NONE,
  ]);
  return [
    note(`${count(sites.length, "site")}.${zones(sites)}`),
    ...table(["Site", "Zone", "State", "Mode", "Writable", "Primaries", "Replicas", "Incoming"], rows),
  ];
}

function rateCopies(group, confirmed, isDown) {
  const text = `${group.in_sync} of ${group.wanted}`;
  if (!confirmed) return rating("unknown", "unknown");
  if (isDown(group.primary)) return rating("critical", "primary is down");
  if (isDown(group.peer)) return rating("warning", "peer is down");
  return rating(group.in_sync < group.wanted ? "warning" : "ok", text);
}

function move(group) {
  const text = [group.move, group.move_from && `from ${group.move_from}`, group.move_to && `to ${group.move_to}`,
                group.move_queued && "(queued)"].filter(Boolean).join(" ");
  return group.blocked ? rating("critical", text ? `${text}: blocked` : "blocked") : text || NONE;
}

export function placement({overview}) {
  if (!overview?.cluster) return UNKNOWN;
  const {sites, groups, confirmed, total, matches, blocked, degraded, moves} = overview.cluster;
  const isDown = (name) => name !== "" && (sites.find((site) => site.name === name)?.state ?? "down") === "down";
  const rows = groups.map((group) => [
    element("b", "", group.name), group.primary, group.peer || NONE, rateCopies(group, confirmed, isDown),
    group.placed ? "placed" : "named", move(group),
    note([group.note, group.same_zone && "not zone-redundant: both copies are in one zone"].filter(Boolean).join("; ")),
  ]);
  return [
    note(confirmed ? `${count(total, "group")}: ${blocked} blocked or without a primary, ${degraded} with less redundancy, ${moves} moving.`
      : "This site has no quorum, so what follows may be out of date."),
    ...table(["Group", "Primary", "Peer", "In sync", "Sites", "Move", "Details"], rows, "No groups."),
    matches > rows.length ? note(`${matches - rows.length} more groups; use the filter.`) : "",
  ];
}

export function storeMoves({overview}) {
  const rows = (overview?.store_moves ?? []).map((entry) => [
    element("b", "", entry.name), entry.blocked ? rating("critical", "blocked") : entry.state,
    entry.left_bytes ? bytes(entry.left_bytes) : NONE, note(entry.blocked ? "Run twinshore status for the cause." : ""),
  ]);
  return table(["Group", "State", "Left to copy", "Details"], rows, "None.", "There are more; use the filter.");
}
