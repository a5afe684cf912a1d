import { formatList } from '../base/index.ts';
import { quoteCommand } from '../contract/index.ts';
import { hasLeases } from '../control/index.ts';
import { type ManagerProbe, nameOf, TASK_LEASE_MS } from '../model/index.ts';
import { NO_LEADER_MESSAGE, servicesFor, type View } from '../store/index.ts';

/**
 * Explains why this manager has no leader, given the probes of all other managers.
 *
 * Forcing a new cluster takes over a cluster that may still work, and discards its latest changes. The text therefore
 * mentions it only if this manager reaches neither a quorum nor a manager that has a leader. Even then, the others may
 * be working on the other side of a partition.
 */
export function describeNoLeader(probes: readonly ManagerProbe[]): string {
  const unreachable = probes.filter(({ state }) => state === 'unreachable');
  const withLeader = probes.filter(({ state }) => state === 'has-leader');
  const missing = unreachable.length === 0 ? [] : [`This node cannot reach these managers: ${names(unreachable)}.`];
  if (withLeader.length > 0)
    return [
      'This manager has lost its link to the leader, but the swarm still has one.',
      ...missing,
      `Check the network between the managers. Until it is repaired, use one of these managers: ${names(withLeader)}.`,
    ].join(' ');

  const managers = probes.length + 1;
  const reachesQuorum = managers - unreachable.length > managers / 2;
  const advice = reachesQuorum
    ? 'A majority of the managers is online, so they can elect a leader. If this error persists, check their disks, their logs and the network between them.'
    : `Start them or restore the network. If they still run, the swarm may be working without this node. Only if they are permanently lost, run ${quoteCommand({ Kind: 'force-new-cluster' })} on this node.`;
  return [NO_LEADER_MESSAGE, ...missing, advice].join(' ');
}

/** Says which of the services in a view stop on a node that has no contact with a quorum. */
export function describeTasksWithoutLeader(view: View): string {
  const leased = servicesFor(view, 'status').filter((service) => hasLeases(view, service));
  if (leased.length === 0) return 'Tasks keep running.';
  const services = formatList(leased.map((service) => nameOf('service', service)).sort());
  const seconds = TASK_LEASE_MS / 1000;
  return `These services stop after ${seconds} seconds without a quorum, to prevent two writers: ${services}. Other tasks keep running.`;
}

function names(probes: readonly ManagerProbe[]): string {
  const labels = probes.map(({ node }) => `${node.Description?.Hostname ?? node.ID} (${node.ManagerStatus?.Addr})`);
  return formatList(labels.sort());
}
