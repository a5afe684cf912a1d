import type { Static } from 'typebox';
import type { Instant, Random } from '../../base/index.ts';
import { type ClusterId, type NetworkId, type NodeId, newId } from '../ids.ts';
import {
  always,
  bool,
  duration,
  int,
  int64,
  list,
  map,
  pointer,
  string,
  stringEnum,
  struct,
  uint32,
  uint64,
} from '../json/schema.ts';
import type { InternalMeta, Meta } from '../meta.ts';

/** The UDP port for VXLAN traffic, unless `docker swarm init --data-path-port` sets another. */
export const DEFAULT_DATA_PATH_PORT = 4789;

/** Docker Swarm's default address pool, used if `swarm init` does not specify one. */
export const DEFAULT_ADDRESS_POOL: readonly string[] = ['10.0.0.0/8'];

/** Prefix length of the subnets that are allocated from the default address pool. */
export const DEFAULT_SUBNET_SIZE = 24;

/** The cluster's settings. `POST /swarm/update` replaces them all, whereas init merges them over the defaults. */
export const swarmSpecSchema = struct('Spec', {
  Name: string(),
  Labels: always(map(string())),
  Orchestration: always(struct('OrchestrationConfig', { TaskHistoryRetentionLimit: pointer(int64()) })),
  Raft: always(
    struct('RaftConfig', {
      SnapshotInterval: uint64(),
      KeepOldSnapshots: pointer(uint64()),
      LogEntriesForSlowFollowers: uint64(),
      ElectionTick: always(int()),
      HeartbeatTick: always(int()),
    }),
  ),
  Dispatcher: always(struct('DispatcherConfig', { HeartbeatPeriod: duration() })),
  CAConfig: always(
    struct('CAConfig', {
      NodeCertExpiry: duration(),
      ExternalCAs: list(
        struct('ExternalCA', {
          Protocol: always(string()),
          URL: always(string()),
          Options: map(string()),
          CACert: always(string()),
        }),
      ),
      SigningCACert: string(),
      SigningCAKey: string(),
      ForceRotate: uint64(),
    }),
  ),
  TaskDefaults: always(
    struct('TaskDefaults', { LogDriver: struct('Driver', { Name: string(), Options: map(string()) }) }),
  ),
  EncryptionConfig: always(struct('EncryptionConfig', { AutoLockManagers: always(bool()) })),
});
export type SwarmSpec = Static<typeof swarmSpecSchema>;

export const swarmInitRequestSchema = struct('InitRequest', {
  ListenAddr: string(),
  AdvertiseAddr: string(),
  DataPathAddr: string(),
  DataPathPort: uint32(),
  ForceNewCluster: bool(),
  Spec: swarmSpecSchema,
  AutoLockManagers: bool(),
  Availability: stringEnum('swarm.NodeAvailability', 'active', 'pause', 'drain'),
  DefaultAddrPool: list(string()),
  SubnetSize: uint32(),
});
export type SwarmInitRequest = Static<typeof swarmInitRequestSchema>;

export const swarmJoinRequestSchema = struct('JoinRequest', {
  ListenAddr: string(),
  AdvertiseAddr: string(),
  DataPathAddr: string(),
  RemoteAddrs: list(string()),
  JoinToken: string(),
  Availability: stringEnum('swarm.NodeAvailability', 'active', 'pause', 'drain'),
});
export type SwarmJoinRequest = Static<typeof swarmJoinRequestSchema>;

export const swarmUnlockRequestSchema = struct('UnlockRequest', { UnlockKey: string() });
export type SwarmUnlockRequest = Static<typeof swarmUnlockRequestSchema>;

/** A Ruche extension that is not part of the Docker API. */
export const backupRequestSchema = struct('BackupRequest', { Passphrase: string() });

/** What a cluster had when it reached `LEVEL_0_7`. It keeps that until a label says otherwise. */
export interface InheritedAccess {
  /** The names of the stacks that reach the metadata service. The services outside of stacks count as the stack with the empty name. */
  readonly MetadataStacks: readonly string[];
  /** The names of the services whose published ports serve IPv6 clients. */
  readonly Ipv6Services: readonly string[];
  /** The IDs of the services whose backups have only a dump. */
  readonly DumpServices?: readonly string[];
}

