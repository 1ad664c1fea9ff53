// SPDX-License-Identifier: Apache-2.0
// The sections of the page. Each exported function returns the contents of the element with its name.
import {bytes, colored, duration, element, legendEntry, relative, timestamp} from "./format.js";
import * as health from "./health.js";
import {NONE, badge, note, siteName, table} from "./table.js";

export {cluster, placement, storeMoves} from "./cluster.js";
export {clients, snapshots, volumes} from "./objects.js";

const SPACE_COLORS = {
  live: "#2b7bd6", snapshots: "#9467d8", journal: "#18a5a7", metadata: "#66788a", reserved: "#e08a2b", writable: "#8fa3b844",
};

const rowRating = (row) => row.filter((cell) => cell.level).sort(health.worstFirst)[0];
const problemsFirst = (rows) => rows.sort((a, b) => health.worstFirst(rowRating(a), rowRating(b)));

export function sites({site, quorum, links: pages, groups = []}) {
  const peers = groups.flatMap((group) => group.peers);
  const names = new Set([site, ...quorum.members.map((member) => member.name), ...peers.map((peer) => peer.site),
                         ...pages.map((page) => page.name)]);
  const rows = [...names].map((name) => {
    const member = quorum.members.find((member) => member.name === name);
    const links = peers.filter((peer) => peer.site === name);
    return [
      element("span", "", element("b", "", name === site ? name : siteName(name, pages)), name === site ? " (this site)" : ""),
      links.length ? health.rateConnection(links) : NONE,
      member ? health.rateReach(member.reachable) : NONE,
      groups.filter((group) => group.primary === name).length || NONE,
    ];
  });
  return [
    ...table(["Site", "Replication link", "Quorum link", "Primary groups"], rows),
    element("p", "note", "Quorum ", badge(health.rateQuorum(quorum)), quorum.leader && quorum.state !== "alone" ? ` led by ${quorum.leader}` : ""),
  ];
}

export function space({store}) {
  const {usage} = store;
  const parts = Object.entries(SPACE_COLORS);
  const segments = parts.map(([use, color]) => {
    const segment = colored(color);
    segment.style.width = `${100 * usage[use] / store.size}%`;
    return segment;
  });
  return [
    element("span", "figure", bytes(usage.writable)), `writable of ${bytes(store.size)} `, badge(health.rateStore(store)),
    element("div", "bar", ...segments),
    element("div", "legend", ...parts.map(([use, color]) => legendEntry(color, `${use} ${bytes(usage[use])}`))),
    element("p", "note", `${bytes(usage.provisioned)} provisioned`, usage.limit ? `, limit ${bytes(usage.limit)}` : ""),
  ];
}

export function groups(data, matches) {
  const rows = data.groups.filter((group) => matches(group.name)).map((group) => [
    element("b", "", group.name), health.rateGroup(group), group.role, group.primary || "unknown", group.epoch,
    `${bytes(group.usage.live)} of ${bytes(group.usage.provisioned)}`, group.usage.limit ? bytes(group.usage.limit) : NONE,
    group.snapshots, group.history_reachable && group.history_time_ns ? timestamp(group.history_time_ns / 1e9) : NONE,
    note(group.reason),
  ]);
  return table(["Group", "State", "Role here", "Primary", "Epoch", "Data", "Quota", "Snapshots", "History from", "Details"],
               problemsFirst(rows), "No groups.");
}

function lag(group, peer) {
  if (health.isLagKnown(group, peer)) return `${bytes(peer.lag_bytes)}, ${duration(peer.lag_seconds)}`;
  return peer.lag_bytes ? `at least ${bytes(peer.lag_bytes)}` : "unknown";
}

function recoveryPoint(group, peer) {
  if (peer.recovery_time_ns) return `${timestamp(peer.recovery_time_ns / 1e9)} (${duration(peer.recovery_age_seconds)} old)`;
  const inSync = health.linkMode(group, peer) === "sync" && group.state === "in-sync";
  return inSync && health.rateLink(group, peer).level === "ok" ? "every acknowledged write" : "unknown";
}

export function replicas(data, matches) {
  const row = (group, peer) => [
    element("b", "", group.name), group.is_stale ? `${peer.site} → ${data.site}` : `${data.site} → ${peer.site}`,
    health.linkMode(group, peer), health.rateLink(group, peer), lag(group, peer),
    peer.resync_bytes_left ? bytes(peer.resync_bytes_left) : NONE, recoveryPoint(group, peer),
    peer.rpo ? health.rating(health.rateRpo(peer).level, `${duration(group.rpo_seconds)}: ${peer.rpo}`) : NONE,
  ];
  const rows = data.groups.filter((group) => matches(group.name))
    .flatMap((group) => health.replicationLinks(group).map((peer) => row(group, peer)));
  return table(["Group", "Link", "Mode", "State", "Lag", "Resync left", "Recovery point", "RPO"], problemsFirst(rows),
               "No replicas.");
}

function taskResult(task) {
  if (task.state === "failing") return "Run twinshore status for the cause.";
  if (task.kind === "drill" && task.last_success_s) return `RPO ${duration(task.rpo_ms / 1e3)}, RTO ${duration(task.rto_ms / 1e3)}`;
  return task.point_s ? `Recovery point ${timestamp(task.point_s)}` : "";
}

function taskRows(data, matches, wanted) {
  return problemsFirst(data.groups.filter((group) => matches(group.name)).flatMap((group) => group.tasks.filter(wanted).map((task) => [
    element("b", "", group.name), task.kind, task.policy || NONE, task.target || task.site || NONE, health.rateTask(task),
    task.last_success_s ? relative(task.last_success_s, data.time) : "never",
    task.next_run_s ? relative(task.next_run_s, data.time) : NONE, note(taskResult(task)),
  ])));
}

export function tasks(data, matches) {
  return table(["Group", "Task", "Policy", "Target", "State", "Last success", "Next run", "Result"],
               taskRows(data, matches, (task) => task.kind !== "backup"), "None reported at this site.");
}

export function backups(data, matches) {
  const rows = taskRows(data, matches, (task) => task.kind === "backup").map(([group, , ...rest]) => [group, ...rest]);
  return [
    ...table(["Group", "Policy", "Target", "State", "Last success", "Next run", "Newest backup"], rows, "None reported at this site."),
    rows.length ? note("Run twinshore backup list to see every backup in a target.") : "",
  ];
}

export function events(data, matches) {
  const rows = data.events.filter((event) => matches(event.group)).sort((a, b) => b.seq - a.seq).map((event) => [
    timestamp(event.time_ns / 1e9), event.kind, event.group || NONE, [event.from, event.to].filter(Boolean).join(" → "),
    note(event.reason),
  ]);
  return table(["Time", "Kind", "Group", "Change", "Details"], rows, "No events.");
}
