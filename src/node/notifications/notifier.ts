import { readFindings, type SwarmControl, type VolumesPort } from '../../api/index.ts';
import type { Clock } from '../../base/index.ts';
import type { Findings, NotificationIo, SendDelivery } from '../../control/index.ts';

export interface Notifier extends NotificationIo {
  /** Connects the jobs to the node that runs them. */
  attach(swarm: SwarmControl): void;
}

/** The destinations are checked at the same time, so a reading of this age serves all of them. */
const SHARED_READING_MS = 1_000;

/** Creates the I/O of the leader jobs for notifications. They do nothing until a destination exists. */
export function createNotifier(clock: Clock, volumes: VolumesPort): Notifier {
  const swarm = Promise.withResolvers<SwarmControl>();
  let reading: { readonly startedAt: number; readonly findings: Promise<Findings> } | undefined;
  const read = async () => {
    const control = await swarm.promise;
    if (reading === undefined || clock.now() - reading.startedAt > SHARED_READING_MS)
      reading = { startedAt: clock.now(), findings: readFindings({ swarm: control, volumes }) };
    return await reading.findings;
  };
  const send: SendDelivery = async (delivery, signal) =>
    (await import('./webhook.ts')).sendWebhook(clock, delivery, signal);
  return { read, send, attach: swarm.resolve };
}