export interface ClusterInternal extends InternalMeta {
  /** The root CA's certificate and signing key in PEM format. The key is encrypted at rest and never exposed. */
  readonly RootCACert: string;
  /** Empty if only an external CA has the key. */
  readonly RootCAKey: string;
  readonly WorkerJoinToken: string;
  readonly ManagerJoinToken: string;
  /** Present while a root CA rotation is in progress. */
  readonly RootRotation?: RootRotation;
  /** The previous root CAs, newest first. */
  readonly FormerRoots?: readonly FormerRoot[];
  /** Removed nodes that may still have a valid manager certificate. */
  readonly FormerManagers?: readonly FormerManager[];
  /** `Spec.CAConfig.ForceRotate` at the last root CA rotation. A different value in the spec requests a rotation. */
  readonly LastForcedRotation?: number;
  /** The `SWMKEY-1-…` key. Present while autolock is enabled. */
  readonly UnlockKey?: string;
  /** The key of `signTask`. It never changes. */
  readonly LogKey?: string;
  /** Incremented by a restore and by force-new-cluster. Agents reject messages from an older epoch. */
  readonly Epoch: number;
  /** The feature level that all managers and all available workers support. It never decreases. */
  readonly FeatureLevel: number;
  /** It is absent in a cluster that was created with version 0.7 or later. */
  readonly InheritedAccess?: InheritedAccess;
  /** A Ruche version that supports `FeatureLevel`. */
  readonly FeatureVersion?: string;
  /** The leader's wall-clock time minus store time, in milliseconds. It changes when that clock is set. */
  readonly ClockOffsetMs?: number;
  /** Set when so many nodes are lost together that rescheduling is paused. It remains until the next pause. */
  readonly EvictionPause?: {
    /** The store time at which the first node was lost. */
    readonly Since: Instant;
    /** The store time until which tasks on the nodes lost after `Since` are not replaced. */
    readonly Until: Instant;
    /** The number of nodes that were lost, out of `Total`. */
    readonly Lost: number;
    readonly Total: number;
  };
  /** The VXLAN IDs of removed networks that cannot be reused yet. */
  readonly VxlanIdCooldowns?: readonly VxlanIdCooldown[];
}

/** The new root CA in PEM format, which already signs certificates. The tokens apply once the rotation completes. */
export interface RootRotation {
  readonly CACert: string;
  /** Empty if only an external CA has the key. */
  readonly CAKey: string;
  /** `CACert` cross-signed by the previous root, for nodes that only trust that root. */
  readonly CrossSignedCACert: string;
  readonly WorkerJoinToken: string;
  readonly ManagerJoinToken: string;
}

/** A previous root CA, in PEM format. It allows a node that missed a rotation to verify the next root. */
export interface FormerRoot {
  readonly CACert: string;
  /** The next root, cross-signed by this one. */
  readonly CrossSignedCACert: string;
}

/** A removed manager whose certificate stays valid until `Until`, a wall-clock time in milliseconds. */
export interface FormerManager {
  readonly ID: NodeId;
  readonly Until: Instant;
}

/** The VXLAN IDs of a removed network. They are reusable once it has no tasks and the store time `Until` has passed. */
export interface VxlanIdCooldown {
  readonly Network: NetworkId;
  /** Whether the removed network was the ingress network. */
  readonly IsIngress?: true;
  readonly Ids: readonly number[];
  /** The network's subnets. The allocator chooses them for a new network only if no other subnet is free. */
  readonly Subnets?: readonly string[];
  readonly Until: Instant;
}

/** The singleton object that describes the cluster. Its name is `default`. */
export interface Cluster extends Meta {
  readonly ID: ClusterId;
  readonly Spec: SwarmSpec;
  readonly TLSInfo: {
    readonly TrustRoot: string;
    readonly CertIssuerSubject: string;
    readonly CertIssuerPublicKey: string;
  };
  readonly RootRotationInProgress: boolean;
  readonly DefaultAddrPool: readonly string[];
  readonly SubnetSize: number;
  readonly DataPathPort: number;
  readonly Internal: ClusterInternal;
}

/** Generates a `LogKey` with about 256 bits of entropy. */
export const newLogKey = (random: Random): string => newId(random) + newId(random);

/** Returns the milliseconds to add to the current store time to get the time of day. */
export function clockOffsetMs(view: { cluster(): Cluster | undefined }): number {
  return view.cluster()?.Internal.ClockOffsetMs ?? 0;
}
