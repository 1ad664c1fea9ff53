// SPDX-License-Identifier: Apache-2.0
// Rates what the site reports. A rating is a level and a text; only states known to be good are "ok".

const LEVELS = ["critical", "warning", "unknown", "ok", "neutral"];
const HEARTBEAT_MAX_S = 5;
const CERTIFICATE_WARNING_S = 30 * 86400;

export const rating = (level, text) => ({level, text});
export const worstFirst = (a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level);

function rate(state, states) {
  return rating(LEVELS.find((level) => states[level]?.includes(state)) ?? "unknown", state);
}

// A secondary knows the state of a group only while it hears from the primary.
export function isCurrent(group) {
  const link = group.peers.find((peer) => peer.site === group.primary);
  return !group.is_stale || (link !== undefined && link.state !== "down" && group.age_seconds < HEARTBEAT_MAX_S);
}

// At a secondary, only the link to the primary carries the group's data.
export const replicationLinks = (group) => group.peers.filter((peer) => !group.is_stale || peer.site === group.primary);
export const linkMode = (group, peer) => group.is_stale ? group.mode : peer.mode;

export function isLagKnown(group, peer) {
  return isCurrent(group) && !peer.lag_unknown && (peer.durable_known || peer.recovery_time_ns > 0);
}

export function rateGroup(group) {
  if (group.split_brain) return rating("critical", "split brain");
  if (group.orphan) return rating("warning", "orphaned");
  if (group.demoted) return rating("warning", "demoted");
  const result = rate(group.state, {
    ok: ["in-sync", "async", "single"], warning: ["degraded", "resyncing", "removed"],
    critical: ["suspended", "blocked", "failed"],
  });
  if (result.level !== "ok") return result;
  if (!isCurrent(group)) return rating("unknown", "unknown");
  return group.reason ? rating("warning", `${group.state} (see details)`) : result;
}

export function rateLink(group, peer) {
  const result = rate(peer.state, {
    ok: ["streaming", "waiting"], warning: ["catching-up", "resyncing", "joining", "connecting", "paused"], critical: ["down"],
  });
  // In snapshot mode, a replica passes through these states with every shipment.
  const ships = linkMode(group, peer) === "snapshot";
  if (ships && ["catching-up", "resyncing"].includes(peer.state)) return rating("neutral", peer.state);
  return result.level === "ok" && !isCurrent(group) ? rating("unknown", "unknown") : result;
}

// The connection to a site, from its entries in all groups. A paused entry says nothing about it.
export function rateConnection(peers) {
  if (peers.some((peer) => peer.state === "down")) return rating("critical", "down");
  return peers.every((peer) => peer.state === "paused") ? rating("warning", "paused") : rating("ok", "up");
}

export const rateRpo = (peer) => rate(peer.rpo, {ok: ["ok"], warning: ["late"], critical: ["missed"]});
export const rateTask = (task) => rate(task.state, {ok: ["ok"], neutral: ["pending"], warning: ["paused"], critical: ["overdue", "failing"]});
export const rateSnapshot = ({state}) => rate(state, {ok: ["ready"], neutral: ["pending", "deleted"], warning: ["partial", "missing"], critical: ["damaged"]});
export const rateReach = (reachable) => reachable ? rating("ok", "reachable") : rating("critical", "unreachable");

export function rateQuorum(quorum) {
  if (["alone", "none"].includes(quorum.state)) return rating("neutral", "not a member");
  return rate(quorum.state, {ok: ["ok"], critical: ["lost", "failed"]});
}

export function rateStore(store) {
  if (store.state !== "ok") return rating("critical", store.state);
  if (store.room === "little") return rating("critical", "almost full");
  return rate(store.room, {ok: ["ok"], warning: ["low"], critical: ["full"]});
}

// How a state ends a sentence, where "is STATE" would not do.
const PREDICATES = {
  "split brain": "has a split brain", "failed": "has failed", "unknown": "is in an unknown state", "catching-up": "is catching up",
  "low": "is low on space", "late": "is at risk", "missed": "is not met", "expired": "has expired",
};

// Everything that is not known to be good, worst first.
export function problems(data) {
  const found = [];
  const check = (subject, {level, text}) => {
    if (level !== "ok" && level !== "neutral") found.push(rating(level, `${subject} ${PREDICATES[text] ?? `is ${text}`}.`));
  };
  check("The quorum", rateQuorum(data.quorum));
  data.quorum.members.forEach((member) => check(`Quorum member ${member.name}`, rateReach(member.reachable)));
  if (data.store) check("The store", rateStore(data.store));
  if (data.warnings) found.push(rating("warning", "This site has warnings; run twinshore status to see them."));
  if (data.certificate_end_ns) {
    const left = data.certificate_end_ns / 1e9 - data.time;
    if (left <= 0) check("The certificate", rating("critical", "expired"));
    else if (left < CERTIFICATE_WARNING_S) check("The certificate", rating("warning", "due to expire within 30 days"));
  }
  for (const move of data.overview?.store_moves ?? []) {
    if (move.blocked) check(`The move of ${move.name} to another store`, rating("warning", "blocked"));
  }
  for (const group of data.groups ?? []) {
    check(`Group ${group.name}`, rateGroup(group));
    for (const peer of replicationLinks(group)) {
      check(`The link of ${group.name} to ${peer.site}`, rateLink(group, peer));
      if (peer.rpo) check(`The RPO target of ${group.name}`, rateRpo(peer));
    }
    group.tasks.forEach((task) => check(`A ${task.kind} of ${group.name}`, rateTask(task)));
  }
  return found.sort(worstFirst);
}
