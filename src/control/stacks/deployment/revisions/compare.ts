/**
 * Compares a revision, which is one complete version of a stack, with the services that run now. A group is a set of
 * services that must run on one node.
 *
 * Store time is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */
import type { Instant } from '../../../../base/index.ts';
import {
  canarySize,
  desiredReplicas,
  equalCanonical,
  haveSameContainers,
  isEquivalentSpec,
  isJob,
  isScheduled,
  labelsKeepTasks,
  pinDigest,
  pinOf,
  projectFileVersions,
  type RevisionContent,
  type RevisionService,
  type Service,
  type ServiceAction,
  type ServiceSpec,
  serviceModeKind,
  withAutoscaledReplicas,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { hasSkippedRun } from '../../../replicas/state/index.ts';
import { isPaused } from '../../../replicas/tasks/index.ts';
import { nameOfSpec, servicesOfStack } from './lookup.ts';
import { versionsByVolume } from './project-files.ts';
import { assessService } from './readiness.ts';

/** What a deployment would do to one service. */
export interface ServiceChange {
  readonly name: string;
  readonly action: ServiceAction;
  /** Whether every task is new afterward. A change of the placement can replace some tasks although this is false. */
  readonly startsTasks: boolean;
  /** Why the service is written although it matches the revision. */
  readonly reason?: string;
  /**
   * Set if the tasks must restart because another service has put a different version of the project's files into a
   * volume that they share.
   */
  readonly hasOtherFiles?: true;
  /** Set if the service's tasks must move to the node of its group. A later step of the plan adds this. */
  readonly move?: GroupMove;
  /** The service as it runs now. It is absent if the service is created. */
  readonly live: Service | undefined;
  /** The service as the revision has it. It is absent if the service is removed. */
  readonly desired: RevisionService | undefined;
}

export interface GroupMove {
  readonly tasks: number;
  /** The hostnames of the nodes that the tasks leave. */
  readonly from: readonly string[];
  /** The hostname of the node to which they move. It is absent if the scheduler chooses the node. */
  readonly to: string | undefined;
}

export interface CompareOptions {
  /** The current store time. */
  readonly now: Instant;
  /** Whether jobs run. A rollback restores their specs without running them. */
  readonly runsJobs: boolean;
  /** The services that a partial deployment leaves out. They are not repaired if they have failed. */
  readonly kept?: ReadonlySet<string> | undefined;
}

/**
 * Compares the content of a revision with the live services of its stack. This is the only place that decides what a
 * deployment changes, so a plan cannot differ from the rollout.
 *
 * @returns The services of the revision in their order, and then those to remove.
 */
export function compareStack(
  view: View,
  stack: string,
  content: RevisionContent,
  options: CompareOptions,
): readonly ServiceChange[] {
  const liveServices = servicesOfStack(view, stack);
  const changes = new Map<string, ServiceChange>();
  const liveFiles = versionsByVolume(liveServices.values());
  for (const desired of content.Services) {
    const name = nameOfSpec(desired.Spec);
    let change = compareService(view, liveServices.get(name), desired, options);
    const volumes =
      change.action === 'none' && !isJob(desired.Spec)
        ? [...projectFileVersions(desired.Spec.TaskTemplate).keys()]
        : [];
    if (volumes.some((volume) => (liveFiles.get(volume)?.size ?? 0) > 1))
      change = { ...withNewTasks(change, 'the files of a shared directory change', options), hasOtherFiles: true };
    const trigger = desired.DependsOn.find(({ Service, Restart }) => Restart && changes.get(Service)?.startsTasks);
    changes.set(name, trigger ? withNewTasks(change, `${trigger.Service} restarts`, options) : change);
  }
  // A job runs when a service that waits for it changes. That service can be a job too, so dependents come first.
  for (const { Spec, DependsOn } of content.Services.toReversed()) {
    if (!changes.get(nameOfSpec(Spec))?.startsTasks) continue;
    for (const { Service, Condition } of DependsOn) {
      const job = Condition === 'completed' ? changes.get(Service) : undefined;
      if (job !== undefined) changes.set(Service, withNewTasks(job, `${Spec.Name} waits for it`, options));
    }
  }
  for (const [name, live] of liveServices)
    if (!changes.has(name)) changes.set(name, { name, action: 'remove', startsTasks: false, live, desired: undefined });
  return [...changes.values()];
}

/** Reports whether a stack has exactly the services of a revision, whatever the state of their tasks is. */
export function matchesRevision(view: View, stack: string, { Services }: RevisionContent): boolean {
  const live = servicesOfStack(view, stack);
  return (
    live.size === Services.length && Services.every((desired) => matches(live.get(nameOfSpec(desired.Spec)), desired))
  );
}

/** Reports whether a service has the spec and the image of a revision. A forced update is no difference. */
export function matches(live: Service | undefined, desired: RevisionService): boolean {
  return live !== undefined && isEquivalentSpec(live.Spec, specFor(live, desired)) && hasPin(live, desired);
}

/**
 * Reports whether a service has the spec and the image of a revision, but ignores the replica count of a service with a
 * canary. Its deployment can wait for hours for a promotion, and the service may be scaled meanwhile.
 */
export function matchesDuringDeployment(live: Service | undefined, desired: RevisionService): boolean {
  const Mode = live?.Spec.Mode;
  if (Mode === undefined || canarySize(desired.Spec) === undefined) return matches(live, desired);
  return matches(live, { ...desired, Spec: { ...desired.Spec, Mode } });
}

/**
 * Returns the spec of a revision with the `ForceUpdate` counter of the live service, plus `increment`. An autoscaled
 * spec also gets its replica count.
 */
export function specFor(live: Service, { Spec }: RevisionService, increment = 0): ServiceSpec {
  const { ForceUpdate: _revision, ...task } = Spec.TaskTemplate ?? {};
  const current = live.Spec.TaskTemplate?.ForceUpdate;
  const ForceUpdate = increment === 0 ? current : (Number(current ?? 0) + increment) % 2 ** 32;
  const spec = { ...Spec, TaskTemplate: { ...task, ...(ForceUpdate ? { ForceUpdate } : {}) } };
  return withAutoscaledReplicas(spec, desiredReplicas(live.Spec));
}

/**
 * Reports whether a service runs the exact image that a revision has pinned. A revision without a pin accepts any
 * image.
 */
export function hasPin(live: Service, { Pin }: RevisionService): boolean {
  const livePin = pinOf(live.Internal.Image);
  return Pin === undefined || (livePin !== undefined && pinDigest(livePin) === pinDigest(Pin));
}

function compareService(
  view: View,
  live: Service | undefined,
  desired: RevisionService,
  options: CompareOptions,
): ServiceChange {
  const subject = { name: nameOfSpec(desired.Spec), live, desired };
  if (options.kept?.has(subject.name)) return { ...subject, action: 'none', startsTasks: false };
  const mayStart = !isJob(desired.Spec) || (options.runsJobs && !isScheduled(desired.Spec));
  if (live === undefined) return { ...subject, action: 'create', startsTasks: mayStart };
  if (serviceModeKind(live.Spec) !== serviceModeKind(desired.Spec))
    return { ...subject, action: 'replace', startsTasks: mayStart };
  const spec = specFor(live, desired);
  if (!matches(live, desired)) {
    const keepsTasks =
      !isJob(spec) &&
      haveSameContainers(live.Spec, spec) &&
      labelsKeepTasks(live.Spec.Labels, spec.Labels) &&
      hasPin(live, desired);
    // The removal of a schedule runs no job either.
    return { ...subject, action: 'update', startsTasks: mayStart && !keepsTasks && !isScheduled(live.Spec) };
  }
  if (isPaused(live)) return { ...subject, action: 'update', startsTasks: true, reason: 'its last update is paused' };
  // Writing a job would run it, so a job gets new credentials only with its next run.
  const isSafeToWrite = !isJob(spec) || isScheduled(spec);
  const hasNewCredentials = isSafeToWrite && !equalCanonical(live.Internal.Credentials, desired.Credentials);
  const change: ServiceChange = hasNewCredentials
    ? { ...subject, action: 'update', startsTasks: false, reason: 'its registry credentials changed' }
    : { ...subject, action: 'none', startsTasks: false };
  if (options.runsJobs && hasSkippedRun(view, live, desired))
    return withNewTasks(change, 'it has not run since its rollback', options);
  if (assessService(view, live, options.now).state !== 'failed') return change;
  if (mayStart) return withNewTasks(change, 'it has failed', options);
  return { ...subject, action: 'update', startsTasks: false, reason: 'its failed run is discarded' };
}

function withNewTasks(change: ServiceChange, reason: string, { runsJobs }: CompareOptions): ServiceChange {
  if (change.startsTasks || isScheduled(change.desired?.Spec ?? {})) return change;
  if (!isJob(change.desired?.Spec ?? {})) return { ...change, action: 'restart', startsTasks: true, reason };
  return runsJobs ? { ...change, action: 'run', startsTasks: true, reason } : change;
}

/** Converts a live service to the form in which a revision stores it. */
export function asRevisionService({ Spec, Internal }: Service): RevisionService {
  const Pin = pinOf(Internal.Image);
  return { Spec, DependsOn: [], ...(Pin && { Pin }) };
}
