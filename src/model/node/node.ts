import type { Static } from 'typebox';
import type { Instant } from '../../base/index.ts';
import type { RucheVersion } from '../cluster/feature-level.ts';
import type { NodeId, TaskId } from '../ids.ts';
import { always, int64, list, map, string, stringEnum, struct } from '../json/schema.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import { genericResourceSchema } from '../spec/container-spec.ts';
import type { NetworkAttachment, TunnelKey } from '../spec/network.ts';
import type { NodeCondition } from './condition-types.ts';
import type { ProxyReport } from './proxy-report.ts';
import type { RuncReport } from './runc.ts';

export const nodeSpecSchema = struct('NodeSpec', {
  Name: string(),
  Labels: always(map(string())),
  Role: stringEnum('swarm.NodeRole', 'worker', 'manager'),
  Availability: stringEnum('swarm.NodeAvailability', 'active', 'pause', 'drain'),
});
export type NodeSpec = Static<typeof nodeSpecSchema>;
export type NodeRole = 'worker' | 'manager';

/** The description of its host that an agent sends when it opens a session. */
export const nodeDescriptionSchema = struct('NodeDescription', {
  Hostname: string(),
  Platform: always(struct('Platform', { Architecture: string(), OS: string() })),
  Resources: always(
    struct('Resources', {
      NanoCPUs: int64(),
      MemoryBytes: int64(),
      GenericResources: list(genericResourceSchema),
    }),
  ),
  Engine: always(
    struct('EngineDescription', {
      EngineVersion: string(),
      Labels: map(string()),
      Plugins: list(struct('PluginDescription', { Type: string(), Name: string() })),
    }),
  ),
  TLSInfo: always(
    struct('TLSInfo', { TrustRoot: string(), CertIssuerSubject: string(), CertIssuerPublicKey: string() }),
  ),
});
export type NodeDescription = Static<typeof nodeDescriptionSchema> & {
  /** Information for managers that is not exposed to clients. */
  readonly Internal?: {
    readonly Ranges?: readonly NodeRange[];
    /**
     * The host and port on which the node's manager listens, or would listen after a promotion. Other nodes use it to
     * find a manager whose address changed.
     */
    readonly ManagerAddr?: string;
    readonly Ruche?: RucheVersion;
    /** All memory of the machine, which sizes the daemon's heap. `Resources` has only the part that tasks can reserve. */
    readonly MachineMemoryBytes?: number;
    readonly DataPath?: DataPath;
    /**
     * The node's tunnel keys, with the preferred key first. Absent if the host has no WireGuard support, in which case
     * it cannot join encrypted networks.
     */
    readonly TunnelKeys?: readonly TunnelKey[];
    /** Published ports such as `tcp/22` that this node cannot publish, because a local process listens on them. */
    readonly ConflictingPorts?: readonly string[];
    /** Set if the node cannot join overlay networks and forwards its published ports by itself. */
    readonly OverlayUnsupported?: true;
    /** Set if the node has failed to separate the tasks on its Docker Engine's default bridge. */
    readonly BridgeUnfiltered?: true;
    /** Set while the node is low on disk space. It accepts no new tasks. */
    readonly DiskPressure?: DiskPressure;
    /** Set while the node's disk would be full within about a week. */
    readonly DiskGrowth?: DiskGrowth;
    /** What else the node cannot do. Read it with `conditionsOf`. */
    readonly Conditions?: readonly NodeCondition[];
    readonly UnreachablePeers?: UnreachablePeers;
    /** Set on an ingress node. A broken proxy is not a condition, because it does not affect the node's tasks. */
    readonly Proxy?: ProxyReport;
    /** Read it with `recordingErrorOf`. It is not a condition either. */
    readonly RecordingErrors?: RecordingErrors;
    /** Set if the node has a volume pool, whose snapshots can have holds. */
    readonly HasPool?: true;
    /** Set if the node has removed volumes in its trash, which expire only when the leader reviews them. */
    readonly HasTrash?: true;
    /** Set for an hour after the node has deleted copies for lack of space. It is `trash` if one of them was there. */
    readonly EarlyDeletion?: 'snapshots' | 'trash';
    /** What is wrong with the volume pool. It is not a condition, because tasks without snapshots are not affected. */
    readonly PoolProblem?: string;
    /** Names a file in the volume pool that a standby does not get as it is. The pool itself works. */
    readonly PoolWarning?: string;
    /** Set while the disk of the volume pool has failed, or is about to. */
    readonly PoolHealth?: PoolHealth;
    /** The `LeaseGrant` of each task whose lease the node has stored and enforces. */
    readonly LeaseGrants?: readonly string[];
    /** Set if the node cannot have a volume pool, because it has no btrfs or uses the Docker Engine. */
    readonly PoolUnsupported?: true;
    /** The host is shutting down, and the daemon waits for its standbys to take over. Read it with `isShuttingDown`. */
    readonly IsShuttingDown?: true;
    /** The node's paths below /dev. Read them with `unmetNeeds`, because the list is not complete. */
    readonly Devices?: readonly string[];
    readonly CdiAliases?: readonly CdiAlias[];
    /** Why the embedded engine runs all tasks without user namespaces. */
    readonly UserNamespaceObstacle?: string;
    /** The IDs of the services whose tasks have no user namespaces here, because one of their mounts cannot be idmapped. */
    readonly UnmappedServices?: readonly string[];
    /** The IDs of the services with running tasks that have no user namespaces, because the node had an obstacle when it created them. */
    readonly ServicesAwaitingUserNamespace?: readonly string[];
    /** The IDs of the services whose user namespaces share the quotas of the node's root, because they have `ulimits`. */
    readonly ServicesSharingQuotas?: readonly string[];
    /** The programs and kernel features that are too old, each as one line with its remedy. */
    readonly UnmetRequirements?: readonly string[];
    /** Read it with `runcWarning`. */
    readonly Runc?: RuncReport;
  };
};

