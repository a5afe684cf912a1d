import type { Instant } from '../../base/index.ts';
import type { Remedy } from '../../commands/index.ts';
import { parentStackOf } from '../access/preview-name.ts';
import type { NodeId, ServiceId, TaskId } from '../ids.ts';
import type { HttpRoute } from '../ingress/routes.ts';
import { changedAttribute, type Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { ReleaseBaseline, ReleaseVerdict } from '../release/release-checks.ts';
import type { DataRollback, DataUpgrade, PreReleaseSnapshot, ReleaseSnapshot } from '../release/release-data.ts';
import type { PreviewSettings, PreviewState } from '../service/preview.ts';
import type { Timestamp } from '../timestamp.ts';
import type { JobResult } from './job-result.ts';
import type { OperationSpec, VolumeSteps } from './operation.ts';
import type { RevisionSource } from './source.ts';

/** The number of revisions that a stack keeps. */
export const KEPT_REVISIONS = 10;

/** An `adopted` revision records services that were created or changed by other means, such as `docker stack deploy`. */
export const revisionOrigins = ['deploy', 'rollback', 'adopted', 'removal'] as const;
export type RevisionOrigin = (typeof revisionOrigins)[number];

/**
 * The first two states are those of a deployment in progress. After `rolled-back`, the stack runs its previous revision.
 * After `failed` and `rollback-failed`, it may match no revision.
 */
export const deploymentStates = [
  'deploying',
  'rolling-back',
  'succeeded',
  'rolled-back',
  'failed',
  'rollback-failed',
] as const;
export type DeploymentState = (typeof deploymentStates)[number];

/**
 * What a deployment does to a service. `replace` removes it and creates it again, because its mode cannot be updated.
 * `restart` replaces its tasks although its spec is unchanged, and `run` is the same for a job.
 */
export const serviceActions = ['none', 'create', 'update', 'replace', 'restart', 'run', 'remove'] as const;
export type ServiceAction = (typeof serviceActions)[number];

/** A service is `waiting` until the deployment writes it, and then `rolling` until its tasks are ready. */
export const progressStates = ['waiting', 'rolling', 'done', 'failed'] as const;

export interface DeploymentFailure {
  /** The name of the service that failed. It is absent if the deployment was canceled. */
  readonly Service?: string;
  readonly Message: string;
  /** The task whose log shows the cause. */
  readonly TaskID?: TaskId;
}

/** The end of the log of the task that failed a deployment. The leader reads it before a rollback removes the task. */
export type FailureLog =
  /** The task is kept until the store time `WaitUntil`. */
  | { readonly State: 'requested'; readonly WaitUntil: Instant }
  | { readonly State: 'read'; readonly Lines: readonly string[] }
  | { readonly State: 'unavailable'; readonly Reason: string };

/** An entry of a stack's history. The specs are in the `StackRevision` with the same number. */
export interface RevisionRecord {
  readonly Number: number;
  readonly Origin: RevisionOrigin;
  /** It is absent if the request came through a socket, which has no users. */
  readonly User?: string;
  /** A rollback and an adopted revision have that of the revision that they derive from. */
  readonly Source?: RevisionSource;
  readonly CreatedAt: Timestamp;
  /** When its first task could start. The data may be this revision's from then on, although its deployment has not ended. */
  readonly RunsSince?: Timestamp;
  readonly EndedAt?: Timestamp;
  readonly State: DeploymentState;
  /** Set if the revision only prepares a service for `ruche run`. It is not a release, so a rollback undoes the one before it. */
  readonly IsSetup?: true;
  /** The revision that a manual rollback copied. */
  readonly CopyOf?: number;
  /** The revision that the stack returns to if this one fails. A first deployment and a manual rollback have none. */
  readonly RollbackTo?: number;
  /** The data of `RollbackTo`, from before this release changed anything. */
  readonly Snapshots?: readonly ReleaseSnapshot[];
  readonly Failure?: DeploymentFailure;
  /** What else the user should know about the result, as full sentences. */
  readonly Notes?: readonly string[];
  /** What the notes recommend. Clients get only those that would still be accepted. */
  readonly Remedies?: readonly Remedy[];
}

export const isRelease = ({ Origin, IsSetup }: RevisionRecord): boolean => Origin === 'deploy' && !IsSetup;

export interface ServiceProgress {
  readonly Name: string;
  readonly Action: ServiceAction;
  readonly State: (typeof progressStates)[number];
  /** The services that must act before a waiting service is written. */
  readonly WaitsFor?: readonly string[];
  /** What the service waits for, or why it failed. */
  readonly Message?: string;
  /** The task that the message is about. */
  readonly TaskID?: TaskId;
  /** The largest number of tasks that have run or completed so far. It never decreases, so a deployment must end. */
  readonly Ready: number;
  readonly Desired: number;
  /**
   * The `Version.Index` that a waiting service must still have. It is absent if the service must not exist, or if it is to
   * be removed and has given up its ports.
   */
  readonly Version?: number;
  /** The service that this deployment removed, whose tasks may still be stopping. */
  readonly RemovedID?: ServiceId;
  /** The routes of a service that was removed for a change of its mode. Their requests wait for its successor. */
  readonly AwaitedRoutes?: readonly HttpRoute[];
  /** The store time at which the service stopped waiting. Earlier task failures do not count against it. */
  readonly StartedAt?: Instant;
  /** Until this store time, tasks may exit without failing the release, because a dependency may not be up yet. */
  readonly RetriesUntil?: Instant;
  /** Set once a task may have opened the service's local volumes with an image that the rollback would replace. */
  readonly HasTouchedData?: true;
  /** Only a service that the release does not change has this: the number of its replicas that were already failing. */
  readonly FailingBefore?: number;
  /** What worked before the release, and must still work afterward. */
  readonly Baseline?: ReleaseBaseline;
}

/** A service of a failed release, which no later deployment has shown to work. */
export interface UnprovenService {
  readonly Name: string;
  /** Set if a failed release has written it. */
  readonly IsChanged?: true;
  /** What worked before that release. */
  readonly Baseline?: ReleaseBaseline;
  /** Set if the present deployment does not examine it, so that it stays unproven in any case. */
  readonly IsLeftOut?: true;
}

/** The state machine of a stack's newest revision. See docs/design/deployments.md. */
export interface Deployment {
  /** A rollback starts again with `rollout`. So does the check of the services that remain after a removal. */
  readonly Phase: 'rollout' | 'removal' | 'cleanup' | 'ended';
  /** The services in the order of their dependencies. They are frozen when a rollback starts. */
  readonly Services: readonly ServiceProgress[];
  /** The services that an automatic rollback restores or removes. */
  readonly Rollback?: readonly ServiceProgress[];
  /** The services that an earlier failed release has changed, and this one has not. An automatic rollback skips them. */
  readonly Leftovers?: readonly string[];
  /** What an earlier failed release had left in place when this deployment started. */
  readonly Unproven?: readonly UnprovenService[];
  /** How long the deployment may make no progress, in milliseconds. */
  readonly TimeoutMs: number;
  /** The store time of the last progress. It is absent while the deadline is suspended. */
  readonly ProgressAt?: Instant;
  /** The number of old tasks that were stopping at the last step. A change of it is progress. */
  readonly Stopping?: number;
  /** Set once the removed services have stopped. The others must keep working until this store time. */
  readonly MonitorUntil?: Instant;
  /** Set once all services are updated, if any of them has a baseline with entry points, or when a new task has errors. */
  readonly Verdict?: ReleaseVerdict;
  /** The same for the automatic rollback, once it has restored all services. This needs the feature level of version 0.8. */
  readonly RollbackVerdict?: ReleaseVerdict;
  /** Digests of the notes in its plan, which the next plan does not repeat. */
  readonly Notes?: readonly string[];
  /** The state in which the revision ends after the cleanup. */
  readonly Result?: DeploymentState;
  readonly FailureLog?: FailureLog;
  /** The pre-release snapshots. The stored field has an older name. */
  readonly Checkpoints?: readonly PreReleaseSnapshot[];
  readonly Data?: DataRollback;
  readonly VolumeSteps?: VolumeSteps;
  /** The remaining upgrades. They come after the volume steps and the snapshots. */
  readonly Upgrades?: readonly DataUpgrade[];
  /** Makes a removal move the stack's volumes to the trash, once its tasks have stopped. */
  readonly VolumeRemoval?: VolumeRemoval;
  /** Makes a removal forget where the volumes are, because the user has deleted them. */
  readonly ForgetsVolumes?: true;
}

export type VolumeRemoval =
  | { readonly State: 'requested' }
  /** Each problem names a node on which volumes may remain. The records then stay, so that the removal can be repeated. */
  | { readonly State: 'done'; readonly Problems: readonly string[] };

/** The node on which a replica last used a local volume. */
export interface StackVolumeLocation {
  readonly Name: string;
  readonly Service: string;
  readonly Slot: number;
  readonly NodeID: NodeId;
  readonly Hostname: string;
}

/** A stack that `ruche deploy` manages. Its services, networks, secrets and configs are those with its stack label. */
export interface StoredStack extends Meta {
  /** The result of `stackId`. */
  readonly ID: string;
  readonly Spec: { readonly Name: string };
  /** The last revision that ran completely. It is absent if none has since the stack's services were removed. */
  readonly Current?: number;
  /** The kept revisions, oldest first. It is never empty. */
  readonly History: readonly RevisionRecord[];
  /** The store time at which a manager last removed a revision early to free disk space, and the name of that manager. */
  readonly HistoryShortened?: { readonly At: Instant; readonly Manager: string };
  /** When a deployment last changed each login that the variables of a database declare, oldest first. */
  readonly LoginChanges?: ReadonlyArray<{ readonly Volume: string; readonly User: string; readonly At: Timestamp }>;
  /** The deployment of the last entry of `History`. */
  readonly Deployment: Deployment;
  /**
   * The first revision that was deployed with all its services. Earlier ones keep services of `docker stack deploy`, whose
   * anonymous volumes and host paths do not count as data.
   */
  readonly TracksDataSince?: number;
  /** The results of the stack's jobs and one-shot services, oldest first. Read them with `resultsOf`. */
  readonly JobResults?: readonly JobResult[];
  /** It is absent if previews of this stack have never been enabled. */
  readonly Previews?: PreviewSettings;
  /** It is set if this stack is a preview. Only such a stack is ever removed automatically. */
  readonly Preview?: PreviewState;
  /** It is set exactly for the objects in the table `operation`. See `StackOperation`. */
  readonly Operation?: OperationSpec;
  readonly Internal: InternalMeta;
}

/**
 * A restart, a rotation or a restore. It has the form of a stack with one deployment, so the same loop runs it. Its
 * services are its members, which can be in several stacks or in none. It has no stored revision, because each member
 * keeps its live spec, and its history has exactly one entry, with its state and its result.
 */
export interface StackOperation extends StoredStack {
  readonly Operation: OperationSpec;
}

/** Operations are numbered, so two that are decided on the same state conflict when they are committed. */
export const stackOperationId = (number: number): string => `operation:${number}`;

export const stackOperationKind: Kind<StackOperation> = { indexes: {} };

export const stackId = (name: string): string => `stack:${name}`;

export function isInProgress(state: DeploymentState): boolean {
  return state === 'deploying' || state === 'rolling-back';
}

export const stackKind: Kind<StoredStack, 'parent'> = {
  nameOf: (stack) => stack.Spec.Name,
  indexes: { parent: ({ Spec, Preview }) => Preview && parentStackOf(Spec.Name) },
  events: {
    attributes: ({ History: before }, { History: after }) => ({
      ...changedAttribute('revision', before.at(-1)?.Number.toString(), after.at(-1)?.Number.toString()),
      ...changedAttribute('state', before.at(-1)?.State, after.at(-1)?.State),
    }),
  },
  countInMetrics: true,
};

/** Returns the revision that describes the live services. A stack has no current one during its first deployment and its removal. */
export function liveRevisionOf({ Current, History }: StoredStack): number | undefined {
  return Current ?? History.findLast(({ Origin }) => Origin !== 'removal')?.Number;
}
