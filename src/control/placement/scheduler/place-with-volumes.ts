import { formatList, unreachable } from '../../../base/index.ts';
import { rebuildsVolumes, type Service, type Task, type VolumeNotice } from '../../../model/index.ts';
import type { Precondition, View } from '../../../store/index.ts';
import { jobsToRepeat } from '../../replicas/state/index.ts';
import {
  asUnprepared,
  isDirty,
  newestOf,
  PENDING_MESSAGE,
  prepareReplacement,
  replaceTask,
  specUnchanged,
  stopAndReplace,
  taskUnchanged,
  withPreparation,
} from '../../replicas/tasks/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { type Decision, settled } from '../../runtime/worklist.ts';
import { allOf, unchanged } from '../../runtime/writes.ts';
import { areClaimsOutdated, effectiveSpec, hasOtherMember, hostnameOfData } from '../../volumes/records/index.ts';
import type { Candidate } from './candidate.ts';
import { hasCapacity, isEligible } from './filters.ts';
import {
  assignWithVolumes,
  chargedFor,
  chosenCandidate,
  explainBlocked,
  noSuitableNode,
  PLACED_MESSAGE,
  type SchedulingPass,
  stayPending,
  withChooser,
} from './place.ts';
import { type Group, withTolerated } from './request.ts';
import { nodesWithStackData } from './stack-data.ts';
import { describeVolumePlan, MEMBER_POLL_MS, planVolumeAffinity, type VolumePlan } from './volume-affinity.ts';

const POLL_MS = 100;

/** Schedules a task whose slot may have local volumes on some node, or records what the task waits for. */
export function placeWithVolumes(pass: SchedulingPass, group: Group, task: Task): Decision {
  const { nodeSet, context } = pass;
  const view = pass.boundView();
  const service = view.get('service', task.ServiceID);
  if (service === undefined) return settled;
  if (areClaimsOutdated(view, task, context)) return { transactions: [], recheckAt: context.now + POLL_MS };
  const plan = planVolumeAffinity(view, {
    service,
    task,
    request: withTolerated(group.request, pass.tolerated),
    candidateOf: (id) => nodeSet.candidate(id),
    now: context.now,
  });
  if (plan === undefined) return placeAnywhere(pass, group, withNotice(task, undefined), [specUnchanged(service)]);
  switch (plan.kind) {
    case 'stay':
      return assign(pass, group, withNotice(task, undefined), plan.candidate, []);
    case 'await-stop':
      // Every stop-first update passes through this state, so it is not reported as an error.
      return { transactions: stayPending(task, { Message: describeVolumePlan(view, plan) }, context) };
    case 'stop-first':
      return stopPredecessors(view, service, task, plan, context);
    case 'await-node': {
      const notice = noticeOf('waiting', view, service, plan);
      const status = { Message: PENDING_MESSAGE, Err: notice.Message };
      return { transactions: stayPending(withNotice(task, notice), status, context), recheckAt: plan.until };
    }
    case 'follow-host':
    case 'move': {
      // The task must not move if its node returns, or if affinity becomes required, before this commits.
      const node = view.get('node', plan.location.NodeID);
      const conditions = [specUnchanged(service), ...(node === undefined ? [] : [unchanged('node', node)])];
      const notice = noticeOf('moved', view, service, plan);
      return plan.kind === 'move'
        ? placeAnywhere(pass, group, task, conditions, notice)
        : assign(pass, group, withNotice(task, notice), plan.candidate, conditions);
    }
    default:
      return unreachable(plan);
  }
}

