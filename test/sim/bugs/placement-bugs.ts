import type { Node, NodeId, Task, TaskTemplate } from '../../../src/model/index.ts';
import type { Assign, Change, Changed, View } from '../../../src/store/index.ts';
import { happens } from '../virtual/index.ts';
import type { Bug } from './bug.ts';
import { hearing, seeingNodes, seeingTemplates, without, writing, writingTasks } from './changed-loop.ts';

/** One in so many decisions is hit where a bug hits some only. */
const SOME = 1 / 10;

function withoutMaximum(template: TaskTemplate): TaskTemplate {
  const { MaxReplicas: _most, ...Placement } = template.Spec.Placement ?? {};
  return { ...template, Spec: { ...template.Spec, Placement } };
}

function withoutHostPorts(template: TaskTemplate): TaskTemplate {
  const Ports = (template.EndpointSpec?.Ports ?? []).filter(({ PublishMode }) => PublishMode !== 'host');
  return { ...template, EndpointSpec: { ...template.EndpointSpec, Ports } };
}

/** The task with the first device of its kind, whoever has that. */
function withFirstDevice(task: Task): Task {
  if (task.GenericResources === undefined) return task;
  const GenericResources = task.GenericResources.map((one) =>
    one.NamedResourceSpec === undefined ? one : { NamedResourceSpec: { ...one.NamedResourceSpec, Value: 'a' } },
  );
  return { ...task, GenericResources };
}

/** Assignments of which some lead to another node than was chosen. */
function misled(change: Change, view: View, isHit: () => boolean): Change {
  if (change.kind !== 'assign') return change;
  const nodes = [...view.list('node')];
  const places = change.places.map((place): Assign['places'][number] => {
    const at = nodes.findIndex(({ ID }) => ID === place.nodeId);
    const next: Node | undefined = nodes[(at + 1) % nodes.length];
    return isHit() && next !== undefined ? { ...place, nodeId: next.ID as NodeId } : place;
  });
  return { ...change, places };
}

function isEndOfTask({ table, after }: Changed): boolean {
  return table === 'task' && (after === undefined || after.Status.State === 'shutdown');
}

/** Bugs of where tasks are put, and of what they get there. */
export const placementBugs: readonly Bug[] = [
  {
    name: 'mistaken-labels',
    about: 'the loops take every node for one with the disk that services ask for',
    seams: () => ({
      loops: seeingNodes((node) => ({ ...node, Spec: { ...node.Spec, Labels: { ...node.Spec.Labels, disk: 'ssd' } } })),
    }),
  },
  {
    name: 'sleeping-enforcer',
    about: 'nobody looks whether tasks still fit a node that has changed',
    often: ['shrink'],
    seams: () => ({ serviceLoops: without('enforce') }),
  },
  {
    name: 'ignored-maximum',
    about: 'a node gets more tasks of a service than that allows',
    seams: () => ({ loops: seeingTemplates(withoutMaximum) }),
  },
  {
    name: 'ignored-host-ports',
    about: 'ports of nodes are given without a look at who has them',
    seams: () => ({ loops: seeingTemplates(withoutHostPorts) }),
  },
  {
    name: 'double-device',
    about: 'every task gets the first device of a node',
    seed: 2,
    seams: () => ({ loops: writingTasks(withFirstDevice) }),
  },
  {
    name: 'misled-assignments',
    about: 'now and then a task is assigned to the node behind the one that was chosen',
    seams: (random) => ({ loops: writing((one, view) => misled(one, view, () => happens(random, SOME))) }),
  },
  {
    name: 'unreturned-room',
    about: 'the scheduler does not hear that tasks were shut down or deleted: what they held is never free again',
    seams: () => ({
      serviceLoops: hearing('schedule', (commit) => ({
        ...commit,
        changes: commit.changes.filter((changed) => !isEndOfTask(changed)),
      })),
    }),
  },
  {
    name: 'unheard-nodes',
    about: 'the scheduler does not hear that nodes have changed',
    seams: () => ({
      serviceLoops: hearing('schedule', (commit) => ({
        ...commit,
        changes: commit.changes.filter(({ table }) => table !== 'node'),
      })),
    }),
  },
];
