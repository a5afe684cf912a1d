/** Sealed, temporary copies of a stack with its data. All times are store times. See docs/design/clones.md. */
import type { Instant } from '../../base/index.ts';
import type { BackupSnapshot } from '../backup/kinds.ts';
import type { NodeId } from '../ids.ts';
import type { Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { EntryPoint, Regression, ReleaseBaseline } from '../release/release-checks.ts';
import type { ConfigSpec } from '../secret/config.ts';
import type { PayloadKind } from '../secret/payload.ts';
import type { ImagePin } from '../spec/image.ts';
import type { NetworkSpec } from '../spec/network.ts';
import type { RevisionService } from './revision.ts';

/** How long a clone outlives the last renewal by its client, in milliseconds. */
export const CLONE_LEASE_MS = 30_000;
/** The stack of a clone expires like a preview after this time, regardless of its record. */
export const MAX_CLONE_LIFETIME_MS = 7 * 86_400_000;

export const clonePurposes = ['exec', 'rehearsal', 'drill'] as const;
export type ClonePurpose = (typeof clonePurposes)[number];

/**
 * A `requested` clone has no nodes yet. It then goes through `preparing` and `deploying` for each stage. After a stage,
 * a drill is `checking`, and so is a rehearsal with entry points. The clone of an exec is `open`.
 */
const activeStates = ['requested', 'preparing', 'deploying', 'checking', 'open'] as const;
/**
 * An `inconclusive` clone cannot run, because it does not fit or does not work sealed. A `canceled` one was interrupted, as by the
 * loss of its node. `--yes` deploys a release after the former, so a fault that a repetition could avoid must be the latter.
 */
const endStates = ['passed', 'failed', 'inconclusive', 'canceled'] as const;
export const cloneStates = [...activeStates, ...endStates] as const;
export type CloneState = (typeof cloneStates)[number];
export type CloneOutcome = (typeof endStates)[number];

/**
 * - `data` restores the data, and starts the services on it.
 * - `release` deploys the release that is rehearsed.
 * - `control` runs the jobs of the running release after one of the new release has failed, to determine whether the seal is the cause.
 * - `dumps` loads the dumps of a backup whose files have passed a drill.
 */
export const cloneStageKinds = ['data', 'release', 'control', 'dumps'] as const;
export type CloneStageKind = (typeof cloneStageKinds)[number];

/** A sealed service. Its spec refers to the clone's networks, secrets and configs by name. */
export interface CloneService extends RevisionService {
  /** The name of the service that it is a copy of. */
  readonly Origin: string;
  /** Set if it must run to its end, as a job or a one-shot service. */
  readonly IsJob?: true;
  /** The routes and published ports of the original, if a rehearsal checks them. */
  readonly EntryPoints?: readonly EntryPoint[];
}

/** One deployment of a clone's stack. */
export interface CloneStage {
  readonly Kind: CloneStageKind;
  readonly Services: readonly CloneService[];
  readonly Snapshots: readonly BackupSnapshot[];
}

/** The copy of a secret or config. Its spec has data only if the original is not stored yet, as for a new release. */
export interface ClonePayload {
  readonly Kind: PayloadKind;
  readonly OriginID: string;
  readonly Spec: ConfigSpec;
}

export interface ClonePlan {
  readonly Stages: readonly CloneStage[];
  readonly Networks: readonly NetworkSpec[];
  readonly Payloads: readonly ClonePayload[];
}

/** The run of a job, a check or a service that has failed. `Service` is the name of the original. */
export interface CloneResult {
  readonly Service: string;
  readonly Kind: 'job' | 'service' | 'check';
  readonly Stage: CloneStageKind;
  readonly DurationMs?: number;
  /** It is absent after a success. It never has the output of a command. */
  readonly Failure?: string;
  /** The last lines of the output or the log. */
  readonly Output: readonly string[];
}

export interface RehearsedBuild {
  readonly Service: string;
  readonly Reference: string;
  readonly Pin: ImagePin;
}

/** The state of a rehearsal's requests to its entry points. */
export interface CloneComparison {
  /** When the requests of the current stage began. */
  readonly StartedAt: Instant;
  /** The findings of the last round. They may still go away. */
  readonly Regressions: readonly Regression[];
  /** How the running release has responded, by the name of the service in the clone. It is empty until the first stage has ended. */
  readonly Baselines: Readonly<Record<string, ReleaseBaseline>>;
}

export interface CloneStatus {
  readonly State: CloneState;
  /** The index of the stage that is being prepared, or that was deployed last. */
  readonly Stage: number;
  readonly StartedAt: Instant;
  /** It is set exactly if the state is an outcome. */
  readonly EndedAt?: Instant;
  /** Why the clone has not passed. */
  readonly Message?: string;
  readonly Snapshots: readonly BackupSnapshot[];
  /** Full sentences about what differs from the stack. */
  readonly Notes: readonly string[];
  readonly Results: readonly CloneResult[];
}

/** What a clone is for, and how far it has come. The record outlives the clone's stack, and then has the result. */
export interface Clone extends Meta {
  /** The result of `cloneId`. */
  readonly ID: string;
  readonly Spec: {
    /** The name of the clone's own stack. */
    readonly Name: string;
    readonly Stack: string;
    readonly Purpose: ClonePurpose;
    /** The original of the service in which an exec runs its command. */
    readonly Service?: string;
    /** It is absent for a scheduled drill, and for a request through a socket. */
    readonly User?: string;
    /** How long a stage may make no progress, in milliseconds. */
    readonly TimeoutMs?: number;
    /** An HTTP status that does not fail a rehearsal, because the user has declared it as intended. */
    readonly AcceptedStatus?: number;
    /** The fingerprint of the plan that is rehearsed, and those of its images that only a tag on one manager names. */
    readonly Release?: { readonly Fingerprint: string; readonly Builds: readonly RehearsedBuild[] };
  };
  readonly Status: CloneStatus;
  readonly Internal: InternalMeta & {
    /** The caller who was authorized for the data. No other operator may enter the clone. */
    readonly Principal?: string;
    /** The end of the lease. A clone without one ends by itself. */
    readonly ExpiresAt?: Instant;
    /** A drill gets it when its backup is known. It is deleted at the end, because it has credentials. */
    readonly Plan?: ClonePlan;
    /** The node of each service, by its name in the clone. The scheduler places the members of a replicated database. */
    readonly Nodes?: Readonly<Record<string, NodeId>>;
    readonly Comparison?: CloneComparison;
  };
}

export const cloneId = (name: string): string => `clone:${name}`;

export const isCloneOutcome = (state: CloneState): state is CloneOutcome => endStates.some((each) => each === state);

export const cloneKind: Kind<Clone, 'stack' | 'principal'> = {
  indexes: {
    stack: ({ Spec }) => Spec.Stack,
    principal: ({ Internal }) => Internal.Principal,
  },
};
