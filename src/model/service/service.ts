import type { Instant } from '../../base/index.ts';
import type { NetworkId, ServiceId, TaskId } from '../ids.ts';
import type { RouteTransfer } from '../ingress/serving.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { ReleaseCheck } from '../release/release-checks.ts';
import {
  digestOfReference,
  type ImagePin,
  imageReferenceOf,
  type PullCredentials,
  pinOf,
  type ServiceImage,
} from '../spec/image.ts';
import type { Run } from '../spec/run.ts';
import type { EndpointSpec, PortConfig, ServiceSpec } from '../spec/service-spec.ts';
import type { Timestamp } from '../timestamp.ts';
import { serviceModeKind } from './policies.ts';
import type { Rebalance } from './rebalance.ts';
import { acceptSchedule, type CronState, isScheduled } from './scheduled-job.ts';
import type { UpdateReason } from './update-reason.ts';

export type UpdateState =
  'updating' | 'paused' | 'completed' | 'rollback_started' | 'rollback_paused' | 'rollback_completed';

export interface UpdateStatus {
  readonly State: UpdateState;
  readonly StartedAt: Timestamp;
  readonly CompletedAt?: Timestamp;
  readonly Message: string;
  /** Read it with `updateReasonOf`. Whoever replaces `Message` also replaces this field. The API does not expose it. */
  readonly Reason?: UpdateReason;
}

export interface Endpoint {
  readonly Spec?: EndpointSpec;
  readonly Ports?: readonly PortConfig[];
  readonly VirtualIPs?: ReadonlyArray<{ readonly NetworkID: NetworkId; readonly Addr: string }>;
}

export interface ServiceInternal extends InternalMeta {
  /**
   * The Raft index of the spec that introduced the current task template. Together with the service ID, it identifies
   * the template. A later spec with the same template does not change it.
   */
  readonly SpecVersion: number;
  /** If the template was replaced and later restored, the Raft index of the spec that restored it. */
  readonly SpecRestoredAt?: number;
  /** The template version of `PreviousSpec`, used for rollback. */
  readonly PreviousSpecVersion?: number;
  readonly Credentials?: PullCredentials;
  readonly PreviousCredentials?: PullCredentials;
  /** The image that the tag in `Spec` is pinned to. */
  readonly Image?: ServiceImage;
  /** The same for `PreviousSpec`, so that a rollback restores the image and not only its name. */
  readonly PreviousImage?: ServiceImage;
  /** The digests that rollbacks have left, oldest first. `ruche.image.watch` does not deploy them again. */
  readonly RolledBackImages?: readonly string[];
  /** Why the last check of `ruche.image.watch` failed. */
  readonly ImageWatchError?: string;
  /** The spec was sent again after its rollout had failed or before it finished, which cleared `UpdateStatus`. */
  readonly SpecUnfinished?: true;
  /** A manual rollback saved a `PreviousSpec` whose rollout had failed or was unfinished. */
  readonly PreviousSpecUnfinished?: true;
  readonly SkippedRun?: SkippedRun;
  /** The progress of the current spec's rollout. A new spec starts a new rollout. */
  readonly Rollout?: Rollout;
  readonly Rebalance?: Rebalance;
  readonly Canary?: Canary;
  /** What the new tasks of a deployment must do before they are ready. Read it with `releaseCheckOf`. */
  readonly ReleaseCheck?: ReleaseCheck;
  /** Present while a host name or a path moves to or from this service. */
  readonly RouteTransfer?: RouteTransfer;
  readonly Run?: Run;
  /** Present exactly if the spec has a schedule. */
  readonly Cron?: CronState;
  /** Only an autoscaled service has it, and only once its replica count has changed or met an obstacle. */
  readonly Autoscale?: AutoscaleState;
}

/**
 * Tells the task loops that the write of the current spec has asked for no run, as a rollback or a rotation does. Whether
 * a version has ever run is a different fact, which is its `JobResult`. A scheduled job never has this field.
 *
 * - `iteration`: a job starts no task for its current iteration. Its next spec ends that.
 * - `keeps-tasks`: the completed tasks of a one-shot service stay in their slots, until its containers change.
 * - `no-tasks`: the same, but those tasks are gone, so the service has no slots.
 */
export type SkippedRun = 'iteration' | 'keeps-tasks' | 'no-tasks';

