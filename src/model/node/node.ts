import type { Static } from 'typebox';
import type { Instant } from '../../base/index.ts';
import type { NodeId } from '../ids.ts';
import { always, int64, list, map, string, struct, word } from '../json/schema.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { NetworkAttachment, TunnelKey } from '../network/network.ts';
import { genericResourceSchema } from '../service/container-spec.ts';

export const nodeSpecSchema = struct('NodeSpec', {
  Name: string(),
  Labels: always(map(string())),
  Role: word('swarm.NodeRole', 'worker', 'manager'),
  Availability: word('swarm.NodeAvailability', 'active', 'pause', 'drain'),
});
export type NodeSpec = Static<typeof nodeSpecSchema>;
export type NodeRole = 'worker' | 'manager';

/** What a machine says of itself when its agent opens a session. */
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
  /** What managers need to know and clients do not see. */
  readonly Internal?: {
    readonly Ranges?: readonly NodeRange[];
    /** Host and port at which the node's manager listens, or would if it had one: others learn from it where a manager went. */
    readonly ManagerAddr?: string;
    readonly Ruche?: RucheVersion;
    readonly DataPath?: DataPath;
    /** Of its tunnels, that to be used first; absent where the machine has no WireGuard, so that it can be in no encrypted network. */
    readonly TunnelKeys?: readonly TunnelKey[];
    /** Ports such as `tcp/22` that all other nodes publish: here a program listens there. */
    readonly KeptPorts?: readonly string[];
    /** It can be in no overlay network, and leads published ports by itself. */
    readonly LacksNetworks?: true;
  };
};

/** How a node's networks reach other nodes. */
export interface DataPath {
  /** Absent where it is the address by which others know the node. */
  readonly Address?: string;
  /** Bytes that a packet may have there, where the machine tells. */
  readonly MTU?: number;
}

/** What runs on a node, and the feature levels of clusters that it can take part in. */
export interface RucheVersion {
  readonly Version: string;
  readonly OldestLevel: number;
  readonly NewestLevel: number;
}

/** Addresses that a machine reaches or has by itself, so that no network of the cluster may have them. */
export interface NodeRange {
  /** In CIDR form. */
  readonly Prefix: string;
  readonly Kind: 'address' | 'route';
  readonly Interface: string;
}

export type NodeState = 'unknown' | 'down' | 'ready' | 'disconnected';

export interface NodeStatus {
  readonly State: NodeState;
  readonly Message?: string;
  /** The address that the manager sees the agent at, without port. */
  readonly Addr?: string;
}

export interface NodeInternal extends InternalMeta {
  /** What the node's certificate says now; `Spec.Role` is the wish. */
  readonly Role: NodeRole;
  /** Swarm stores `pending` after any update through its API; kept, see the behaviour reference 1.5. */
  readonly Membership: 'accepted' | 'pending';
  /** The newest session of the node's agent, as long as nobody found it to be over. */
  readonly SessionID?: string;
  /** Of the machine that opened its last session: a copy of that machine has another. */
  readonly BootID?: string;
  /** The manager that holds that session, and says when the node is lost. */
  readonly Holder?: NodeId;
  /** Store time, ms, at which the node was found to be down; its tasks are given up for lost a day later. */
  readonly DownSince?: number;
  /** The manager that found it to be down, and how many nodes that one missed at the time, this one included. */
  readonly Lost?: { readonly By: NodeId; readonly With: number };
  /** Those that the node may show: the one in use and, behind it, one that was issued since and not seen yet. */
  readonly Certificates?: readonly NodeCertificate[];
  /** Wall time, ms, at which the last certificate ends that was issued to it as a manager, whoever has it now. */
  readonly ManagerUntil?: Instant;
  /** `CertIssuerPublicKey` of the root of which the node was asked to get a certificate. */
  readonly WantedIssuer?: string;
  /** The node's own addresses in networks of which it runs a task, and in the ingress network. */
  readonly Attachments?: readonly NodeAttachment[];
}

export interface NodeCertificate {
  /** SHA-256, hex. */
  readonly Fingerprint: string;
  /** Wall time, ms, as the next. */
  readonly ValidFrom: Instant;
  readonly ValidUntil: Instant;
}

export interface NodeAttachment extends NetworkAttachment {
  /** Store time since which the node runs nothing there: it is kept for a while, then given up. */
  readonly IdleSince?: Instant;
}

export interface Node extends Meta {
  readonly ID: NodeId;
  readonly Spec: NodeSpec;
  readonly Description?: NodeDescription;
  readonly Status: NodeStatus;
  /** Set while the node is a member of the managers' log; joined with leadership when shown. */
  readonly ManagerStatus?: {
    readonly Leader?: boolean;
    readonly Reachability: 'unknown' | 'unreachable' | 'reachable';
    readonly Addr: string;
  };
  readonly Internal: NodeInternal;
}
