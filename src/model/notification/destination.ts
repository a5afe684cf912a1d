import type { Instant } from '../../base/index.ts';
import { changedAttribute, type Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { Timestamp } from '../timestamp.ts';

/** A `heartbeat` destination gets no messages. The leader only requests its URL at an interval. */
export const destinationFormats = ['json', 'slack', 'discord', 'ntfy', 'heartbeat'] as const;
export type DestinationFormat = (typeof destinationFormats)[number];

/** A name cannot be a URL, so a URL that is passed in its place never reaches a path or an audit record. */
export const DESTINATION_NAME = /^[a-zA-Z0-9][\w.-]{0,62}$/;

/** Something that is wrong with the cluster. */
export interface ClusterProblem {
  /** Identifies the problem for as long as it lasts, even if its message changes. */
  readonly Key: string;
  /** It may quote text from containers, images, registries and workers, so it is not trusted. */
  readonly Message: string;
  readonly Stack?: string;
}

/** Reports whether a problem means that a site is down, as opposed to a loss of redundancy. */
export function isOutage({ Key }: { readonly Key?: string }): boolean {
  return Key?.startsWith('outage/') === true;
}

export interface NotificationEvent extends ClusterProblem {
  readonly Type: 'problem-started' | 'problem-ended' | 'deployment-failed' | 'failover' | 'test';
  /** When the leader first saw the change. */
  readonly Time: Timestamp;
  /** When the problem started. Only `problem-ended` has it. */
  readonly StartedAt?: Timestamp;
}

export interface Notification {
  /** Stays the same when the notification is sent again, so that a receiver can drop duplicates. */
  readonly ID: string;
  /** The events of a burst have the most important ones first. Later bursts follow earlier ones. */
  readonly Events: readonly NotificationEvent[];
  /** The number of events that exceeded the limit of `Events`. */
  readonly OmittedEvents: number;
  /** The number of problems that have started and not ended, after these events. */
  readonly OpenProblems: number;
}

/** A webhook that receives notifications. See docs/reference/monitoring.md. */
export interface Destination extends Meta {
  /** The result of `destinationId`. */
  readonly ID: string;
  readonly Spec: {
    readonly Name: string;
    readonly Format: DestinationFormat;
    /** Only the events of these stacks are sent. If it is empty, all events are sent. */
    readonly Stacks: readonly string[];
    /** What messages call the cluster. */
    readonly ClusterName?: string;
    /** Present exactly if the format is `heartbeat`. */
    readonly IntervalMs?: number;
  };
  readonly Internal: InternalMeta & {
    /** Anyone who knows the URL can post to it, so only the result of `maskUrl` leaves the managers. */
    readonly Url: string;
    /** The problems whose start has been queued, and whose end has not. */
    readonly Open: ReadonlyArray<ClusterProblem & { readonly StartedAt: Timestamp }>;
    /** The keys of the failed deployments that have been queued, for as long as the cluster still lists them. */
    readonly ReportedFailures: readonly string[];
    /** At most two notifications. The first one is being sent and never changes, and the second one collects the rest. */
    readonly Outbox: readonly Notification[];
    /** A heartbeat updates it only the first time and after a failure, to avoid a write for each request. */
    readonly DeliveredAt?: Timestamp;
    /** Present while the last attempt has failed. `Since` is the store time of the first failure in a row. */
    readonly Failure?: { readonly Reason: string; readonly Since: Instant };
  };
}

export const destinationId = (name: string): string => `destination:${name}`;

const deliveryState = ({ Internal }: Destination) => (Internal.Failure === undefined ? 'ok' : 'failing');

export const destinationKind: Kind<Destination> = {
  nameOf: ({ Spec }) => Spec.Name,
  indexes: {},
  events: { attributes: (before, after) => changedAttribute('delivery', deliveryState(before), deliveryState(after)) },
};

/** Returns whether a destination with this spec receives the events of a stack, or of the cluster for `undefined`. */
export function coversStack({ Format, Stacks }: Destination['Spec'], stack: string | undefined): boolean {
  if (Format === 'heartbeat') return false;
  return Stacks.length === 0 || (stack !== undefined && Stacks.includes(stack));
}
