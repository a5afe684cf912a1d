import { engineVersion } from '../api/index.ts';
import { isOlderVersion, releaseOf, trueFirst } from '../base/index.ts';
import { callApi, type DaemonAddress, fetchApi } from '../client/index.ts';
import { v1 } from '../contract/index.ts';
import { commandOf, featureLevels, type Node, quoteCommand, releaseOfLevel } from '../model/index.ts';
import { provisionError } from './errors.ts';
import { checkMachine, install, runningVersion } from './install.ts';
import type { Machine, SshSession } from './machine.ts';
import { connectToNode, getNode, healthProblem, isManager, listNodes, nameOf, requireSameNode } from './nodes.ts';
import type { Packages } from './packages.ts';
import { mapAll, waitUntilClear } from './wait.ts';

/** A node stays `ready` for 15 seconds after its daemon has stopped, even if it never reconnects. */
export const RESTART_GRACE_MS = 20_000;

/**
 * Sorts nodes for an upgrade: followers, the leader, and then workers. Unhealthy nodes come first within their role, so
 * that a repeated run stops at the same node instead of taking down another.
 */
export function upgradeOrder(nodes: readonly Node[]): Node[] {
  const isUnhealthy = (node: Node) => Boolean(healthProblem(node));
  const isLeader = (node: Node) => node.ManagerStatus?.Leader === true;
  return nodes.toSorted(
    (a, b) =>
      trueFirst(isManager(a), isManager(b)) ||
      trueFirst(isUnhealthy(a), isUnhealthy(b)) ||
      trueFirst(!isLeader(a), !isLeader(b)) ||
      nameOf(a).localeCompare(nameOf(b)),
  );
}

/**
 * Checks that the nodes of a cluster can work beside nodes with a version. This client knows that only for its own release
 * and for later ones, so it accepts any earlier version.
 *
 * @throws {RucheError} `upgrade-skips-release`
 */
export async function requireUpgradePath(cluster: DaemonAddress, version: string): Promise<void> {
  const { OldestLevel, NewestLevel } = featureLevels;
  if (isOlderVersion(releaseOf(version), releaseOfLevel[NewestLevel])) return;
  const { FeatureLevel: level } = await fetchApi(cluster, v1('GET /status'));
  if (level < OldestLevel)
    throw provisionError('upgrade-skips-release', { level, version, through: releaseOfLevel[OldestLevel] });
}

/** Upgrades the named nodes, or all nodes, one at a time. Throws at the first node that does not become healthy. */
export async function upgradeCluster(
  session: SshSession,
  cluster: DaemonAddress,
  names: readonly string[],
  packages: Packages,
): Promise<void> {
  const { version } = packages;
  const nodes = upgradeOrder(
    await (names.length === 0 ? listNodes(cluster) : mapAll(names, (name) => getNode(cluster, name))),
  );
  const { UnlockKey } = await fetchApi<{ UnlockKey: string }>(cluster, '/swarm/unlockkey');
  const connected = await mapAll(nodes, async (node) => ({ node, machine: await connectToNode(session, node) }), 1);
  const steps = await mapAll(connected, async ({ node, machine }) => {
    const checked = await checkMachine(machine, packages);
    // A daemon that does not respond needs the upgrade too, which reports the problem if it persists.
    const running = await runningVersion(machine.daemon).catch(() => undefined);
    if (running !== undefined) requireSameNode(machine, (await machine.membership()).NodeID, node);
    return { ...checked, node, running };
  });
  // The cluster may not have noticed yet that the daemon at which an earlier run stopped is down.
  steps.sort((a, b) => trueFirst(a.running === undefined, b.running === undefined));
  for (const step of steps) {
    const { machine, running, installed } = step;
    // The role may have changed while the earlier nodes were upgraded.
    const node = await getNode(cluster, step.node.ID);
    const isCurrent = running === version && installed === version;
    if (!isCurrent) {
      if (isManager(node) && running !== undefined) await waitForOtherManagers(cluster, node);
      await install(step, version);
      machine.report('waiting until the node is healthy');
    }
    const trustedAtMs = performance.now() + (isCurrent ? 0 : RESTART_GRACE_MS);
    const failure = `the upgrade stopped, because ${nameOf(node)} did not come back healthy`;
    const advice = `run ${quoteCommand({ Kind: 'read-daemon-log' })} there, and check that it reaches the managers (usually on 2377/tcp)`;
    await waitUntilClear({ failure, advice }, async () => {
      const problem = await resumeMembership(cluster, machine, node, UnlockKey);
      if (problem !== undefined) return problem;
      // A manager has caught up with the log when its own store shows its new version.
      const current = await getNode(isManager(node) ? machine.daemon : cluster, node.ID);
      // Only the embedded engine reports Ruche's version.
      const [engine = ''] = current.Description?.Engine?.EngineVersion?.split(' ') ?? [];
      const hasReconnected = engine.includes('+ruche.')
        ? engine === engineVersion(version)
        : performance.now() >= trustedAtMs;
      return hasReconnected ? healthProblem(current) : 'it has not reconnected';
    });
    machine.report(`${nameOf(node)} ${isCurrent ? 'already' : 'now'} runs ${version}`);
  }
}

/** Waits until all other managers are healthy, so that `node` can stop. */
export function waitForOtherManagers(cluster: DaemonAddress, node: Node): Promise<void> {
  const failure = `restarting ${nameOf(node)} would endanger the quorum`;
  return waitUntilClear({ failure, advice: 'repair or remove that manager first' }, async () =>
    (await listNodes(cluster))
      .filter((other) => isManager(other) && other.ID !== node.ID)
      .map(healthProblem)
      .find(Boolean),
  );
}

/**
 * Unlocks a locked manager. Returns the daemon's state unless it is active.
 *
 * @param node The cluster's record of the machine, from just before its restart. What the machine says about itself does not count.
 * @throws {RucheError} If a worker claims to be locked. The unlock key also decrypts the cluster's backups.
 */
export async function resumeMembership(
  cluster: DaemonAddress,
  machine: Machine,
  node: Node,
  UnlockKey: string,
): Promise<string | undefined> {
  const { LocalNodeState: state, Error: error } = await machine.membership();
  if (state !== 'locked') return state === 'active' ? undefined : error || `its state is ${state}`;
  // The cluster may be unable to answer until this very manager is unlocked. The earlier record then decides.
  const current = await callApi<Node>(cluster, `/nodes/${node.ID}`).catch(() => undefined);
  if (current?.ok === false && current.status === 404)
    throw machine.error(`it asks for the unlock key, but ${nameOf(node)} has been removed`);
  if (!isManager(current?.ok ? current.body : node))
    throw machine.error(
      `it asks for the unlock key, but ${nameOf(node)} is a worker; if it was demoted while it was down, run there: ${commandOf({ Kind: 'unlock-manager' })}`,
    );
  await machine.call('/swarm/unlock', { UnlockKey });
  return 'it is being unlocked';
}
