/** What a plan needs apart from the store. The caller gathers all of it beforehand, so that planning does no I/O. */

import type {
  Author,
  ConfigSpec,
  NetworkSpec,
  NodeId,
  PayloadKind,
  RevisionContent,
  RevisionService,
  StackRequest,
  VolumeStep,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { type Fact, knownValues } from '../../../runtime/fact.ts';
import type { Note, WriteContext } from '../../../runtime/write-context.ts';
import type { Examinations } from '../comparison/examine.ts';
import type { HostState } from './placement/start-requirements.ts';
import type { ProposedRevision, RevisionContext } from './proposed-revision.ts';
import type { AcceptedRequest } from './request/accept-request.ts';
import type { ReplacedPassword } from './rollback/new-passwords.ts';
import type { DatabaseInputs } from './volumes/database-files.ts';
import { type VolumeInventory, volumesToLookUp } from './volumes/existing-volumes.ts';
import type { IgnoredHostPath } from './volumes/ignored-host-files.ts';
import { type AnonymousData, type ImagePaths, nameImplicitVolumes } from './volumes/implicit-volumes.ts';

export interface DeployRequest {
  readonly kind: 'deploy';
  /** The validated request. Its services have the image pins that the caller could resolve. */
  readonly accepted: AcceptedRequest;
  /** The request as the client sent it. A secret or config that it keeps from the running revision has no data here. */
  readonly sent: StackRequest;
}

interface RollbackRequest {
  readonly kind: 'rollback';
  readonly stack: string;
  /** The revision to roll back to. The default is the last one that succeeded and differs from what runs. */
  readonly revision?: number | undefined;
  /** Whether the volumes are restored from their pre-release snapshots. */
  readonly withData?: boolean | undefined;
  /** Whether the request undoes the removal of the stack. */
  readonly isFromTrash?: boolean | undefined;
  /** What returns too, although a rollback keeps it by default. Each is a `CODE:NAME`. */
  readonly accepted?: readonly string[] | undefined;
}

interface RemovalRequest {
  readonly kind: 'removal';
  readonly stack: string;
  /** Whether the records of the stack's volumes are deleted too. */
  readonly forgetsVolumes?: boolean | undefined;
  /** Whether the volumes go to the trash first. It implies the deletion of their records. */
  readonly removesVolumes?: boolean | undefined;
}

/** One stage of a clone, which the leader submits. Its services refer to the other objects by name. */
export interface CloneStageRequest {
  readonly kind: 'clone';
  readonly stack: string;
  readonly services: readonly RevisionService[];
  readonly networks: readonly NetworkSpec[];
  readonly payloads: Readonly<Record<PayloadKind, readonly ConfigSpec[]>>;
}

export type PlanRequest = DeployRequest | RollbackRequest | RemovalRequest | CloneStageRequest;

/** Who has sent a request, and what they may do. Each `authorize` function throws if they may not. */
export interface Caller extends Pick<RevisionContext, 'permissions' | 'visible'> {
  /** The user's name, as it appears in the history of the stack. */
  readonly user: string | undefined;
  /**
   * The caller as an author, which is recorded with the files and variables that the request supplies. It is undefined
   * for an administrator.
   */
  readonly author: Author | undefined;
  /**
   * Checks the requested networks. It runs before they are planned, because an error about a subnet would reveal the
   * networks of other stacks.
   */
  authorizeNetworks(specs: readonly NetworkSpec[]): void;
  /**
   * Checks the proposed revision. It must also cover `fallback`, the target of an automatic rollback, because the
   * rollout has no caller to ask.
   */
  authorizeRevision(proposed: ProposedRevision, fallback: RevisionContent | undefined): void;
}

/** Returns a caller who may do everything, such as the leader when it removes an expired preview. */
export function unrestrictedCaller(user?: string): Caller {
  const allow = () => undefined;
  const access = { permissions: undefined, visible: (view: View) => view };
  return { ...access, user, author: undefined, authorizeNetworks: allow, authorizeRevision: allow };
}

/** What the images and the nodes have reported about the volumes of a deployment. */
export interface VolumeInputs {
  /** What each service's image contains, by service name. */
  readonly images: ReadonlyMap<string, Fact<ImagePaths>>;
  /** The anonymous volumes that exist. The caller must have their nodes name them before it commits the plan. */
  readonly anonymous: readonly AnonymousData[];
  readonly inventory: VolumeInventory;
  readonly ignoredPaths?: readonly IgnoredHostPath[];
  /** The bytes in the stack's volumes by record ID. They are measured only if the deployment may bring its data together. */
  readonly sizes?: ReadonlyMap<string, number> | undefined;
}

/** What is known before a request has been authorized. The planning steps see nothing else. */
export interface RequestInputs extends WriteContext {
  readonly caller: Caller;
  /** How long the deployment may make no progress, in milliseconds. */
  readonly timeoutMs?: number | undefined;
  /**
   * What the images and the nodes have reported about volumes. Without it, anonymous and existing volumes are not
   * examined, which suits only a plan that is never committed.
   */
  readonly volumes?: VolumeInputs | undefined;
  /** The node that has received the request. It is the first choice for services that must share a host. */
  readonly localNode?: NodeId | undefined;
  /** The host paths and limits of the nodes that could be chosen for such services. */
  readonly hosts?: ReadonlyMap<NodeId, HostState> | undefined;
  /** What the caller has noticed while it gathered the inputs, such as a tag that it could not resolve. */
  readonly findings?: readonly Note[];
}

/** Adds what is known about the services that an authorized request changes. */
export interface PlanInputs extends RequestInputs {
  /**
   * How the running versions of the changed services behave, which is the result of `planBaselineExamination`. Without it,
   * the release is not compared with them.
   */
  readonly running?: Examinations | undefined;
  /** An HTTP status that does not fail the release, because the user has declared it as intended. */
  readonly acceptedStatus?: number | undefined;
  /** The moves or restores that come first. The caller has authorized them. A deployment needs one for each of its `dataMoves`. */
  readonly volumeSteps?: readonly VolumeStep[] | undefined;
  /** The releases in the images and the volumes of the databases that change. Without it, their data is not examined. */
  readonly databases?: DatabaseInputs | undefined;
  /** The passwords of this release that the databases already have. Its rollback keeps them. */
  readonly passwords?: readonly ReplacedPassword[] | undefined;
}

/** Returns the images that have been read, or `undefined` for a plan that reads none. The rule `unread-images` covers the others. */
export function readImages({ volumes }: RequestInputs): ReadonlyMap<string, ImagePaths> | undefined {
  return volumes && knownValues(volumes.images);
}

/**
 * Returns what the caller must ask the nodes in order to complete `VolumeInputs`: the anonymous volumes that current tasks may
 * have, and the names of the volumes and host paths that may have data which the
 * cluster does not track yet.
 *
 * @throws {RucheError} `stack-conflict` if a renamed service could lose the data in an anonymous volume.
 */
export function volumeQueries(
  view: View,
  accepted: AcceptedRequest,
  images: VolumeInputs['images'],
): { readonly anonymous: readonly AnonymousData[]; readonly names: readonly string[] } {
  const { services, anonymous } = nameImplicitVolumes(view, accepted, knownValues(images));
  const specs = services.map(({ Spec }) => Spec);
  return { anonymous, names: volumesToLookUp(view, accepted.stack, specs).map(({ mount }) => mount.name) };
}
