/** The identity of data on a node. See docs/design/volumes.md. */
// A namespace import lets the bundler drop the unused builders, which the exported `Type` object would retain.
import * as Type from 'typebox';
import { type Instant, unreachable } from '../../base/index.ts';
import { COMMAND, commandOf, quoteCommand } from '../../commands/index.ts';
import type { NodeId, ServiceId } from '../ids.ts';
import { distinctKeys, type Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import { describeVolumes } from '../wording/index.ts';
import type { Branch } from './branches.ts';
import { formerPrimariesOf, holdersOf, type RecordPlaces, standbysOf, unmarkedNodesOf } from './copies.ts';
import { formatReplicaHostnames, type ReplicaHostname } from './replica-hostname.ts';
import type { KnownCopy } from './standby.ts';

/**
 * What a node must have before a task may use the volume.
 *
 * - `new`: nothing. No task is known to have run with it, so the node may create it.
 * - `unmarked`: a volume of that name. It was adopted, moved or restored, and the node has yet to note its ID.
 * - `marked`: the very volume for which the node has noted the ID.
 */
export const volumeStates = ['new', 'unmarked', 'marked'] as const;
export type VolumeState = (typeof volumeStates)[number];

/** Why a node does not have the data of a record. See `describeVolumeProblem`. */
export const volumeProblems = ['missing', 'replaced', 'superseded', 'diverged'] as const;
export type VolumeProblem = (typeof volumeProblems)[number];

/**
 * The highest generation that a record takes over from a node. It is half of the largest value that is valid in a
 * response, so later moves and restores can still raise a forged generation. Otherwise, every response of the volume's
 * next node would be invalid, and none of that node's volumes would be checked.
 */
export const MAX_ADOPTED_GENERATION = 2 ** 30;

/** A replica that writes to a volume. */
export interface VolumeClaim {
  readonly ServiceID: ServiceId;
  /** It is absent for a global service. */
  readonly Slot?: number;
  /** The replica has been assigned to the node, but has not run there. Its other claims stay until it has. */
  readonly IsPending?: true;
}

/** How the last claim of a volume has ended. */
export interface VolumeRelease {
  /**
   * - `unused`: the service was removed, or it no longer mounts the volume. The next service with that volume gets this copy.
   * - `surplus`: the service continued with fewer replicas. Other copies are used first.
   * - `left-behind`: the replica continued on another node without this data. No task follows it.
   */
  readonly Reason: 'unused' | 'surplus' | 'left-behind';
  readonly Slot?: number;
}

/** The mount of a volume that a deployment has named for an anonymous volume or for a `VOLUME` of the image has this label. */
export const IMPLICIT_VOLUME_LABEL = 'ruche.volume.implicit';

/** Who has last used an implicit volume. A Compose file does not name it, so a later deployment finds it by these fields. */
export interface VolumeOrigin {
  readonly Service: string;
  /** The image without its tag or digest. */
  readonly Repository: string;
  readonly Path: string;
}

/** The newest dump of a replica that writes to a volume or a host path. */
export interface LastDump {
  readonly ServiceID: ServiceId;
  /** The ID of the snapshot, or a prefix of it. */
  readonly SnapshotID: string;
  /**
   * Set if a stand-in has written the dump. No client could change the data until that server had stopped, which was at
   * this time of day, in milliseconds on the clock of the node.
   */
  readonly StoppedAt?: number;
}

/** The volume of another stack whose files a restore has copied. */
export interface CopySource {
  readonly Stack: string;
  readonly Volume: string;
}

/** One volume or host path with its own data. It outlives services and stacks. A node has at most one record for each name. */
export interface VolumeRecord extends Meta, RecordPlaces {
  readonly ID: string;
  /** The engine's name for the volume, with its templates expanded, or the absolute path of a host path. */
  readonly Name: string;
  /** Messages use it after the node has been removed. */
  readonly Hostname: string;
  readonly Stack?: string;
  /** The restores, imports and failovers that have discarded writes, oldest first. */
  readonly Branches?: readonly Branch[] | undefined;
  readonly State: VolumeState;
  readonly Claims: readonly VolumeClaim[];
  readonly Released?: VolumeRelease | undefined;
  /** Whether its last users had `ruche.volume.affinity=require`. Only a user can then make the cluster forget it. */
  readonly IsRequired: boolean;
  /** A deployment has declared it as external, so further replicas share it instead of getting their own copies. */
  readonly IsExternal?: true;
  readonly Origin?: VolumeOrigin;
  /** The hostnames of the deployed replicas that write or have written to it, oldest first. */
  readonly Hostnames?: readonly ReplicaHostname[];
  /** It is set until a replica has the data. */
  readonly CopiedFrom?: CopySource | undefined;
  /** The ID of the record whose data was given up for this one. */
  readonly Replaces?: string;
  /** While the record is `new`, the node sets aside any other data that it has under this name. */
  readonly StartsEmpty?: true;
  /** The newest snapshot of this data, whichever service has saved it. `Location` is its repository, and `At` is a store time. */
  readonly LastBackup?: { readonly Location: string; readonly Kind: 'files' | 'dump'; readonly At: Instant };
  readonly LastDump?: LastDump;
  /** Read it through `knownCopyOf`. */
  readonly KnownCopy?: KnownCopy;
  /** The data is in the node's pool, according to the last operation or check. */
  readonly IsPooled?: true | undefined;
  /** Its node has reported that the volume is network storage, although the services only name it. */
  readonly IsShared?: true | undefined;
  /** What the node has reported at its last check. */
  readonly Problem?: VolumeProblem | undefined;
  readonly Internal: InternalMeta;
}

/** Tells a node which data is expected under a name. It keeps a task from starting only if `IsRequired` is set. */
export interface ExpectedVolume
  extends Pick<VolumeRecord, 'ID' | 'Name' | 'Generation' | 'State' | 'IsRequired' | 'StartsEmpty'> {
  /** The task is about to load a dump, so it must initialize its data instead of waiting for other members. */
  readonly AwaitsDump?: true;
  /** The volume was network storage on the task's last node, so a local volume of that name would lack the data. */
  readonly IsShared?: true;
  /** If the node creates the volume, it does so in its pool. */
  readonly IsPooled?: true;
  /** The result of `formatReplicaHostnames`. The node stores it with the volume, and with each of its snapshots. */
  readonly Hostnames?: string;
}

export function expectedVolumeOf({
  ID,
  Name,
  Generation,
  State,
  IsRequired,
  StartsEmpty,
}: VolumeRecord): ExpectedVolume {
  return { ID, Name, Generation, State, IsRequired, ...(State === 'new' && StartsEmpty && { StartsEmpty }) };
}

/** Like `expectedVolumeOf`, for a manager's check of a volume, which also tells the node the hostnames that go with the data. */
export function checkedVolumeOf(record: VolumeRecord): ExpectedVolume {
  const { Hostnames } = record;
  return { ...expectedVolumeOf(record), ...(Hostnames && { Hostnames: formatReplicaHostnames(Hostnames) }) };
}

/** What a node has found in place of an expected volume. */
export interface VolumeCheck {
  readonly problem?: VolumeProblem;
  /**
   * The generation on the node, or that of the standby's copy if the volume has diverged from it. It is ahead of the
   * record's after an older state of the cluster has been restored.
   */
  readonly generation?: number;
  readonly isPooled?: true;
  /** The volume is network storage, so its data is not on the node. */
  readonly isShared?: true;
  /** The node cannot read the volume's mark, so it knows nothing about the data. It starts no task with that volume. */
  readonly isUnreadable?: true;
}

/** Returns what the managers know of the copy on a record's standby, unless that is about other data or from another epoch. */
export function knownCopyOf({ ID, Generation, KnownCopy }: VolumeRecord, epoch: number): KnownCopy | undefined {
  if (KnownCopy?.Epoch !== epoch) return undefined;
  const { recordId, generation } = KnownCopy.Entry;
  return recordId === ID && generation === Generation ? KnownCopy : undefined;
}

/** Returns the generation for the next data of a record. */
export function nextGenerationOf({ Generation, SkippedGeneration = 0 }: VolumeRecord): number {
  return Math.max(Generation, SkippedGeneration) + 1;
}

/** Returns the unique name of a record in the store. The store ignores the case of names, but engines do not. */
export function volumeRecordName(nodeId: NodeId, name: string): string {
  return `${nodeId}/${name.replaceAll(/[\p{Lu}^]/gu, '^$&')}`;
}

/** Returns the key of a claim's slot, which is the same as `slotKey` returns. */
export function claimKey({ NodeID }: Pick<VolumeRecord, 'NodeID'>, { ServiceID, Slot }: VolumeClaim): string {
  return Slot === undefined ? `${ServiceID}@${NodeID}` : `${ServiceID}#${Slot}`;
}

/** Says why a volume cannot be used, and what the user can do. `node` is a hostname or a phrase such as "this node". */
export function describeVolumeProblem(name: string, node: string, problem: VolumeProblem): string {
  const volume = describeVolumes([name]);
  const reset = commandOf({ Kind: 'accept-volume', Volume: name });
  switch (problem) {
    case 'missing':
      return `${volume} is missing on ${node}; restore it, mount its disk, or start without its data: ${reset}`;
    case 'replaced':
      return `${volume} on ${node} is not the one that had the data; restore a copy from ${quoteCommand({ Kind: 'search-snapshots', Name: name })}, or accept it as it is: ${reset}`;
    case 'superseded':
      return `${volume} on ${node} is an outdated copy from before a move or a restore; delete it with "${COMMAND.volumeRm}", choose the copy to use with ${quoteCommand({ Kind: 'use-copy', Volumes: [name], Node: 'NODE' })}, or accept it as it is: ${reset}`;
    case 'diverged':
      return `${volume} on ${node} lacks writes that its standby has, as after its disk was restored from an image; to choose the copy that continues, see: ${commandOf({ Kind: 'show-status' })}`;
    default:
      return unreachable(problem);
  }
}

export const volumeRecordKind: Kind<
  VolumeRecord,
  'volume' | 'node' | 'unmarked' | 'formerPrimary' | 'standby' | 'holder' | 'stack' | 'service' | 'slot' | 'hostname'
> = {
  nameOf: ({ NodeID, Name }) => volumeRecordName(NodeID, Name),
  indexes: {
    volume: ({ Name }) => Name,
    node: ({ NodeID }) => NodeID,
    unmarked: (record) => distinctKeys(unmarkedNodesOf(record)),
    formerPrimary: (record) => distinctKeys(formerPrimariesOf(record)),
    standby: (record) => distinctKeys(standbysOf(record)),
    holder: (record) => distinctKeys(holdersOf(record)),
    stack: ({ Stack }) => Stack,
    service: ({ Claims }) => distinctKeys(Claims.map(({ ServiceID }) => ServiceID)),
    slot: (record) => distinctKeys(record.Claims.map((claim) => claimKey(record, claim))),
    hostname: ({ Hostnames }) => distinctKeys(Hostnames?.map(({ Hostname }) => Hostname)),
  },
  requiredFields: Type.Object({ Name: Type.String(), NodeID: Type.String(), Claims: Type.Array(Type.Object({})) }),
};
