import type { ServiceId, TaskId } from '../ids.ts';

/** The state of the proxy on an ingress node. It has no time or counter, because every change is a Raft write. */
export interface ProxyReport {
  /** The HTTP and HTTPS ports on which the proxy listens. The list is empty while it does not run. */
  readonly Ports: readonly number[];
  /** The SHA-256 hash of `proxySettingsKey` for the settings with which the proxy runs, in hexadecimal. */
  readonly SettingsDigest?: string;
  /** Why the proxy does not run, or runs with an outdated configuration. */
  readonly Problem?: string;
  readonly RejectedCertificates?: ReadonlyArray<{ readonly Host: string; readonly Reason: string }>;
  readonly OmittedRoutes?: readonly OmittedRoutes[];
  /** The tasks that get no new requests, but are still working on a long one. Managers delay their stop. */
  readonly BusyTasks?: readonly TaskId[];
  /** The busy tasks that are only sending responses which may never end, such as event streams. */
  readonly StreamingTasks?: readonly TaskId[];
  /** The routes whose recent responses are mostly errors. */
  readonly FailingRoutes?: ReadonlyArray<{ readonly ServiceID: ServiceId; readonly Name: string }>;
  /** The tasks that cause clearly more errors than the other tasks of a route. */
  readonly FailingTasks?: readonly TaskId[];
  /** Why the health URL fails or cannot be trusted. The proxy still serves requests. */
  readonly HealthProblem?: string;
  readonly Floating?: FloatingReport;
  readonly Zone?: ZoneReport;
}

/** Routes of one stack that a proxy has left out of its configuration. It responds to their requests with status 503. */
export interface OmittedRoutes {
  readonly Reason: string;
  /** The number of these routes. `Routes` has only the first ones. */
  readonly Count: number;
  readonly Routes: ReadonlyArray<{ readonly ServiceID: ServiceId; readonly Name: string }>;
}

/** The state of the floating address on a node that may hold it. */
export interface FloatingReport {
  readonly Address: string;
  /** Whether an interface of the node has the address. */
  readonly IsHeld: boolean;
  /** Why the node cannot hold the address, or why the traffic may not arrive. */
  readonly Problem?: string;
}

/** What a name server of the ingress knows about its zone. */
export interface ZoneReport {
  readonly Name: string;
  /** Whether gdnsd responds. */
  readonly IsServing: boolean;
  /** Why gdnsd does not run, or runs with an outdated configuration. */
  readonly Problem?: string;
  /** The addresses of other nodes whose proxies fail the health check of this server. */
  readonly Unhealthy: readonly string[];
  /** The addresses of other name servers that do not respond to this one. */
  readonly Silent: readonly string[];
  /** The addresses to which the parent zone delegates. It is absent if they are unknown. */
  readonly Delegation?: readonly string[];
}

/** The maximum length of each list in a `ZoneReport`. */
export const MAX_ZONE_ADDRESSES = 48;

/** The maximum number of busy tasks that a node reports. */
export const MAX_BUSY_TASKS = 256;

/** The maximum number of rejected certificates that a node reports. */
export const MAX_REJECTED_CERTIFICATES = 16;

/** The maximum number of entries in `ProxyReport.OmittedRoutes`, and of the routes that each one names. */
export const MAX_OMISSIONS = 32;
export const MAX_OMITTED_ROUTES = 40;

/** The maximum length of each message in a `ProxyReport`, in characters. */
export const MAX_PROXY_MESSAGE = 300;

/** The maximum length of `ProxyReport.FailingRoutes` and of `ProxyReport.FailingTasks`. */
export const MAX_FAILING = 100;
