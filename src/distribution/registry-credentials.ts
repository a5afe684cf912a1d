import { isRetryable } from '../base/index.ts';
import { clusterCredentials } from '../control/index.ts';
import type { Manager } from '../manager/index.ts';
import { type NodeId, type PullCredentials, pinOf, STACK_LABEL, type TaskId, taskStateOrder } from '../model/index.ts';
import { replicationError } from '../replication/index.ts';
import { type Peers, registryCredentials, rpcError } from '../rpc/index.ts';

type LoginSource = Pick<Manager, 'view' | 'readBarrier'>;

/**
 * Serves the cluster's registry logins. A node requests them at each pull, so it always has the latest token, and it gets
 * only the login for one of its own tasks.
 */
export function serveRegistryCredentials(peers: Peers, manager: () => LoginSource | undefined): void {
  peers.handleCall(registryCredentials, async ({ taskId }, { from: { nodeId } }) => {
    const local = manager();
    if (local === undefined) throw replicationError('manager-starting');
    const credentials = await credentialsOfTask(local, nodeId, taskId);
    return credentials === undefined ? {} : { registryAuth: credentials.RegistryAuth };
  });
}

interface CredentialsQuery {
  readonly nodeId: NodeId;
  readonly peers: Peers;
  readonly local: LoginSource | undefined;
  readonly others: readonly NodeId[];
}

/** Returns the cluster's credentials for the image of a task on this node. Rejects if no manager responds. */
export async function queryRegistryCredentials(
  { nodeId, peers, local, others }: CredentialsQuery,
  taskId: TaskId,
  signal: AbortSignal,
): Promise<PullCredentials | undefined> {
  if (local !== undefined) return await credentialsOfTask(local, nodeId, taskId);
  let lastError: unknown = rpcError('peer-unreachable', { reason: 'no manager is known to this node' });
  for (const target of others)
    try {
      const { registryAuth } = await peers.call(target, registryCredentials, { taskId }, { signal });
      return registryAuth === undefined ? undefined : { RegistryAuth: registryAuth };
    } catch (error) {
      if (!isRetryable(error)) throw error;
      lastError = error;
    }
  throw lastError;
}

async function credentialsOfTask(
  manager: LoginSource,
  nodeId: NodeId | undefined,
  taskId: TaskId,
): Promise<PullCredentials | undefined> {
  // A manager that is ahead of this one may have assigned the task.
  if (manager.view().get('task', taskId)?.NodeID === undefined) await manager.readBarrier();
  const view = manager.view();
  const task = view.get('task', taskId);
  if (task === undefined || nodeId === undefined || task.NodeID !== nodeId) return undefined;
  // A finished task stays in the history, and it must not keep its node supplied with new tokens.
  const hasEnded = taskStateOrder[task.Status.State] > taskStateOrder.running;
  const isUnwanted = taskStateOrder[task.DesiredState] >= taskStateOrder.shutdown;
  if (hasEnded || isUnwanted) return undefined;
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  // The name of an image from the cluster usually looks like one on Docker Hub, but it is never pulled.
  if (pinOf(template?.Image)?.Source === 'cluster') return undefined;
  const image = template?.Spec.ContainerSpec?.Image;
  return image === undefined ? undefined : clusterCredentials(view, template?.ServiceLabels?.[STACK_LABEL], image);
}
