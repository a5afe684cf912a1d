import { type Cancel, type Clock, isRetryable, type Log, messageOf, sleep } from '../../../base/index.ts';
import { managerError } from '../../../manager/index.ts';
import { equalCanonical, type NetworkId, type TaskId, type TaskInNetwork } from '../../../model/index.ts';
import type { AttachableNetwork, AttachedContainer } from '../../../rpc/index.ts';
import type { AttachmentPort } from '../node-engine.ts';

/** How long a lookup waits for a manager. A container with a restart policy starts before the node has found one. */
const MANAGER_TIMEOUT_MS = 20_000;
const MANAGER_POLL_MS = 250;
/** The retry interval while the managers' records differ from the node's containers. */
const RECONCILE_INTERVAL_MS = 2_000;

export interface OverlayAttachmentsOptions {
  /** Returns the attachments that the managers list for this node. */
  readonly listed: () => readonly TaskInNetwork[];
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Holds the addresses of standalone containers on overlay networks. Names and releases that did not reach the managers,
 * because of an outage or a crash, are sent again.
 */
export class OverlayAttachments {
  readonly #options: OverlayAttachmentsOptions;
  /** The attachments in use. The value is `undefined` until the container's names are known. */
  readonly #held = new Map<TaskId, AttachedContainer | undefined>();
  /** `unknown` until the daemon has started its swarm member or has found that it has none. */
  #port: AttachmentPort | 'unknown' | undefined = 'unknown';
  #attaching = 0;
  #cancelReconcile: Cancel | undefined;

  constructor(options: OverlayAttachmentsOptions) {
    this.#options = options;
  }

  /** Sets the client for the managers, or `undefined` outside a swarm. */
  use(port: AttachmentPort | undefined): void {
    this.#port = port;
    this.#cancelReconcile?.();
    this.#cancelReconcile = undefined;
    this.scheduleReconcile();
  }

  /** Finds a swarm network by name or ID. Rejects if it is not attachable or no manager responds. */
  async find(name: string, buildOf?: string): Promise<AttachableNetwork | undefined> {
    const { clock } = this.#options;
    const deadline = clock.now() + MANAGER_TIMEOUT_MS;
    while (this.#port !== undefined) {
      try {
        return await this.#requirePort().find(name, buildOf);
      } catch (error) {
        if (clock.now() >= deadline || !(this.#port === 'unknown' || isRetryable(error))) throw error;
      }
      await sleep(clock, MANAGER_POLL_MS);
    }
    return undefined;
  }

  /** Allocates addresses on a network, and holds them until `detach`. */
  async attach(
    network: NetworkId,
    addresses: readonly string[],
    buildOf?: string,
  ): ReturnType<AttachmentPort['attach']> {
    this.#attaching++;
    try {
      const attachment = await this.#requirePort().attach({ network, addresses, buildOf });
      this.#held.set(attachment.taskId, undefined);
      return attachment;
    } finally {
      this.#attaching--;
    }
  }

  /** Holds an attachment and publishes its container's names. Resolves after the first attempt, and never rejects. */
  async describe(container: AttachedContainer): Promise<void> {
    if (equalCanonical(this.#held.get(container.taskId), container)) return;
    this.#held.set(container.taskId, container);
    await this.#report(container.taskId);
  }

  /** Releases an attachment. Resolves after the first attempt, and never rejects. */
  async detach(taskId: TaskId): Promise<void> {
    this.#held.delete(taskId);
    await this.#report(taskId);
  }

  /** Schedules a comparison with the managers' records. Call it when they have changed. */
  scheduleReconcile(): void {
    if (typeof this.#port !== 'object') return;
    this.#cancelReconcile ??= this.#options.clock.after(RECONCILE_INTERVAL_MS, () => void this.#reconcile());
  }

  async #reconcile(): Promise<void> {
    const stale = this.#options
      .listed()
      .filter(({ ID, Names }) => !this.#held.has(ID) || !equalCanonical(Names, this.#held.get(ID)?.names));
    // The record of a new attachment can arrive before the response to `attach`.
    const settled = stale.filter(({ Names }) => Names !== undefined || this.#attaching === 0);
    await Promise.all(settled.map(({ ID }) => this.#report(ID)));
    this.#cancelReconcile = undefined;
    if (stale.length > 0) this.scheduleReconcile();
  }

  async #report(taskId: TaskId): Promise<void> {
    if (typeof this.#port !== 'object') return;
    const container = this.#held.get(taskId);
    try {
      if (container !== undefined) await this.#port.describe(container);
      else if (!this.#held.has(taskId)) await this.#port.detach(taskId);
    } catch (error) {
      this.#options.log.debug(
        { taskId, error: messageOf(error) },
        'failed to report standalone container to the managers',
      );
      this.scheduleReconcile();
    }
  }

  #requirePort(): AttachmentPort {
    if (typeof this.#port === 'object') return this.#port;
    throw managerError('network-attach-failed', { reason: 'this node is locked or is not part of a swarm' });
  }
}
