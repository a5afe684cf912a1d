/** Chooses the nodes of replacements that do not exist yet. See `prepareReplacement`. */
import { conditionTypes, type Node, type Preparation, type Task } from '../../../model/index.ts';
import type { Transaction } from '../../../store/index.ts';
import {
  currentPreparation,
  isKnownToRun,
  lacksDownloads,
  needsExamination,
  replaceTask,
  slotRefOf,
  staysOnItsNode,
  withPreparation,
} from '../../replicas/tasks/index.ts';
import type { Candidate } from './candidate.ts';
import { isEligible } from './filters.ts';
import { type SchedulingPass, withChooser } from './place.ts';
import { Group, type Request } from './request.ts';

/**
 * Stores on each task where its replacement will go. The tasks count as stopping, and each choice counts for the next
 * one, so that the tasks of a drained node are spread as usual. Nothing stays reserved afterward.
 */
export function placeAhead(pass: SchedulingPass, candidates: readonly Task[]): Transaction[] {
  const { view, nodeSet, context } = pass;
  const requests = candidates.flatMap((task) => {
    const preparation = currentPreparation(view, task);
    return preparation?.State === 'requested' ? { task, preparation } : [];
  });
  try {
    for (const { task } of requests) nodeSet.syncAsStopping(view, task, context.now);
    return requests.map(({ task, preparation }) => {
      const node = chooseNode(pass, task, preparation.SpecVersion);
      return replaceTask(task, withPreparation(task, nextPreparation(pass, task, preparation, node)));
    });
  } finally {
    for (const { task } of requests)
      nodeSet.syncTask(view, task, task.ID, context.now, { nodes: false, capacity: false });
  }
}

function nextPreparation(
  { view }: SchedulingPass,
  task: Task,
  { SpecVersion, Since }: Preparation,
  node: Node | undefined,
): Preparation {
  if (node === undefined) return { State: 'done', SpecVersion, Since };
  const hasEverything = node.ID === task.NodeID && !lacksDownloads(view, task, SpecVersion);
  // The job that fetches also finds out whether the task listens.
  const needsJob = !hasEverything || needsExamination(view, view.get('service', task.ServiceID));
  const isSimulated = node.Description?.Engine?.EngineVersion === 'simulated';
  return { State: needsJob && !isSimulated ? 'fetching' : 'done', SpecVersion, Since, NodeID: node.ID };
}

/** Returns `undefined` if no node could take the replacement, even after the task has stopped. */
function chooseNode(pass: SchedulingPass, task: Task, specVersion: number): Node | undefined {
  const { view, nodeSet, context } = pass;
  const replacement = { ...task, Internal: { ...task.Internal, SpecVersion: specVersion } };
  const request = nodeSet.services.requestForTask(view, replacement);
  const own = task.NodeID && nodeSet.candidate(task.NodeID);
  if (request === undefined || !own || !isKnownToRun(view, task)) return undefined;
  // A node keeps the tasks that are tied to it while it reconnects, and in any condition, such as disk pressure.
  const requirements = { ...request.requirements, tolerated: conditionTypes };
  const isUsable = isEligible(own, { requirements }) || own.node.Status.State !== 'ready';
  if (slotRefOf(task).kind === 'node' || (isUsable && staysOnItsNode(view, task))) return own.node;

  const chosen = chooseByRank(pass, request, task) ?? (isEligible(own, request) ? own : undefined);
  if (chosen === undefined) return undefined;
  nodeSet.syncTask(view, undefined, task.ID, context.now, { nodes: false, capacity: false });
  nodeSet.assign(task.ID, chosen, request);
  return chosen.node;
}

function chooseByRank(pass: SchedulingPass, request: Request, task: Task): Candidate | undefined {
  return withChooser(pass, new Group(request), (chooser) => {
    const best = chooser.best();
    const previous = pass.nodeSet.previousNode(task.ID);
    return previous !== undefined && isEligible(previous, request) && chooser.prefer?.(previous) ? previous : best;
  });
}
