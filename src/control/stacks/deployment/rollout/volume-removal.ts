/** Removes the volumes of a stack on all nodes, for `ruche stack rm --volumes` and for previews. */
import { messageOf, Semaphore } from '../../../../base/index.ts';
import {
  isHostPath,
  type NodeId,
  nameOf,
  STACK_LABEL,
  type StoredStack,
  unmarkedNodesOf,
  VOLUME_CLAIM_LABEL,
  type VolumeReference,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import type { LeaderJob } from '../../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../../runtime/writes.ts';
import { hasVolumeHost } from '../../../volumes/records/index.ts';
import { stackKeys } from '../revisions/deployments.ts';
import { volumesUsedOutside } from '../revisions/stack-volumes.ts';
import { withNote } from './fail-deployment.ts';
import { storedLogLine } from './failure-log.ts';
import { withDeployment } from './progress.ts';

const MAX_CONCURRENT_NODES = 16;
/**
 * A node removes the containers of a stack a moment after their tasks have stopped, and their volumes are in use until
 * then. Together, the attempts take about half a minute, which also outlasts the reconnection after an election.
 */
const ATTEMPTS = 35;

export interface StackVolumeIo {
  list(
    nodeId: NodeId,
    withSizes: boolean,
    signal: AbortSignal,
  ): Promise<ReadonlyArray<{ Name: string; Stack?: string }>>;
  /** Moves a volume to the trash. It succeeds if the volume does not exist. */
  forget(nodeId: NodeId, volume: VolumeReference, deletesData: true, signal: AbortSignal): Promise<void>;
  /** Like `forget`, but it skips the trash. */
  deletePreviewVolume(nodeId: NodeId, volume: VolumeReference, signal: AbortSignal): Promise<void>;
}

export interface NodeVolumes {
  readonly nodeId: NodeId;
  readonly hostname: string;
  readonly isReady: boolean;
  readonly isDown: boolean;
  /** The names of the volumes that the cluster has recorded there. */
  readonly recorded: readonly string[];
  /**
   * Whether the node has a volume from before a failover or a restore, and does not know yet that it is outdated. Only the
   * record can tell it. Without that, a later deployment would take the volume for current data.
   */
  readonly hasOutdatedCopy: boolean;
  /** The names of the volumes that stay, even if they have the label of the stack. */
  readonly spared?: ReadonlySet<string>;
}

interface Removal {
  readonly stack: string;
  readonly nodes: readonly NodeVolumes[];
}

/**
 * Returns the nodes on which to remove a stack's volumes. Some volumes have no record, so all nodes are included. A
 * node that is down is included only if it has recorded data or an outdated copy.
 */
export function nodesWithVolumes(view: View, stack: string): NodeVolumes[] {
  const records = [...view.find('volumeRecord', 'stack', stack)];
  return [...view.list('node')].filter(hasVolumeHost).flatMap((node) => {
    const recorded = records.filter(({ NodeID }) => NodeID === node.ID).map(({ Name }) => Name);
    const { State } = node.Status;
    const hasOutdatedCopy = records.some(
      (record) => !isHostPath(record.Name) && unmarkedNodesOf(record).includes(node.ID),
    );
    if (State === 'down' && recorded.length === 0 && !hasOutdatedCopy) return [];
    const hostname = nameOf('node', node);
    return {
      nodeId: node.ID,
      hostname,
      isReady: State === 'ready',
      isDown: State === 'down',
      recorded: recorded.sort(),
      hasOutdatedCopy,
    };
  });
}

/** Removes the volumes on all nodes that respond, and returns each other node with its error, as in `node1 (reason)`. */
export async function emptyNodes(
  io: Pick<StackVolumeIo, 'list'>,
  { stack, nodes }: Removal,
  remove: StackVolumeIo['deletePreviewVolume'],
  signal: AbortSignal,
): Promise<string[]> {
  const permits = new Semaphore(MAX_CONCURRENT_NODES);
  // These labels make the node refuse a volume that belongs to anyone else.
  const Labels = { [STACK_LABEL]: stack, [VOLUME_CLAIM_LABEL]: 'true' };
  const empty = async ({ nodeId, isReady, recorded, spared }: NodeVolumes) => {
    if (!isReady) throw new Error('the node is not ready');
    const volumes = await io.list(nodeId, false, signal);
    const own = volumes.filter(({ Name, Stack }) => Stack === stack && !spared?.has(Name)).map(({ Name }) => Name);
    // Also send the recorded volumes that the node does not list, so that it drops the marks that it still has for
    // them.
    const missing = recorded.filter((name) => !volumes.some(({ Name }) => Name === name));
    for (const Name of [...own, ...missing]) await remove(nodeId, { Name, Labels }, signal);
  };
  const results = await Promise.allSettled(nodes.map((node) => permits.run(() => empty(node), signal)));
  return results.flatMap((result, at) =>
    result.status === 'rejected' ? `${nodes[at]?.hostname} (${messageOf(result.reason)})` : [],
  );
}

/** Returns the nodes on which the removal of an ordinary stack has work. It takes no data that anyone else has or uses. */
function nodesToEmpty(view: View, stack: string): NodeVolumes[] {
  const usedOutside = volumesUsedOutside(view, stack);
  const nodes = nodesWithVolumes(view, stack).map((node) => {
    // The label of a volume names the stack that has created it, which need not be the one whose data it has now.
    const records = [...view.find('volumeRecord', 'node', node.nodeId)];
    const foreign = records.filter(({ Stack }) => Stack !== undefined && Stack !== stack).map(({ Name }) => Name);
    // The directories of the host are not Ruche's to remove, so they keep their records.
    const recorded = node.recorded.filter((name) => !isHostPath(name) && !usedOutside.has(name));
    return { ...node, recorded, spared: usedOutside.union(new Set(foreign)) };
  });
  return nodes.filter(({ isDown, recorded, hasOutdatedCopy }) => !isDown || recorded.length > 0 || hasOutdatedCopy);
}

function awaitsRemoval(stack: StoredStack | undefined): stack is StoredStack {
  const { Phase, Result, VolumeRemoval } = stack?.Deployment ?? {};
  return Phase === 'cleanup' && Result === 'succeeded' && VolumeRemoval?.State === 'requested' && !stack?.Preview;
}

/**
 * Moves the volumes of each removed stack to the trash, once its tasks have stopped. If that has succeeded on all nodes,
 * the cleanup forgets the volumes. A key is the ID of a stack.
 */
export function volumeRemovalJob(io: StackVolumeIo): LeaderJob<Removal, string[]> {
  return {
    name: 'stack-volume-removal',
    timeoutMs: 600_000,
    backoff: { initialMs: 100, maxMs: 1_000 },
    concurrency: 4,
    ...stackKeys,
    input(view, id) {
      const stack = view.get('stack', id);
      if (!awaitsRemoval(stack)) return undefined;
      return { stack: stack.Spec.Name, nodes: nodesToEmpty(view, stack.Spec.Name) };
    },
    dueAt: () => 0,
    async perform({ stack, nodes }, signal) {
      const reachable = { stack, nodes: nodes.filter(({ isDown }) => !isDown) };
      const trash = (nodeId: NodeId, volume: VolumeReference) => io.forget(nodeId, volume, true, signal);
      const failures = await emptyNodes(io, reachable, trash, signal);
      if (failures.length > 0) throw new Error(failures.join(', '));
      return nodes.filter(({ isDown }) => isDown).map(({ hostname }) => `${hostname} (the node is down)`);
    },
    record(view, id, outcome) {
      const stack = view.get('stack', id);
      if (!awaitsRemoval(stack) || (outcome.kind === 'failed' && outcome.failures < ATTEMPTS)) return undefined;
      const Problems = outcome.kind === 'succeeded' ? outcome.result : [storedLogLine(messageOf(outcome.error))];
      const done = withDeployment(stack, { VolumeRemoval: { State: 'done', Problems } });
      if (Problems.length === 0) return putIfUnchanged('stack', withDeployment(done, { ForgetsVolumes: true }));
      return putIfUnchanged('stack', withNote(done, `Volumes may remain on ${Problems.join(', ')}.`));
    },
  };
}
