import type { Host, Testbed } from './hosts.ts';

/** The tag is not `latest`, because Nomad always pulls an image with that tag. */
export const IMAGE = 'busybox:compare';
export const PUBLISHED_PORT = 8080;

/** A service in terms that every system supports. Its tasks stop on SIGKILL and are replaced without a delay. */
export interface Service {
  /** Also the value of the environment variable `SERVICE`. */
  readonly name: string;
  readonly replicas: number;
  readonly command: readonly string[];
  /** The value of the environment variable `REVISION`. Changing it causes a rolling update. */
  readonly revision: number;
  /** The number of tasks that a rolling update replaces at a time. */
  readonly parallelism: number;
  /** Publishes container port 80, and attaches the tasks to an overlay network if the system has one. */
  readonly isPublished: boolean;
  /** A command that runs in each task once a second. */
  readonly healthCheck?: readonly string[];
}

/** Services that are deployed together. They share an overlay network if the system has one. */
export interface Stack {
  readonly name: string;
  readonly services: readonly Service[];
}

/** A running cluster of one system. By default, a method resolves when the API has responded. */
export interface Cluster {
  /** Adds a worker, and resolves when it can run tasks. */
  addWorker(host: Host): Promise<void>;
  /** Creates the objects that a published service needs. */
  createNetwork(): Promise<void>;
  /** Creates a service through the API of `manager`, which defaults to the first manager. */
  create(service: Service, manager?: Host, signal?: AbortSignal): Promise<void>;
  /** Creates the stack's network and services. */
  deployStack(stack: Stack): Promise<void>;
  /** Returns the number of the stack's tasks that the API reports as running. It sends one request. */
  countRunningTasks(stack: Stack): Promise<number>;
  /** Applies a new revision or a new number of replicas. */
  update(service: Service): Promise<void>;
  /** Returns the host name of each task that the API reports as running the service's revision. */
  runningTasks(service: Service): Promise<readonly string[]>;
  /** Returns whether the system has finished all work on the service's last change. */
  isSettled(service: Service): Promise<boolean>;
  /** Requests the list of all services and reads the response. */
  list(): Promise<void>;
  /** Reads the standard output of a service with one task. The returned function decodes it outside the measurement. */
  readLogs(service: Service): Promise<() => string>;
  leader(): Promise<Host>;
}

export interface ClusterOptions {
  readonly testbed: Testbed;
  readonly managers: readonly Host[];
  /** Whether the managers also run tasks. */
  readonly runsTasksOnManagers: boolean;
  readonly signal: AbortSignal;
}

/** An orchestrator that is installed on this machine. */
export interface System {
  readonly version: string;
  /** Starts the managers, and resolves when all of them are members of the cluster. */
  start(options: ClusterOptions): Promise<Cluster>;
}