/** Stops the old tasks of a start-first update to make room, once their node has what the new task needs. */
function stopPredecessors(
  view: View,
  service: Service,
  task: Task,
  plan: Extract<VolumePlan, { kind: 'stop-first' }>,
  context: LoopContext,
): Decision {
  const old = newestOf(plan.tasks.filter((each) => isDirty(view, service, each)));
  const preparation = prepareReplacement(view, service, old, context.now);
  if (preparation.state === 'waiting') return { transactions: preparation.writes, recheckAt: context.now + POLL_MS };
  if (preparation.state === 'failed' && old !== undefined) {
    const rejection = replaceTask(task, asUnprepared(task, preparation, context));
    return { transactions: [allOf([rejection, replaceTask(old, withPreparation(old, undefined))])] };
  }
  const successor = withNotice(task, noticeOf('stop-first', view, service, plan));
  const changes = stopAndReplace(view, { service, cause: 'choice', replaced: plan.tasks, successor }, context);
  return { transactions: [{ preconditions: [taskUnchanged(task), ...plan.tasks.map(taskUnchanged)], changes }] };
}

function placeAnywhere(
  pass: SchedulingPass,
  group: Group,
  task: Task,
  conditions: readonly Precondition[],
  moved?: VolumeNotice,
): Decision {
  const { context } = pass;
  const { best, chooser } = withChooser(pass, group, (chooser) => ({ best: chooser.best(), chooser }));
  const candidate = chosenCandidate(pass, task, group.request) ?? besideStackData(pass, group, task) ?? best;
  const view = pass.boundView();
  if (
    candidate !== undefined &&
    rebuildsVolumes(effectiveSpec(view, task)) &&
    hasOtherMember(view, task, candidate.node)
  ) {
    const status = {
      Message: PENDING_MESSAGE,
      Err: noSuitableNode('it needs a node without the data of another replica'),
    };
    return chargedFor(pass, chooser, {
      transactions: stayPending(task, status, context),
      recheckAt: context.now + MEMBER_POLL_MS,
    });
  }
  if (candidate !== undefined)
    return chargedFor(pass, chooser, assign(pass, group, withNotice(task, moved), candidate, conditions));
  group.blocked = explainBlocked(pass, group, chooser, false);
  const location = moved === undefined ? '' : `; the task's data is on ${moved.Hostname}`;
  const Err = `${noSuitableNode(group.blocked.text)}${group.blocked.advice}${location}`;
  return chargedFor(pass, chooser, { transactions: stayPending(task, { Message: PENDING_MESSAGE, Err }, context) });
}

/** Returns a node with other data of the task's stack, if one can take the task. `AffinityChooser` does that for a service with rules. */
function besideStackData(pass: SchedulingPass, { request }: Group, { ServiceID }: Task): Candidate | undefined {
  const service = pass.view.get('service', ServiceID);
  if (service === undefined || pass.relationsOf(ServiceID) !== undefined) return undefined;
  const candidates = nodesWithStackData(pass.boundView(), [service]).flatMap((id) => pass.nodeSet.candidate(id) ?? []);
  return candidates.find((candidate) => isEligible(candidate, request) && hasCapacity(candidate, request));
}

function assign(
  pass: SchedulingPass,
  { request }: Group,
  task: Task,
  candidate: Candidate,
  conditions: readonly Precondition[],
): Decision {
  const all = [...conditions, ...pass.pendingReleases.preconditions(candidate, request)];
  return { transactions: [assignWithVolumes(pass, task, candidate, request, PLACED_MESSAGE, all)] };
}

/** The notice is stored in the task, so it must stay short. */
const MAX_NAMED_JOBS = 5;

function noticeOf(Kind: VolumeNotice['Kind'], view: View, service: Service, plan: VolumePlan): VolumeNotice {
  const { NodeID, Volumes } = plan.location;
  const Hostname = hostnameOfData(view, plan.location);
  const jobs = plan.kind === 'move' ? jobsToRepeat(view, [service]) : [];
  const advice = jobs.length === 0 ? '' : `; ${formatList(jobs.slice(0, MAX_NAMED_JOBS))} may have to run again`;
  return {
    Kind,
    ServiceName: service.Spec.Name ?? '',
    NodeID,
    Hostname,
    Volumes,
    Message: describeVolumePlan(view, plan) + advice,
  };
}

function withNotice(task: Task, notice: VolumeNotice | undefined): Task {
  const { VolumeNotice: _previous, ...internal } = task.Internal;
  return { ...task, Internal: notice === undefined ? internal : { ...internal, VolumeNotice: notice } };
}