/**
 * - `failing`: the pool still works, but it has counted I/O errors or corruption since the daemon started.
 * - `dead`: its test writes have failed or hung for `POOL_TIMEOUT_MS`, and not for lack of space.
 */
export type PoolHealth = 'failing' | 'dead';

/** How long the test writes to a volume pool must fail or hang until it counts as dead. */
export const POOL_TIMEOUT_MS = 10_000;

/** Limits the size of a node's description. Further tasks have their leases, but the managers do not rely on them. */
export const MAX_LEASE_GRANTS = 1_000;

/** This is more than the number of requirements that can be outdated. */
export const MAX_UNMET_REQUIREMENTS = 16;

/** Why a node fails to keep the logs of removed tasks, or to store its resource usage. Each value is one line. */
export interface RecordingErrors {
  readonly Logs?: string;
  readonly Usage?: string;
}

/** A second name of a CDI device, such as the UUID of a GPU. `Kind` and `Value` identify its generic resource. */
export interface CdiAlias {
  readonly Kind: string;
  readonly Value: string;
  readonly Alias: string;
}

/** The nodes that do not respond to a node's probes on the data path. The report never counts against those nodes. */
export interface UnreachablePeers {
  readonly Nodes: readonly NodeId[];
  /** Whether none of the probed nodes responds. */
  readonly ReachesNone: boolean;
}

/** The directory whose file system is nearly full. The free amount is omitted, because every change is a Raft write. */
export interface DiskPressure {
  readonly Path: string;
  readonly Resource: 'space' | 'inodes';
  /** The services that use most of that resource, largest first. The node measures them once the pressure has begun. */
  readonly Users?: readonly DiskUser[];
}

export interface DiskGrowth {
  /** A directory on the disk. */
  readonly Path: string;
  readonly HoursLeft: number;
  readonly BytesPerDay: number;
}

export const MAX_DISK_USERS = 5;

export interface DiskUser {
  readonly ServiceID: string;
  /** `containers` stands for their logs, and for the files that they have written outside volumes. */
  readonly Place: 'containers' | 'volumes';
  /** In bytes or in inodes, rounded to two significant digits. */
  readonly Amount: number;
}

/** The path that a node's overlay traffic takes to other nodes. */
export interface DataPath {
  /** Absent if it is the same as the node's advertised address. */
  readonly Address?: string;
  /** Set behind NAT, to the host's own address that the data path address is mapped to. */
  readonly PrivateAddr?: string;
  /** The MTU in bytes, if the host reports one. */
  readonly MTU?: number;
}

