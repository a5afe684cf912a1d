import { assert, messageOf } from '../../../base/index.ts';
import type { Destination, DestinationFormat, Notification } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { timeOfDay } from '../../runtime/write-context.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { destinationKeys, MAX_DESTINATIONS } from './destinations.ts';

/** One request to a destination. */
export interface Delivery {
  readonly url: string;
  readonly format: DestinationFormat;
  readonly clusterId: string;
  readonly clusterName: string;
  /** A heartbeat has none. */
  readonly notification?: Notification;
}

/** Sends a request, within a deadline of its own. The message of an error is stored and shown, so it never has the URL. */
export type SendDelivery = (delivery: Delivery, signal: AbortSignal) => Promise<void>;

export function deliveryOf(view: View, { Spec, Internal }: Destination, notification?: Notification): Delivery {
  const clusterId = view.cluster()?.ID ?? '';
  return {
    url: Internal.Url,
    format: Spec.Format,
    clusterId,
    clusterName: Spec.ClusterName ?? `Cluster ${clusterId.slice(0, 12)}`,
    ...(notification && { notification }),
  };
}

/**
 * Creates the job that sends heartbeats and the first notification of each outbox. A notification is retried until it is
 * delivered. Its removal from the outbox changes the key's input, which starts the next one immediately.
 */
export function deliveryJob(send: SendDelivery): LeaderJob<{ delivery: Delivery; version: number }, void> {
  return {
    name: 'notification-delivery',
    timeoutMs: 30_000,
    backoff: { initialMs: 5_000, maxMs: 60_000 },
    // A destination that never responds must not use up the permit of another.
    concurrency: MAX_DESTINATIONS,
    ...destinationKeys,
    input(view, id) {
      const destination = view.get('destination', id);
      if (destination === undefined) return undefined;
      const [notification] = destination.Internal.Outbox;
      if (notification === undefined && destination.Spec.Format !== 'heartbeat') return undefined;
      return { delivery: deliveryOf(view, destination, notification), version: destination.Version.Index };
    },
    dueAt(view, id, lastSuccessAt) {
      const { IntervalMs = 0 } = view.get('destination', id)?.Spec ?? {};
      return lastSuccessAt === undefined ? 0 : lastSuccessAt + IntervalMs;
    },
    perform: ({ delivery }, signal) => send(delivery, signal),
    record(view, id, outcome, { now }) {
      const destination = view.get('destination', id);
      assert(destination !== undefined, 'a key with an input is a destination', { id });
      const { Failure, ...rest } = destination.Internal;
      if (outcome.kind === 'failed') {
        const Reason = messageOf(outcome.error);
        if (Reason === Failure?.Reason) return undefined;
        const Internal = { ...rest, Failure: { Reason, Since: Failure?.Since ?? now } };
        return putIfUnchanged('destination', { ...destination, Internal });
      }
      const isRoutineHeartbeat = rest.Outbox.length === 0 && rest.DeliveredAt !== undefined && Failure === undefined;
      if (isRoutineHeartbeat) return undefined;
      const Internal = { ...rest, Outbox: rest.Outbox.slice(1), DeliveredAt: timeOfDay(view, now) };
      return putIfUnchanged('destination', { ...destination, Internal });
    },
  };
}
