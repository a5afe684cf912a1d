/**
 * The data with which `ruche deploy` compares a release with the one before it. See docs/design/release-checks.md.
 *
 * Store time is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */
import type { Instant } from '../../base/index.ts';
import type { ServiceId, TaskId } from '../ids.ts';
import type { RouteRequest } from '../ingress/route-request.ts';
import type { HttpRoute } from '../ingress/routes.ts';
import type { SiteResponse } from './responses.ts';

/** The service label that turns the comparison off. */
export const COMPARE_LABEL = 'ruche.update.compare';

/** The number of a service's published ports that are compared. */
export const MAX_COMPARED_PORTS = 32;

/** How long a server with a new command may take to listen before it counts as a worker, in milliseconds. */
export const BRIEF_LISTENER_WAIT_MS = 15_000;

/** What a new task without a health check must do before it is ready, because the release before it did so. */
export interface ReleaseCheck {
  /**
   * The task must listen on a TCP port that other machines can reach. A container that exposes no port is exempt,
   * because its new image may no longer be a server. With `briefly`, so is a task that has not listened within
   * `BRIEF_LISTENER_WAIT_MS`. That value needs the feature level of version 0.7.
   */
  readonly Listener?: 'if-exposed' | 'briefly';
  /** The task must listen on each of these ports, which are the targets of published ones. */
  readonly Ports?: readonly number[];
  /** The task must respond to each of these no worse than with `Status`. See `isRegression`. */
  readonly Requests?: ReadonlyArray<RouteRequest & { readonly Status: number }>;
  /** An HTTP status that is no regression, because the user has declared it as intended for this deployment. */
  readonly AcceptedStatus?: number;
  /** The service has changed again, so a task that has not passed yet never becomes ready. It is about to be replaced. */
  readonly IsSuperseded?: true;
}

/** A route, or a published TCP port. */
export interface EntryPoint {
  /** Identifies the entry point within its service. It is the name of the route, or a colon and the container's port. */
  readonly name: string;
  /** Identify it within the stack, as in `shop.example.com/api` and `port 8080`. The first one is for messages. */
  readonly addresses: readonly string[];
  /** The port of the container. */
  readonly port: number;
  /** It is absent for a published port. */
  readonly route?: HttpRoute;
  /** The request that shows whether it works. It is absent if none may be sent. */
  readonly request: RouteRequest | undefined;
}

/** What worked at the address of a route or a published port, whichever service had that address then. */
export interface EntryPointBaseline {
  /** The name of the entry point in the new release. */
  readonly Name: string;
  /** The status with which the previous release responded to the request for this entry point, if it did. */
  readonly Status?: number;
  /** Set for a published port on whose target the previous release listened. */
  readonly WasListening?: true;
  /**
   * The keys of the visitors' requests that the previous release served. Only their errors can fail the release. It is
   * absent if there were no visitors, or if the route was already broken.
   */
  readonly WorkingRequests?: readonly string[];
}

/** What the new version of a service is compared with. */
export interface ReleaseBaseline extends Pick<ReleaseCheck, 'Listener' | 'AcceptedStatus'> {
  readonly EntryPoints: readonly EntryPointBaseline[];
  /** The port on which a recognized database listened on all its addresses. This needs the feature level of version 0.7. */
  readonly DatabasePort?: number;
}

/** Something that worked before a release, and does not work now. */
export interface Regression {
  readonly Service: string;
  readonly Message: string;
  /** A task of the service, whose log may show the cause. */
  readonly TaskID?: TaskId;
  /** Set if the errors are those of an application that is still starting, such as status 503. */
  readonly MayBeStarting?: true;
  /** The store time since which the service has had this kind of regression without a break. */
  readonly Since: Instant;
}

/** The comparison of a release's entry points with their baselines. It can pass only when all services are updated. */
export type ReleaseVerdict =
  | {
      readonly State: 'pending';
      readonly StartedAt: Instant;
      /** The findings of the last round. They may still go away. */
      readonly Regressions: readonly Regression[];
      /** Set while services are still being updated. `Regressions` is never empty then. This needs the feature level of version 0.8. */
      readonly IsEarly?: true;
    }
  | { readonly State: 'passed'; readonly Warnings: readonly string[] }
  | { readonly State: 'failed'; readonly Regression: Regression };

/** Returns what is wrong with a release according to the last round. */
export function regressionsOf(verdict: ReleaseVerdict | undefined): readonly Regression[] {
  if (verdict === undefined || verdict.State === 'passed') return [];
  return verdict.State === 'failed' ? [verdict.Regression] : verdict.Regressions;
}

/** Asks a node how one of its tasks behaves. */
export interface TaskQuery {
  readonly taskId: TaskId;
  readonly requests: readonly RouteRequest[];
  /** The TCP ports of the container that its service publishes. */
  readonly publishedPorts: readonly number[];
  /** Also runs the task's readiness probe. */
  readonly includesReadiness?: true;
}

export interface TaskExamination {
  readonly hasHealthCheck: boolean;
  /** Whether the task listens on a port that it exposes or publishes, other than on the loopback address. */
  readonly isListening: boolean;
  /** Set if it listens on no TCP port that others can reach. */
  readonly isSilent?: boolean;
  /** The published ports of the query on which it listens on all its addresses. */
  readonly openPorts: readonly number[];
  /** Those on which it listens only on particular addresses, such as the loopback address or that of its hostname. */
  readonly singleAddressPorts: readonly number[];
  /** One entry for each request of the query. */
  readonly responses: readonly SiteResponse[];
  /** The HTTP status of its readiness probe, if the query has asked for that and the task has responded. */
  readonly readinessStatus?: number;
}

/** The limits of what a proxy remembers: the distinct requests of a route, and the outcomes of each type of one request. */
export const MAX_REMEMBERED_REQUESTS = 64;
export const MAX_REMEMBERED_OUTCOMES = 10;

/** The latest outcomes of the visitors' requests with one method and one path, from the tasks that now serve a route. */
export interface RequestHistory {
  /** A hash of the method and the path, as eight hexadecimal digits. */
  readonly key: string;
  /** How long ago the responses with a status below 400 were sent, in milliseconds. */
  readonly successAgesMs: readonly number[];
  /** The same for the responses with a status of 5xx. */
  readonly errorAgesMs: readonly number[];
  /** The same for the responses with status 403 or 404, if the request has had another outcome before. */
  readonly missAgesMs: readonly number[];
  /** Whether the latest error had a status that applications use while they start. */
  readonly isUnavailable: boolean;
}

export interface RouteTraffic {
  readonly serviceId: string;
  readonly route: string;
  readonly requests: readonly RequestHistory[];
}

/** Asks a node about some of its tasks, and about the requests that its proxy has sent to some services. */
export interface NodeQuery {
  readonly tasks: readonly TaskQuery[];
  /** How long a task may take to respond to a request, in milliseconds. */
  readonly timeoutMs: number;
  readonly trafficOf: readonly ServiceId[];
}

export interface NodeExamination {
  /** One entry for each task of the query. A string is the reason why the node cannot examine that task. */
  readonly tasks: ReadonlyArray<TaskExamination | string>;
  readonly traffic: readonly RouteTraffic[];
}
