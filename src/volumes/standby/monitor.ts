import { type Clock, type Instant, messageOf, withTimeout } from '../../base/index.ts';
import type { NodeId, StandbyResponse, StandbyResponses } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import type { VolumeTransport } from '../transport/transport.ts';

/**
 * How long readers wait for a call to a standby. After that, the call continues, and later readers get its response.
 */
const WAIT_MS = 1_000;
const CALL_TIMEOUT_MS = 10_000;
/** How long a response is reused. Any viewer can read the status, so a node is called at most once in this time. */
const REUSE_MS = 1_000;
/**
 * The oldest response that is still used. An old one overstates the lag of a copy, so this is well below the lag at
 * which a copy no longer counts as current.
 */
const MAX_RESPONSE_AGE_MS = 30_000;

/** Asks the standbys for their copies, on behalf of the status, the API and the metrics of any manager. */
export class StandbyMonitor {
  readonly #clock: Clock;
  readonly #transport: Pick<VolumeTransport, 'describeStandby'>;
  readonly #responses = new Map<NodeId, { readonly response: StandbyResponse; readonly receivedAt: Instant }>();
  /** For each call in progress, a promise that resolves when readers should stop waiting for it. */
  readonly #waits = new Map<NodeId, Promise<void>>();

  constructor(clock: Clock, transport: Pick<VolumeTransport, 'describeStandby'>) {
    this.#clock = clock;
    this.#transport = transport;
  }

  /** Returns the newest response of each standby. It takes at most a second, and does not wait for a node whose last call has failed. */
  async read(view: View): Promise<StandbyResponses> {
    for (const [nodeId, { receivedAt }] of this.#responses)
      if (this.#clock.now() - receivedAt > MAX_RESPONSE_AGE_MS) this.#responses.delete(nodeId);

    const waits: Promise<void>[] = [];
    for (const [nodeId, recordIds] of recordsByReadyStandby(view)) {
      const last = this.#responses.get(nodeId);
      if (last !== undefined && this.#clock.now() - last.receivedAt < REUSE_MS) continue;
      const wait = this.#waits.getOrInsertComputed(nodeId, () => this.#startCall(nodeId, recordIds));
      if (last?.response.kind !== 'failed') waits.push(wait);
    }
    await Promise.all(waits);
    return new Map(Array.from(this.#responses, ([nodeId, { response }]) => [nodeId, response]));
  }

  #startCall(nodeId: NodeId, recordIds: readonly string[]): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancelTimer = this.#clock.after(WAIT_MS, resolve);
    void this.#ask(nodeId, recordIds).then((response) => {
      this.#responses.set(nodeId, { response, receivedAt: this.#clock.now() });
      this.#waits.delete(nodeId);
      cancelTimer();
      resolve();
    });
    return promise;
  }

  async #ask(nodeId: NodeId, recordIds: readonly string[]): Promise<StandbyResponse> {
    const deadline = { what: 'asking the standby', timeoutMs: CALL_TIMEOUT_MS };
    try {
      const describe = (signal: AbortSignal) => this.#transport.describeStandby(nodeId, recordIds, signal);
      return { kind: 'inventory', inventory: await withTimeout(this.#clock, deadline, describe) };
    } catch (error) {
      return { kind: 'failed', reason: messageOf(error) };
    }
  }
}

function recordsByReadyStandby(view: View): Map<NodeId, string[]> {
  const recordIds = new Map<NodeId, string[]>();
  for (const { ID, Standby } of view.list('volumeRecord')) {
    const node = view.get('node', Standby?.NodeID ?? '');
    if (node?.Status.State === 'ready') recordIds.getOrInsert(node.ID, []).push(ID);
  }
  return recordIds;
}
