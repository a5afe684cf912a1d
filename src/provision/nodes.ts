import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { commandOf, type Node, SSH_LABEL, type Task, type TaskSpec } from '../model/index.ts';
import { machineError } from './errors.ts';
import type { Machine, SshSession } from './machine.ts';

export const nameOf = (node: Node): string => node.Description?.Hostname || node.ID;
export const isManager = (node: Node): boolean => node.Spec.Role === 'manager';
export const listNodes = (cluster: DaemonAddress) => fetchApi<Node[]>(cluster, '/nodes');
export const getNode = (cluster: DaemonAddress, name: string) =>
  fetchApi<Node>(cluster, `/nodes/${encodeURIComponent(name)}`);

/** Lists the tasks of a node, including those that have ended. */
export function listTasks(cluster: DaemonAddress, { ID }: Node): Promise<Array<Task & { Spec: TaskSpec }>> {
  return fetchApi(cluster, `/tasks?filters=${encodeURIComponent(JSON.stringify({ node: [ID] }))}`);
}

/** Replaces the fields of a node's spec that `change` returns. */
export async function updateNode(
  cluster: DaemonAddress,
  id: string,
  change: (node: Node) => Partial<Node['Spec']>,
): Promise<void> {
  const node = await getNode(cluster, id);
  await fetchApi(cluster, `/nodes/${id}/update?version=${node.Version.Index}`, {
    body: { ...node.Spec, ...change(node) },
  });
}

/** Returns why a node is not healthy, or `undefined` if it is. */
export function healthProblem(node: Node): string | undefined {
  if (node.Status.State !== 'ready') return `${nameOf(node)} is ${node.Status.State}`;
  if (isManager(node) && node.ManagerStatus?.Reachability !== 'reachable')
    return `${nameOf(node)} is not a reachable manager`;
  return undefined;
}

/** Connects to the machine that a node's label names. */
export async function connectToNode(session: SshSession, node: Node): Promise<Machine> {
  const target = node.Spec.Labels?.[SSH_LABEL];
  if (target !== undefined) return await session.connect(target);
  const command = commandOf({ Kind: 'set-node-label', Label: SSH_LABEL, Node: node.ID, Value: 'USER@HOST' });
  throw machineError(nameOf(node), `its SSH address is unknown; set it with: ${command}`);
}

/** Throws if the machine, which reports `actualId`, is another node. An address can be reused or mistyped. */
export function requireSameNode(machine: Machine, actualId: string | undefined, node: Node): void {
  if (actualId && actualId !== node.ID)
    throw machine.error(`it is not ${nameOf(node)}; correct that node's label ${SSH_LABEL}`);
}
