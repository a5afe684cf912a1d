import type { Clock, Log, Random } from '../base/index.ts';
import type { LogDriver } from '../model/index.ts';
import type { AddressPool } from '../network/index.ts';
import type { Schedule } from '../rpc/index.ts';

/** The settings that a node reads. The daemon's configuration extends them. */
export interface NodeConfig {
  readonly socket: string;
  /** Holds persistent data: the cluster state, images and volumes. Its mode is 0700. */
  readonly stateDirectory: string;
  /** Holds data that does not survive a reboot: sockets and container runtime state. */
  readonly runDirectory: string;
  /** This node's name in the swarm. If empty, the host's name is used. */
  readonly hostname: string;
  /** The resources that tasks may reserve on this node. 0 means everything that the host has. */
  readonly offerCpus: number;
  readonly offerMemoryBytes: number;
  /**
   * Other resources that tasks may reserve, in the format of Docker's `node-generic-resources` (`gpu=UUID1`, `ssd=4`).
   * If empty, the engine's values are used.
   */
  readonly nodeGenericResources: readonly string[];
  /** The directories with CDI specifications, in ascending order of priority. */
  readonly cdiDirectories: readonly string[];
  readonly engine: 'embedded' | 'docker';
  /** The embedded engine's runtime for tasks with user namespaces. `auto` means crun if the host has a supported one. */
  readonly taskRuntime: 'auto' | 'runc' | 'crun';
  readonly dockerSocket: string;
  /** What a container gets when it mounts `/var/run/docker.sock`: Ruche's API, or the host's file at that path. */
  readonly dockerSocketMount: 'ruche' | 'host';
  readonly insecureRegistries: readonly string[];
  readonly registryMirrors: readonly string[];
  /** Loopback, link-local and other restricted servers (`host:port`) and CIDR ranges that registry requests may reach. */
  readonly registryAllowedAddresses: readonly string[];
  readonly preferLocalImages: boolean;
  /** The argument of `defaultPidsLimit`. */
  readonly taskPidsLimit: number;
  /** The node is under disk pressure while its free space is below both limits. A limit of 0 turns this off. */
  readonly diskPressurePercent: number;
  readonly diskPressureBytes: number;
  /** The btrfs mount for volumes with snapshots. If empty, they are in a file in the state directory. */
  readonly volumePool: string;
  /** The free space that the pool's file keeps while the disk has room. With 0, that depends on the disk. */
  readonly volumePoolFreeBytes: number;
  /** An image directory shared by the daemons on this host. If empty, images are in the state directory. */
  readonly sharedImages: string;
  /**
   * A file whose content changes when this host restarts, for hosts that share a kernel with others. If empty, only the
   * kernel's boot ID is used.
   */
  readonly bootIdFile: string;
  /** The directory that bind mounts get in place of `/srv`, for hosts that share a file system with others. It may be empty. */
  readonly srvDirectory: string;
  readonly labels: readonly string[];
  /** The addresses or subnets at which ports are published, besides loopback. If empty, all addresses are used. */
  readonly publishAddresses: readonly string[];
  /** Further addresses of the cloud's metadata service, besides the well-known ones. */
  readonly metadataAddresses: readonly string[];
  /** The program and the arguments that route the floating address to this node. If empty, ARP does that. */
  readonly ingressTakeoverCommand: readonly string[];
  /** The network of a standalone container that names none, on the embedded engine. */
  readonly defaultNetwork: 'bridge' | 'none';
  /** The ranges from which the embedded engine's bridge networks get their subnets. If empty, built-in ones are used. */
  readonly localAddressPools: readonly AddressPool[];
  /** The log driver of containers that name none, on the embedded engine. */
  readonly logDriver: LogDriver | 'none';
  /** The default options of containers that use `logDriver`. */
  readonly logOptions: Readonly<Record<string, string>>;
  /** The limits for the logs of removed tasks. 0 bytes keeps none. The age is a Go duration, such as `168h`. */
  readonly logRetentionBytes: number;
  readonly logRetentionAge: string;
  /** The size to which the embedded engine reduces its build cache after a build. */
  readonly buildCacheBytes: number;
  /** The memory that builds may use, or 0 for half of the node's memory. */
  readonly buildMemoryBytes: number;
  readonly logLevel: 'error' | 'warn' | 'info' | 'debug';
}

/** The value of `buildCacheBytes` or `logRetentionBytes` that derives the limit from the size of the disk. */
export const SHARE_OF_DISK = -1;

/** Time, randomness and scheduling. A node reads them only through this interface, so that tests can control them. */
export interface NodeEnvironment {
  /** A monotonic clock for timeouts and retries. */
  readonly clock: Clock;
  /** The wall clock, which can jump. Certificates are validated against it. */
  readonly wall: Pick<Clock, 'now'>;
  readonly random: Random;
  /** Delivers the in-process messages between this node's agent and its own manager. */
  readonly schedule: Schedule;
}

/** What a container runtime needs to start. */
export interface EngineContext extends Pick<NodeEnvironment, 'clock' | 'random'> {
  readonly configuration: NodeConfig;
  readonly log: Log;
  readonly version: string;
}
