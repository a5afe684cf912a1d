import type { Static } from 'typebox';
import type { Instant } from '../../base/index.ts';
import type { ClusterId, NetworkId, NodeId } from '../ids.ts';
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
  struct,
  uint32,
  uint64,
  word,
} from '../json/schema.ts';
import type { InternalMeta, Meta } from '../meta.ts';

/** Where nodes take each other's packets of networks, unless `docker swarm init --data-path-port` names another port. */
export const DEFAULT_DATA_PATH_PORT = 4789;

/** Prefix length of the subnets that are allocated from the default address pool. */
export const DEFAULT_SUBNET_SIZE = 24;

/** The cluster's settings. `POST /swarm/update` replaces them whole; init merges what is given over the defaults. */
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
  Availability: word('swarm.NodeAvailability', 'active', 'pause', 'drain'),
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
  Availability: word('swarm.NodeAvailability', 'active', 'pause', 'drain'),
});
export type SwarmJoinRequest = Static<typeof swarmJoinRequestSchema>;

export const swarmUnlockRequestSchema = struct('UnlockRequest', { UnlockKey: string() });
export type SwarmUnlockRequest = Static<typeof swarmUnlockRequestSchema>;

/** Of our own, not Docker's. */
export const backupRequestSchema = struct('BackupRequest', { Passphrase: string() });

export interface ClusterInternal extends InternalMeta {
  /** PEM. The key signs node certificates; it is sealed with the log and never shown. */
  readonly RootCACert: string;
  readonly RootCAKey: string;
  readonly WorkerJoinToken: string;
  readonly ManagerJoinToken: string;
  /** Present while the root is being replaced. */
  readonly RootRotation?: RootRotation;
  /** Roots before this one, newest first. */
  readonly FormerRoots?: readonly FormerRoot[];
  /** Nodes that were removed and may still have the certificate of a manager. */
  readonly FormerManagers?: readonly FormerManager[];
  /** `Spec.CAConfig.ForceRotate` of the last change of the root: another number there asks for a new one. */
  readonly LastForcedRotation?: number;
  /** `SWMKEY-1-…`; present while managers lock what they keep on disk. */
  readonly UnlockKey?: string;
  /** Raised by restore and force-new-cluster; agents refuse what comes from an older one. */
  readonly Epoch: number;
  /** What the cluster may use: all managers, and the workers that are there, can do it. It never goes back. */
  readonly FeatureLevel: number;
  /** A version of Ruche that can do it. */
  readonly FeatureVersion?: string;
  /** So many nodes vanished together that what they ran is left there for a while; kept until the next time. */
  readonly Brake?: {
    /** Store time at which the first was lost … */
    readonly Since: Instant;
    /** … and until which tasks on nodes that were lost since then are not replaced. */
    readonly Until: Instant;
    /** Nodes that vanished, and that there were. */
    readonly Lost: number;
    readonly Of: number;
  };
  /** VXLAN ids of networks that were removed, and that no other network gets yet. */
  readonly RestingVxlanIds?: readonly RestingVxlanIds[];
}

/** The root to be; it signs already. All PEM but the tokens, which count from the end of the rotation on. */
export interface RootRotation {
  readonly CACert: string;
  readonly CAKey: string;
  /** `CACert` signed by the root before, for nodes that trust only that one. */
  readonly CrossSignedCACert: string;
  readonly WorkerJoinToken: string;
  readonly ManagerJoinToken: string;
}

/** Leads nodes that were away during a rotation from the root that they know to the one after it; PEM. */
export interface FormerRoot {
  readonly CACert: string;
  /** The root after this one, signed by this one. */
  readonly CrossSignedCACert: string;
}

/** It can show the certificate of a manager up to a wall time, ms. */
export interface FormerManager {
  readonly ID: NodeId;
  readonly Until: Instant;
}

/** They rest until no task of the network is left, and no shorter than up to a store time. */
export interface RestingVxlanIds {
  readonly Network: NetworkId;
  /** It was the network of published ports. */
  readonly IsIngress?: true;
  readonly Ids: readonly number[];
  readonly Until: Instant;
}

/** The one object that describes the cluster itself; its name is `default`. */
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
