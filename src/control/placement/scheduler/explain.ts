import type { Instant } from '../../../base/index.ts';
import {
  conditionsOf,
  describeVolumes,
  desiredReplicas,
  isJob,
  type Node,
  type NodeCondition,
  type NodeId,
  type RevisionService,
  recordedMounts,
  type Service,
  type ServiceId,
  type Task,
  type VolumeLocation,
  volumeAffinityOf,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { blockingConditions, cachedToleratedConditions, isLive, newestOf } from '../../replicas/tasks/index.ts';
import {
  dataQueryOf,
  describeRecordProblem,
  findVolumeLocations,
  findVolumeRecord,
  locateData,
  locationOfRecords,
} from '../../volumes/records/index.ts';
import { AffinityCheck, locateInStore } from '../affinity/index.ts';
import { type Relations, relatedServices, relationsOf } from '../groups/index.ts';
import { Candidate, FAILURE_THRESHOLD } from './candidate.ts';
import { type FilterName, hasCapacity } from './filters.ts';
import { createEntry, failedAt, specKey } from './node-set.ts';
import { type Reason, rejectionReasons } from './reasons.ts';
import { type Request, requestKey, withTolerated } from './request.ts';
import { networkRequirements } from './requirements.ts';
import { ServiceStates } from './service-states.ts';

/** The result of evaluating a node for one more task of a spec. */
export interface NodeExplanation {
  readonly reasons: readonly Reason[];
  /** Number of active tasks on the node. `tasksOfService` counts those of this service. */
  readonly tasks: number;
  readonly tasksOfService: number;
  /** Number of recent failures of the spec on the node, counting only tasks that are still in the store. */
  readonly failures: number;
  /** Whether there are enough failures for the scheduler to prefer other nodes. */
  readonly isAvoided: boolean;
}

/**
 * Explains whether a node can take one more task of a spec at store time `now`, using only the store. Returns
 * `undefined` if the spec no longer exists. Scans the node's tasks.
 */
export function explainNode(
  view: View,
  node: Node,
  spec: { readonly serviceId: ServiceId; readonly specVersion: number },
  now: Instant,
): NodeExplanation | undefined {
  const template = view.template(spec.serviceId, spec.specVersion);
  if (template === undefined) return undefined;
  const candidate = new Candidate(node);
  const services = new ServiceStates();
  for (const task of view.tasksOfNode(node.ID)) {
    const entry = createEntry(view, task, services);
    if (entry !== undefined) candidate.reserve(entry);
    const at = failedAt(task, now);
    if (at !== undefined) candidate.recordFailure(specKey(task), at);
  }
  const request = services.requestForTemplate(view, template);
  const failures = candidate.recentFailures(requestKey(request), now);
  return {
    reasons: rejectionReasons(candidate, withAffinity(view, request)),
    tasks: candidate.activeTasks,
    tasksOfService: request.service.activeOn(candidate),
    failures,
    isAvoided: failures >= FAILURE_THRESHOLD,
  };
}

/** Returns the conditions of a node that matter to a task. */
export function conditionsAgainst(view: View, node: Node, task: Task): readonly NodeCondition[] {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  return template === undefined ? [] : blockingConditions(node, networkRequirements(view, template));
}

/**
 * Reports whether a node could take a task if it ran only those of its tasks that `remains` selects.
 *
 * @param tolerated The conditions to accept. By default, these are the ones that the scheduler accepts as a last resort.
 */
export function fitsOnNode(
  view: View,
  node: Node,
  task: Task,
  remains: (other: Task) => boolean,
  tolerated = conditionsOf(node).length === 0 ? [] : cachedToleratedConditions(view),
): boolean {
  const { candidate, services } = loadCandidate(view, node, remains);
  const request = services.requestForTask(view, task);
  if (request === undefined || rejectionReasons(candidate, withTolerated(request, tolerated)).length > 0) return false;
  const { affinity } = withAffinity(view, request, (other) => other.ID !== task.ID && remains(other));
  return affinity?.blocking(node) === undefined;
}

/** Reports whether a node without conditions could take `count` more tasks like this one, all at the same time. */
export function hasCapacityFor(view: View, node: Node, task: Task, count: number): boolean {
  if (!fitsOnNode(view, node, task, () => true, [])) return false;
  const { candidate, services } = loadCandidate(view, node, () => true);
  const request = services.requestForTask(view, task);
  for (let placed = 0; placed < count; placed++) {
    if (request === undefined || !hasCapacity(candidate, request)) return false;
    candidate.reserve({ request, active: true, generic: candidate.chooseGeneric(request.requirements) });
  }
  return true;
}

interface RejectionOptions {
  /** One entry for each task that has no node yet, but can run only on this one. Those that fit count as placed. */
  readonly expected?: readonly Service[];
  readonly ignored?: readonly FilterName[];
}

/**
 * Returns the first service for which a node could not take a task, if it had to take one for each entry of `services` together.
 * The affinity rules of services that refer to each other are not checked, because their tasks would all change places.
 */
export function findRejection(
  view: View,
  node: Node,
  services: readonly Service[],
  { expected = [], ignored = [] }: RejectionOptions = {},
): { readonly service: Service; readonly reasons: readonly Reason[] } | undefined {
  const { candidate, services: states } = loadCandidate(view, node, () => true);
  for (const [index, service] of [...expected, ...services].entries()) {
    const template = view.template(service.ID, service.Internal.SpecVersion);
    if (template === undefined) continue;
    const request = states.requestForTemplate(view, template);
    const relations = relationsOf(view, service);
    const related = relations === undefined ? [] : relatedServices(relations);
    const hasPartner = services.some(({ ID }) => ID !== service.ID && related.includes(ID));
    const allReasons = rejectionReasons(
      candidate,
      hasPartner || relations === undefined ? request : asArriving(view, request, relations),
    );
    const reasons = allReasons.filter(({ filter }) => !ignored.includes(filter));
    if (reasons.length === 0)
      candidate.reserve({ request, active: true, generic: candidate.chooseGeneric(request.requirements) });
    else if (index >= expected.length) return { service, reasons };
  }
  return undefined;
}

/** A group on one node follows its data, so its present node is no obstacle to a member that arrives with that data. */
function asArriving(view: View, request: Request, relations: Relations): Request {
  const groups = relations.groups.filter(({ topology }) => topology !== undefined);
  return { ...request, affinity: new AffinityCheck(view, { ...relations, groups }, locateInStore(view)) };
}

/** Bounds the work for a service with a huge number of replicas. */
const MAX_TRIAL_REPLICAS = 1_000;

/** Reports whether a node could run all replicas of some services, which need not exist yet, in place of their present tasks. */
export function fitsTogether(view: View, node: Node, services: readonly RevisionService[]): boolean {
  const replaced = new Set(services.flatMap(({ Spec }) => view.byName('service', Spec.Name ?? '')).map(({ ID }) => ID));
  const { candidate, services: states } = loadCandidate(view, node, ({ ServiceID }) => !replaced.has(ServiceID));
  for (const { Spec, Pin } of services) {
    const { Name = '', Labels = {}, TaskTemplate = {}, EndpointSpec = {} } = Spec;
    const request = states.requestForTemplate(view, {
      ServiceID: Name as ServiceId, // The trial only needs a distinct key.
      SpecVersion: 0,
      ServiceName: Name,
      ServiceLabels: Labels,
      Spec: TaskTemplate,
      EndpointSpec,
      ...(Pin && { Image: { State: 'pinned', Pin } }),
      Internal: { Revision: 0 },
    });
    const replicas = isJob(Spec) ? 1 : Math.min(desiredReplicas(Spec), MAX_TRIAL_REPLICAS);
    for (let placed = 0; placed < replicas; placed++) {
      if (rejectionReasons(candidate, request).length > 0) return false;
      if (!isJob(Spec))
        candidate.reserve({ request, active: true, generic: candidate.chooseGeneric(request.requirements) });
    }
  }
  return true;
}

function loadCandidate(view: View, node: Node, remains: (task: Task) => boolean) {
  const candidate = new Candidate(node);
  const services = new ServiceStates();
  for (const task of view.tasksOfNode(node.ID)) {
    const entry = remains(task) ? createEntry(view, task, services) : undefined;
    if (entry !== undefined) candidate.reserve(entry);
  }
  return { candidate, services };
}

/** Adds the state of the service's affinity rules to a request, counting only the tasks that `counts` selects. */
function withAffinity(view: View, request: Request, counts?: (task: Task) => boolean): Request {
  const service = view.get('service', request.service.id);
  const relations = service && relationsOf(view, service);
  if (relations === undefined) return request;
  return { ...request, affinity: new AffinityCheck(view, relations, locateInStore(view, counts)) };
}

/** A statement about the local volumes of a slot, and the node that it refers to. That node may have been removed. */
export interface VolumeExplanation {
  readonly nodeId: NodeId;
  readonly hostname: string;
  readonly slot: number;
  readonly text: string;
}

/** Explains where the data of a service's slots is, what their tasks wait for, and where moved tasks left data. */
export function explainVolumes(view: View, serviceId: ServiceId): readonly VolumeExplanation[] {
  const locations = findVolumeLocations(view, serviceId);
  const ofLocations = locations.flatMap((location) => {
    const { Slot: slot } = location;
    const at = ({ NodeID, Hostname }: { NodeID: NodeId; Hostname: string }, text: string) => ({
      nodeId: NodeID,
      hostname: Hostname,
      slot,
      text,
    });
    const task = newestOf([...view.tasksOfSlot(serviceId, slot)].filter(isLive));
    const notice = task?.Internal.VolumeNotice;
    const explanations = [at(location, `last ran here with ${describeVolumes(location.Volumes)}`)];
    if (notice?.Kind === 'moved') explanations.push(at(notice, notice.Message));
    if (task?.Status.State === 'pending')
      explanations.push(at(location, `task ${task.ID} is pending: ${task.Status.Err ?? task.Status.Message}`));
    for (const text of problemsAt(view, location)) explanations.push(at(location, text));
    return explanations;
  });
  const slotsWithLocation = new Set(locations.map(({ Slot }) => Slot));
  const firstTasks = [...view.tasksOfService(serviceId)].filter(
    (task) => isLive(task) && !slotsWithLocation.has(task.Slot) && task.Slot > 0,
  );
  return [...ofLocations, ...firstTasks.flatMap((task) => explainFollowedData(view, task))];
}

/** A task of a renamed service, or one that only reads, follows data that its slot has not written. */
function explainFollowedData(view: View, task: Task): VolumeExplanation[] {
  const query = dataQueryOf(view, task);
  if (recordedMounts(query.spec).length === 0 || volumeAffinityOf(query.spec) === 'none') return [];
  const data = locateData(view, query);
  const location = data.kind === 'anywhere' ? undefined : locationOfRecords(data.records);
  if (location === undefined) return [];
  const texts = [`needs ${describeVolumes(location.Volumes)} on this node`, ...problemsAt(view, location)];
  return texts.map((text) => ({ nodeId: location.NodeID, hostname: location.Hostname, slot: task.Slot, text }));
}

function problemsAt(view: View, { NodeID, Volumes }: VolumeLocation): string[] {
  const records = Volumes.flatMap((name) => findVolumeRecord(view, NodeID, name) ?? []);
  return records.flatMap((record) => describeRecordProblem(view, record) ?? []);
}
