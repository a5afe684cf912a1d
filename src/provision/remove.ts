import { formatList, messageOf } from '../base/index.ts';
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { isTerminal, type Node, type Task, type TaskSpec } from '../model/index.ts';
import { machineError } from './errors.ts';
import type { Machine, Membership, SshSession } from './machine.ts';
import { connectToNode, getNode, isManager, nameOf, requireSameNode, updateNode } from './nodes.ts';
import { waitUntilClear } from './wait.ts';

const DRAIN_TIMEOUT_MS = 10 * 60_000;

/**
 * Drains a node, demotes it, makes it leave and deletes it. The machine keeps Ruche, its images and its volumes.
 *
 * @param force Removes the node even if its machine is unreachable or its tasks use volumes.
 */
export async function removeNode(
  session: SshSession,
  cluster: DaemonAddress,
  reference: string,
  force: boolean,
): Promise<void> {
  const node = await getNode(cluster, reference);
  const name = nameOf(node);
  if ((await fetchApi<{ Swarm: Membership }>(cluster, '/info')).Swarm.NodeID === node.ID)
    throw machineError(name, 'you are connected through this manager; select another one with "ruche login" or --host');
  const volumes = (await liveTasks(cluster, node))
    .flatMap(({ Slot, Spec }) => (Slot ? (Spec.ContainerSpec?.Mounts ?? []) : []))
    .flatMap(({ Type, Source }) => (Type === 'volume' && Source ? [Source] : []));
  if (volumes.length > 0 && !force)
    throw machineError(
      name,
      `its tasks use the volumes ${formatList([...new Set(volumes)])}, and local data does not move with them; move the data, or use --force`,
    );
  const machine = await connectToMember(session, node).catch((error) => {
    if (!force) throw machineError(name, `to remove it without SSH, use --force\n${messageOf(error)}`);
    session.report(name, 'warning: it cannot be reached; before you reuse it, run there: ruche leave --force');
    return undefined;
  });

  session.report(name, 'draining');
  await updateNode(cluster, node.ID, () => ({ Availability: 'drain' }));
  const advice = 'check the cluster with: ruche status';
  await waitUntilClear({ failure: `${name} was not drained`, advice, timeoutMs: DRAIN_TIMEOUT_MS }, async () => {
    // A node that is down cannot report that its tasks have stopped.
    if ((await getNode(cluster, node.ID)).Status.State === 'down') return undefined;
    return (await liveTasks(cluster, node)).length > 0 ? 'it still has tasks' : undefined;
  });
  if (isManager(node)) {
    session.report(name, 'demoting');
    await updateNode(cluster, node.ID, () => ({ Role: 'worker' }));
  }
  await waitUntilClear({ failure: `${name} was not demoted`, advice }, async () =>
    (await getNode(cluster, node.ID)).ManagerStatus ? 'it is still a manager' : undefined,
  );
  await machine?.call('/swarm/leave?force=true', {});
  await fetchApi(cluster, `/nodes/${node.ID}?force=true`, { method: 'DELETE' });
  session.report(name, 'removed');
}

/** Returns `undefined` if the machine has already left. */
async function connectToMember(session: SshSession, node: Node): Promise<Machine | undefined> {
  const machine = await connectToNode(session, node);
  const { LocalNodeState, NodeID } = await machine.membership();
  if (LocalNodeState === 'inactive') return undefined;
  if (!NodeID) throw machine.error(`its identity cannot be checked, because its state is ${LocalNodeState}`);
  requireSameNode(machine, NodeID, node);
  return machine;
}

async function liveTasks(cluster: DaemonAddress, { ID }: Node) {
  const tasks = await fetchApi<Array<Task & { Spec: TaskSpec }>>(
    cluster,
    `/tasks?filters=${encodeURIComponent(JSON.stringify({ node: [ID] }))}`,
  );
  return tasks.filter(({ ServiceID, Status }) => ServiceID && !isTerminal(Status.State));
}
