import type { Clock, Random, Stopwatch } from '../base/index.ts';
import type { Schedule } from '../rpc/index.ts';
import type { NodeEngine } from './runtime/node-engine.ts';

/** The settings that a node reads. The daemon's configuration extends them. */
export interface NodeConfig {
  readonly socket: string;
  /** Kept across restarts: the cluster state, images, volumes. Mode 0700. */
  readonly stateDirectory: string;
  /** Gone after a reboot: sockets, runtime state of containers. */
  readonly runDirectory: string;
  /** Of this node, for the swarm; empty: the machine's. */
  readonly hostname: string;
  /** What tasks may reserve on this node; 0: all that the machine has. */
  readonly offerCpus: number;
  readonly offerMemoryBytes: number;
  /** What else tasks may reserve here, as Docker's `node-generic-resources`: `gpu=UUID1`, `ssd=4`. Empty: what the engine says. */
  readonly nodeGenericResources: readonly string[];
  readonly engine: 'embedded' | 'docker';
  readonly dockerSocket: string;
  readonly insecureRegistries: readonly string[];
  readonly registryMirrors: readonly string[];
  readonly preferLocalImages: boolean;
  /** Directory of images that daemons of this machine share; empty: this one has its own, below the state directory. */
  readonly sharedImages: string;
  /** File whose new content says that this host, which shares its kernel with others, has started anew; empty: only the kernel says so. */
  readonly bootIdFile: string;
  readonly labels: readonly string[];
  /** Addresses or subnets of this machine at which services publish ports, besides loopback; none: all. */
  readonly publishAddresses: readonly string[];
  readonly logLevel: 'error' | 'warn' | 'info' | 'debug';
}

/** A structured logger. */
export type Log = Readonly<
  Record<'debug' | 'info' | 'warn' | 'error', (fields: Readonly<Record<string, unknown>>, message: string) => void>
>;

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

/** What the node lifecycle needs to run. */
export interface MemberContext extends EngineContext, NodeEnvironment {
  readonly node: NodeEngine;
  readonly measures: {
    readonly timeCommit: Stopwatch;
    /** Shared memory in which the Raft thread records its fsync latency. */
    readonly syncs: { readonly memory: SharedArrayBuffer };
  };
  /** Terminates the process. */
  readonly fatal: (error: Error) => void;
}
