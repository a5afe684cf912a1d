import type { Node, NodeId, Task, TaskTemplate } from '../../../src/model/index.ts';
import type { Assign, Change, Changed, View } from '../../../src/store/index.ts';
import { brokenNodePlan } from '../plan/named-plans.ts';
import { withProbability } from '../virtual/index.ts';
import type { Bug } from './bug.ts';
import {
  mapCommits,
  mapReadNodes,
  mapReadTemplates,
  mapWrites,
  mapWrittenTasks,
  withoutLoop,
} from './loop-wrappers.ts';

/** Probability that an intermittent bug affects a decision. */
const BUG_PROBABILITY = 1 / 10;

function withoutMaxReplicas(template: TaskTemplate): TaskTemplate {
  const { MaxReplicas: _maxReplicas, ...Placement } = template.Spec.Placement ?? {};
  return { ...template, Spec: { ...template.Spec, Placement } };
}

function withoutMounts(template: TaskTemplate): TaskTemplate {
  const { Mounts: _mounts, ...ContainerSpec } = template.Spec.ContainerSpec ?? {};
  return { ...template, Spec: { ...template.Spec, ContainerSpec } };
}

function withoutHostPorts(template: TaskTemplate): TaskTemplate {
  const Ports = (template.EndpointSpec?.Ports ?? []).filter(({ PublishMode }) => PublishMode !== 'host');
  return { ...template, EndpointSpec: { ...template.EndpointSpec, Ports } };
}

/** Gives the task the first device of each kind, even if another task already has it. */
function withFirstDevice(task: Task): Task {
  if (task.GenericResources === undefined) return task;
  const GenericResources = task.GenericResources.map((resource) =>
    resource.NamedResourceSpec === undefined
      ? resource
      : { NamedResourceSpec: { ...resource.NamedResourceSpec, Value: 'a' } },
  );
  return { ...task, GenericResources };
}

/** Redirects some placements to a different node than the scheduler chose. */
function redirectPlacements(change: Change, view: View, shouldRedirect: () => boolean): Change {
  if (change.kind !== 'assign') return change;
  const nodes = [...view.list('node')];
  const placements = change.placements.map((placement): Assign['placements'][number] => {
    const index = nodes.findIndex(({ ID }) => ID === placement.nodeId);
    const next: Node | undefined = nodes[(index + 1) % nodes.length];
    return shouldRedirect() && next !== undefined ? { ...placement, nodeId: next.ID as NodeId } : placement;
  });
  return { ...change, placements };
}

function isTaskShutdownOrDeletion({ table, after }: Changed): boolean {
  return table === 'task' && (after === undefined || after.Status.State === 'shutdown');
}

/** Bugs in task placement and resource assignment. */
export const placementBugs: readonly Bug[] = [
  {
    name: 'ignored-volumes',
    description: 'the loops do not see the volumes that tasks mount',
    seams: () => ({ loops: mapReadTemplates(withoutMounts) }),
  },
  {
    name: 'stuck-tasks-stay',
    description: 'tasks are not moved away from a node that cannot start them',
    plan: brokenNodePlan,
    seams: () => ({ serviceLoops: withoutLoop('stuck-tasks') }),
  },
  {
    name: 'mistaken-labels',
    description: 'the loops treat every node as having the label disk=ssd',
    seams: () => ({
      loops: mapReadNodes((node) => ({
        ...node,
        Spec: { ...node.Spec, Labels: { ...node.Spec.Labels, disk: 'ssd' } },
      })),
    }),
  },
  {
    name: 'disabled-enforcer',
    description: 'tasks are not rechecked against constraints and resources when their node changes',
    emphasizedFaults: ['reduceResources'],
    seams: () => ({ serviceLoops: withoutLoop('enforce') }),
  },
  {
    name: 'ignored-max-replicas',
    description: 'the scheduler ignores the limit on replicas per node',
    seams: () => ({ loops: mapReadTemplates(withoutMaxReplicas) }),
  },
  {
    name: 'ignored-host-ports',
    description: 'the scheduler ignores host port conflicts',
    seams: () => ({ loops: mapReadTemplates(withoutHostPorts) }),
  },
  {
    name: 'double-device',
    description: 'every task gets the first device of a node',
    seed: 2,
    seams: () => ({ loops: mapWrittenTasks(withFirstDevice) }),
  },
  {
    name: 'wrong-node-assignment',
    description: 'a task is occasionally assigned to the node after the chosen one',
    seams: (random) => ({
      loops: mapWrites((change, view) =>
        redirectPlacements(change, view, () => withProbability(random, BUG_PROBABILITY)),
      ),
    }),
  },
  {
    name: 'leaked-reservations',
    description: 'the scheduler misses task shutdowns and deletions, so it never releases their resources',
    seams: () => ({
      serviceLoops: mapCommits('schedule', (commit) => ({
        ...commit,
        changes: commit.changes.filter((changed) => !isTaskShutdownOrDeletion(changed)),
      })),
    }),
  },
  {
    name: 'missed-node-changes',
    description: 'the scheduler misses node changes',
    seams: () => ({
      serviceLoops: mapCommits('schedule', (commit) => ({
        ...commit,
        changes: commit.changes.filter(({ table }) => table !== 'node'),
      })),
    }),
  },
];
