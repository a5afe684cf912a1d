/** Changes to running services that need no new revision. See docs/design/deployments.md. */

import type { BackupSnapshot } from '../backup/kinds.ts';
import type { NodeId, ServiceId } from '../ids.ts';
import type { PayloadKind, Rotation } from '../secret/payload.ts';
import type { VolumeReference } from '../spec/volume-reference.ts';

export const operationKinds = ['restart', 'rotation', 'restore'] as const;

/** A service that an operation changes or watches. Its progress has the same name. */
export interface OperationMember {
  readonly ID: ServiceId;
  readonly Name: string;
  /** The members that must act first. */
  readonly DependsOn: ReadonlyArray<{ readonly Service: string; readonly Condition: 'healthy' | 'completed' }>;
  /** Set if the service is a job or a one-shot service that runs again, so its tasks must complete. */
  readonly MustComplete?: true;
  /** The version of the secret or config that the service had before a rotation. */
  readonly Previous?: { readonly ID: string; readonly Name: string };
  /** Set if no replica of the service worked before a rotation, so the new content cannot have broken it. */
  readonly WasDown?: true;
}

export interface RotationSubject {
  readonly Kind: 'rotation';
  readonly Payload: PayloadKind;
  /** The version with the new content. */
  readonly Successor: { readonly ID: string; readonly Name: string };
  readonly Replaced: ReadonlyArray<{ readonly ID: string; readonly Name: string }>;
  /**
   * What the successor records once the services have taken it. Until then it replaces nothing, so the stored revisions
   * still stand for the old content, and a rollback only has to undo the updates.
   */
  readonly Rotation: Rotation;
  /** The user wants the new content even if it breaks a service. */
  readonly SkipsRollback?: true;
}

export type OperationSpec = ({ readonly Kind: 'restart' | 'restore' } | RotationSubject) & {
  readonly Number: number;
  /** The stacks that accept no deployment while the operation is in progress. */
  readonly Stacks: readonly string[];
  /** Set if a member is in no stack. */
  readonly HasOutsiders?: true;
  readonly Members: readonly OperationMember[];
};

/** A volume operation that a deployment starts when it is its turn. It is planned again then, on the state of that time. */
export type VolumeStep = (
  | { readonly Kind: 'move'; readonly ServiceID: ServiceId }
  | {
      readonly Kind: 'restore';
      readonly Snapshots: readonly BackupSnapshot[];
      /** The stack that gets the data, if it is not the original one. */
      readonly Stack?: string;
      /** The volume that gets a single snapshot, if it is not the original one. */
      readonly Name?: string;
      /** The volumes that a dump replaces, if its replica has others too. */
      readonly Volumes?: readonly string[];
      /**
       * The service of this deployment that loads a dump. It and its dependencies start before the step, and the other
       * services after it. The step may affect any service of `Stack`, because those had no IDs when it was approved.
       */
      readonly Loader?: string;
      /** See `DumpSource`. */
      readonly IsInPlace?: true;
      /** The copies with the highest generations, if the store does not know those. */
      readonly Copies?: readonly BackupSnapshot[];
      /** The names of the volumes that the other steps restore. */
      readonly Companions?: readonly string[];
    }
) & {
  /** The node that gets the data. It is absent if a `Loader` takes the data where it runs. */
  readonly NodeID?: NodeId;
  /** What the user was authorized to affect. The step fails instead of going beyond that. */
  readonly Approved: { readonly ServiceIDs: readonly ServiceId[]; readonly Volumes: readonly VolumeReference[] };
};

/** The moves or restores that come before a deployment writes its services. The steps with a `Loader` are last. */
export interface VolumeSteps {
  readonly Remaining: readonly VolumeStep[];
  /** The volume operations that have been started, oldest first. */
  readonly Started: readonly string[];
  /** Set while the last of `Started` performs the first of `Remaining`. */
  readonly IsRunning?: true;
}

/** Returns the service that must run for the next step, if that loads a dump. */
export function nextLoader(steps: VolumeSteps | undefined): string | undefined {
  const step = steps?.Remaining[0];
  return step?.Kind === 'restore' ? step.Loader : undefined;
}
