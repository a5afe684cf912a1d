import {
  conditionsOf,
  isSameImage,
  matchesConstraints,
  type Node,
  type NodeId,
  pinOf,
  type Service,
  type ServiceId,
  type Task,
  type TaskTemplate,
} from '../../../model/index.ts';
import type { Commit, View } from '../../../store/index.ts';
import { constraintsOf, isRolling } from '../../replicas/tasks/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';

/** It is longer than the node's own limit, so that the node's more detailed error is the one logged. */
export const PREFETCH_TIMEOUT_MS = 70 * 60_000;
/** Limits the load on the managers and on a registry. It is the number of blobs that one manager sends at a time. */
export const MAX_CONCURRENT_PREFETCHES = 32;

/** Resolves when a node has the images of these templates. */
export type PrefetchImages = (nodeId: NodeId, templates: readonly TaskTemplate[], signal: AbortSignal) => Promise<void>;

/**
 * Has all nodes of a rolling update fetch the new image at its start, instead of each when its turn comes. It stores no outcome: after
 * a failure, the node's new task fetches the image itself and reports any error. A key is `<service ID>/<node ID>`.
 */
export function imagePrefetchJob(prefetch: PrefetchImages): LeaderJob<{ nodeId: NodeId; template: TaskTemplate }> {
  return {
    name: 'image-prefetch',
    timeoutMs: PREFETCH_TIMEOUT_MS,
    backoff: { initialMs: 30_000, maxMs: 600_000 },
    concurrency: MAX_CONCURRENT_PREFETCHES,
    keys: (view) => [...view.list('service')].filter(isRollingOut).flatMap(({ ID }) => keysOfService(view, ID)),
    changedKeys,
    input(view, key) {
      const [serviceId, nodeId] = key.split('/') as [ServiceId, NodeId];
      const template = upcomingTemplates(view, nodeId).find(({ ServiceID }) => ServiceID === serviceId);
      return template && { nodeId, template };
    },
    dueAt: (_view, _key, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : undefined),
    perform: ({ nodeId, template }, signal) => prefetch(nodeId, [template], signal),
    record: () => undefined,
  };
}

/**
 * Returns the templates with a new image that rolling updates will probably run on a node, because it has tasks for them to replace.
 * The node may fetch these images, so the list leaves out a template whose constraints exclude the node.
 */
export function upcomingTemplates(view: View, nodeId: NodeId): TaskTemplate[] {
  const node = view.get('node', nodeId);
  if (!canPrefetch(node)) return [];
  const upcoming = new Set<TaskTemplate>();
  for (const { ServiceID, DesiredState, Internal } of view.tasksOfNode(nodeId)) {
    const service = view.get('service', ServiceID);
    if (DesiredState !== 'running' || !isRollingOut(service)) continue;
    const next = view.template(ServiceID, service.Internal.SpecVersion);
    // A tag without a pin is pulled again for each task, so fetching it early would save nothing.
    if (next === undefined || pinOf(next.Image) === undefined) continue;
    const isNewImage = !isSameImage(view.template(ServiceID, Internal.SpecVersion)?.Image, next.Image);
    if (isNewImage && matchesConstraints(constraintsOf(next.Spec), node)) upcoming.add(next);
  }
  return [...upcoming];
}

/**
 * The scheduler avoids a node that is paused or has a condition, so that node would probably never run the image. Under disk pressure,
 * it would even delete logs and trashed volumes to make up for the space.
 */
function canPrefetch(node: Node | undefined): node is Node {
  return node?.Status.State === 'ready' && node.Spec.Availability === 'active' && conditionsOf(node).length === 0;
}

function isRollingOut(service: Service | undefined): service is Service {
  return service !== undefined && isRolling(service);
}

/** Identifies the rollout that is in progress. Most writes to a service, such as those of its progress, do not change it. */
function rolloutOf(service: Service | undefined): string | undefined {
  return isRollingOut(service) ? `${service.Internal.SpecVersion} ${service.Internal.Image?.State}` : undefined;
}

function keysOfTask({ ServiceID, NodeID }: Task): string[] {
  return NodeID === undefined ? [] : [`${ServiceID}/${NodeID}`];
}

function keysOfService(view: View, id: ServiceId): string[] {
  return [...view.tasksOfService(id)].flatMap(keysOfTask);
}

function* changedKeys({ changes }: Commit, view: View): Iterable<string> {
  for (const changed of changes) {
    if (changed.table === 'service' && rolloutOf(changed.before) !== rolloutOf(changed.after))
      yield* keysOfService(view, changed.id as ServiceId);
    if (changed.table === 'node' && canPrefetch(changed.before) !== canPrefetch(changed.after))
      yield* [...view.tasksOfNode(changed.id as NodeId)].flatMap(keysOfTask);
    if (changed.table !== 'task' || changed.before?.DesiredState !== 'running') continue;
    const { before, after } = changed;
    const isOutdated = view.get('service', before.ServiceID)?.Internal.SpecVersion !== before.Internal.SpecVersion;
    if (isOutdated && after?.DesiredState !== 'running') yield* keysOfTask(before);
  }
}