/** An address range that a host uses or routes, which cluster networks must not overlap. */
export interface NodeRange {
  /** The range in CIDR notation. */
  readonly Prefix: string;
  readonly Kind: 'address' | 'route';
  readonly Interface: string;
}

export type NodeState = 'unknown' | 'down' | 'ready' | 'disconnected';

export interface NodeStatus {
  readonly State: NodeState;
  readonly Message?: string;
  /** The agent's address as seen by the manager, without a port. */
  readonly Addr?: string;
}

export interface NodeInternal extends InternalMeta {
  /** The node's current role, as in its certificate. `Spec.Role` is the desired role. */
  readonly Role: NodeRole;
  /** Swarm stores `pending` after any update through its API, and Ruche does the same. */
  readonly Membership: 'accepted' | 'pending';
  /** The ID of the agent's newest session, until a manager detects that it has ended. */
  readonly SessionID?: string;
  /** The boot ID of the host that opened the last session. A clone of that host has a different one. */
  readonly BootID?: string;
  /** The manager that owns the session and is responsible for marking the node as down. */
  readonly SessionOwner?: NodeId;
  /** Set when the node has announced that it leaves the swarm. It can then be removed before it is marked down. */
  readonly HasLeft?: true;
  /** Set by the leader while the node's own report shows that its data path is broken. */
  readonly IsIsolated?: true;
  /** The store time in milliseconds at which the node was marked down. Its tasks are orphaned a day later. */
  readonly DownSince?: number;
  /** The store time of the first failed write to the node's volume pool. The leader sets it while that pool is dead. */
  readonly PoolDeadSince?: Instant;
  /** The tasks that have not confirmed their stop after the pool has died, and since when their leases are not renewed. */
  readonly RevokedLeases?: ReadonlyArray<{ readonly TaskID: TaskId; readonly At: Instant }>;
  /** The store time at which the node last reconnected after it was down or disconnected. */
  readonly ReturnedAt?: number;
  /** The address that a manager had before its present one, and the store time of the change. */
  readonly FormerManagerAddr?: { readonly Addr: string; readonly Until: Instant };
  /** The manager that marked the node down, and how many nodes it had lost at the time, including this one. */
  readonly MarkedDown?: {
    readonly By: NodeId;
    readonly LostCount: number;
    /** The daemon was seen to stop or to crash, so the host and its containers may well be running. */
    readonly HasLostDaemon?: true;
    /**
     * A store time at which the leader had already applied this state. No lease of the node counts from a later time.
     * It is set only for a node with leases or standbys.
     */
    readonly ObservedAt?: Instant;
  };
  /** The certificates that the node may present: the one in use, then a newer one that it has not presented yet. */
  readonly Certificates?: readonly NodeCertificate[];
  /** The wall-clock time in milliseconds at which the node's last manager certificate expires, whoever has it now. */
  readonly ManagerCertExpiry?: Instant;
  /** The `CertIssuerPublicKey` of the root CA from which the node must obtain a certificate. */
  readonly DesiredIssuer?: string;
  /** The node's own addresses in the ingress network and in each network in which it runs a task. */
  readonly Attachments?: readonly NodeAttachment[];
}

export interface NodeCertificate {
  /** The SHA-256 fingerprint in hex. */
  readonly Fingerprint: string;
  /** `ValidFrom` and `ValidUntil` are wall-clock times in milliseconds. */
  readonly ValidFrom: Instant;
  readonly ValidUntil: Instant;
}

export interface NodeAttachment extends NetworkAttachment {
  /** The store time since which the node has had no tasks in the network. It is detached after a grace period. */
  readonly IdleSince?: Instant;
}

export interface Node extends Meta {
  readonly ID: NodeId;
  readonly Spec: NodeSpec;
  readonly Description?: NodeDescription;
  readonly Status: NodeStatus;
  /** Set while the node is a Raft member. */
  readonly ManagerStatus?: {
    readonly Leader?: boolean;
    readonly Reachability: 'unknown' | 'unreachable' | 'reachable';
    readonly Addr: string;
  };
  readonly Internal: NodeInternal;
}

/** What one manager learned by calling another directly. */
export interface ManagerProbe {
  readonly node: Node;
  readonly state: 'has-leader' | 'no-leader' | 'unreachable';
}
