import { formatList, unreachable } from '../../../base/index.ts';
import { rebuildsVolumes, type Service, type Task, type VolumeNotice } from '../../../model/index.ts';
import type { Precondition, View } from '../../../store/index.ts';
import { jobsToRepeat } from '../../replicas/state/index.ts';
import { PENDING_MESSAGE, put, specUnchanged, taskUnchanged, withDesiredState } from '../../replicas/tasks/index.ts';
import { type Decision, settled } from '../../runtime/worklist.ts';
import { unchanged } from '../../runtime/writes.ts';
import { areClaimsOutdated, effectiveSpec, hasOtherMember, hostnameOfData } from '../../volumes/records/index.ts';
import type { Candidate } from './candidate.ts';
import {
  assignWithVolumes,
  chargedFor,
  explainBlocked,
  noSuitableNode,
  PLACED_MESSAGE,
  type SchedulingPass,
  stayPending,
  withChooser,
} from './place.ts';
import { type Group, withTolerated } from './request.ts';
import { describeVolumePlan, MEMBER_POLL_MS, planVolumeAffinity, type VolumePlan } from './volume-affinity.ts';

const CLAIMS_POLL_MS = 100;

/** Schedules a task whose slot may have local volumes on some node, or records what the task waits for. */
export function placeWithVolumes(pass: SchedulingPass, group: Group, task: Task): Decision {
  const { nodeSet, context } = pass;
  const view = pass.boundView();
  const service = view.get('service', task.ServiceID);
  if (service === undefined) return settled;
  if (areClaimsOutdated(view, task, context)) return { transactions: [], recheckAt: context.now + CLAIMS_POLL_MS };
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
      return {
        transactions: [
          {
            preconditions: [taskUnchanged(task), ...plan.tasks.map(taskUnchanged)],
            changes: [
              put(withNotice(task, noticeOf('stop-first', view, service, plan))),
              ...plan.tasks.map((old) => put(withDesiredState(old, 'shutdown'))),
            ],
          },
        ],
      };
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

function placeAnywhere(
  pass: SchedulingPass,
  group: Group,
  task: Task,
  conditions: readonly Precondition[],
  moved?: VolumeNotice,
): Decision {
  const { context } = pass;
  const { candidate, chooser } = withChooser(pass, group, (chooser) => ({ candidate: chooser.best(), chooser }));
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