/** Limits the current spec to a few slots until it is promoted. All other slots run `PreviousSpec`. */
export interface Canary {
  readonly Slots: readonly number[];
  /** Set once these slots have been updated and monitored. */
  readonly IsWaiting?: true;
}

export interface ScalingDecision {
  /** The time of day. */
  readonly At: Instant;
  readonly From: number;
  readonly To: number;
  /** The figures behind the decision, such as `the average CPU usage is 140%, and the target is 70%`. */
  readonly Reason: string;
}

export interface AutoscaleState {
  /** The latest changes of the replica count, oldest first. */
  readonly Decisions: readonly ScalingDecision[];
  /** Why the service cannot get the replicas that it needs: it has its maximum, or its tasks report no usage. */
  readonly Obstacle?: 'max' | 'no-samples';
}

/** The rollout state that is persisted so that the failure ratio is counted across leader changes. */
export interface Rollout {
  /** The service's `Version.Index` when the spec was accepted. */
  readonly Version: number;
  /** The number of slots that needed updating when the rollout started. */
  readonly Slots: number;
  /** The number of slots of a replicated service that had no task on any node when the rollout started, if any. */
  readonly Surplus?: number;
  /** Set if a user has exempted this rollout from the availability budget. */
  readonly IsForced?: true;
  /** The tasks of this rollout that terminated before or during the monitor period. */
  readonly Failed: readonly TaskId[];
}

export interface Service extends Meta {
  readonly ID: ServiceId;
  readonly Spec: ServiceSpec;
  readonly PreviousSpec?: ServiceSpec;
  readonly Endpoint?: Endpoint;
  readonly UpdateStatus?: UpdateStatus;
  /** Only set for jobs. It identifies the current iteration, starting at 0. */
  readonly JobStatus?: {
    readonly JobIteration: { readonly Index: number };
    readonly LastExecution?: Timestamp;
  };
  readonly Internal: ServiceInternal;
}

/** Whether a service is a job, whose tasks run to completion. */
export function isJob(spec: ServiceSpec): boolean {
  const mode = serviceModeKind(spec);
  return mode === 'replicated-job' || mode === 'global-job';
}

/**
 * Starts the next iteration of a job whose spec was just accepted. Every accepted spec reruns a job, regardless of what
 * changed, unless it has or removes a schedule. Other services are returned unchanged.
 *
 * @param before The service before the update, or `undefined` if it is new.
 */
export function withNextJobIteration(service: Service, before: Service | undefined, now: Timestamp): Service {
  if (!isJob(service.Spec)) return service;
  const { Cron: state, SkippedRun: _skipped, ...Internal } = service.Internal;
  if (isScheduled(service.Spec)) {
    const Cron = acceptSchedule(service.Spec, before && state && { spec: before.Spec, state }, Date.parse(now));
    const JobStatus = { JobIteration: { Index: 0 }, ...before?.JobStatus };
    return { ...service, JobStatus, Internal: { ...Internal, Cron } };
  }
  const Index = before?.JobStatus === undefined ? 0 : before.JobStatus.JobIteration.Index + 1;
  // A user who removes a schedule wants fewer runs. The new iteration still stops the tasks of the last one.
  if (state !== undefined)
    return withSkippedRun(
      { ...service, JobStatus: { ...before?.JobStatus, JobIteration: { Index } }, Internal },
      'iteration',
    );
  return { ...service, JobStatus: { JobIteration: { Index }, LastExecution: now }, Internal };
}

export function withSkippedRun(service: Service, SkippedRun: SkippedRun): Service {
  return service.Internal.Cron === undefined ? { ...service, Internal: { ...service.Internal, SkippedRun } } : service;
}

/** Returns what the current spec of a service runs, whether the cluster pinned it or the client appended a digest. */
export function currentPinOf({ Spec, Internal }: Service): ImagePin | undefined {
  const Digest = digestOfReference(imageReferenceOf(Spec));
  return Digest === undefined ? pinOf(Internal.Image) : { Source: 'registry', Digest };
}

/** Returns the registry's digest that a service runs, if no manager has listed its images yet. */
export function unlistedDigestOf({ Spec, Internal }: Pick<Service, 'Spec' | 'Internal'>): string | undefined {
  if (Internal.Image === undefined) return digestOfReference(imageReferenceOf(Spec));
  const pin = pinOf(Internal.Image);
  return pin?.Source === 'registry' && pin.Images === undefined ? pin.Digest : undefined;
}
